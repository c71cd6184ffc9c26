"""A command that only uses up an `Idempotency-Key`.

The result of a command is stored in the partition that applies it. The same key with another body could go to
another partition and find no stored result, so such a request first records its fingerprint in its own user's
partition. A probe (`node/http/idempotency.py`) takes the place of a command that has not arrived.
"""

from collections.abc import Callable
from typing import Any, Final

import msgspec

from cluster.partition.apply import Apply


class NoteRequest(msgspec.Struct, array_like=True, frozen=True, tag=60):
    """Changes no rows: the deduplication of commands stores that it was applied, with its fingerprint.
    Returns None."""

    user: int


def note_request(_: Apply, _command: NoteRequest) -> None:
    return None


_Functions = dict[type, Callable[..., Any]]
COMMANDS: Final[_Functions] = {NoteRequest: note_request}
