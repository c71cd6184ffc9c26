"""The generations of the keys that sign links, API keys and the like: since when each is in force, and for
which purposes.

The rows are in SITE_PARTITION. They contain no key, only the salt from which nodes that have the cluster's
secret derive it (`node/runtime/purpose_keys.py`). Without rows, all purposes use the key of the first
releases.
"""

from collections.abc import Callable
from typing import Any, Final

import msgspec

from cluster.partition.apply import Apply
from cluster.partition.commands import Refused
from node.social.keys import SITE_PARTITION
from storage.keys import U16, U64, Key
from storage.records import Codec
from storage.rows import Reader, Table

GENERATIONS_MAX: Final = 200  # a wrong signature is compared with each


class GenerationKey(Key, kind=0x7A):
    partition: U16
    from_ms: U64


class Generation(msgspec.Struct, array_like=True, frozen=True):
    salt: bytes  # empty for the key of the first releases
    purposes: tuple[str, ...]  # those for which no admin has ended it


class ReplaceKeys(msgspec.Struct, array_like=True, frozen=True, tag=1200):
    """Adds a generation that is in force `delay_ms` after the command, or after `after_ms` if that is later.
    The first one has all purposes. Refused `conflict`."""

    purposes: tuple[str, ...]
    salt: bytes
    after_ms: int
    delay_ms: int
    only_if_first: bool = False
    is_new_site: bool = False  # nothing was issued yet, so the key of the first releases is never accepted


class EndKeys(msgspec.Struct, array_like=True, frozen=True, tag=1201):
    """Ends the generations before the one that is in force, for these purposes."""

    purposes: tuple[str, ...]


GENERATIONS: Final = Table(GenerationKey, Codec(Generation))


def generations(rows: Reader) -> dict[int, Generation]:
    """Return all generations by the time from which they are in force, the oldest first."""
    return {key.from_ms: generation for key, generation in GENERATIONS.scan(rows, SITE_PARTITION)}


def replace_keys(apply: Apply, command: ReplaceKeys) -> None:
    before = generations(apply)
    if before and command.only_if_first:
        return
    if len(before) >= GENERATIONS_MAX:
        raise Refused("conflict", f"there are {GENERATIONS_MAX} generations of keys: end earlier ones first")
    if not before and not command.is_new_site:
        GENERATIONS.put(apply, GenerationKey(apply.partition, 0), Generation(b"", command.purposes))
    from_ms = max(max(apply.now, command.after_ms) + command.delay_ms, max(before, default=0) + 1)
    generation = Generation(command.salt, command.purposes)
    GENERATIONS.put(apply, GenerationKey(apply.partition, from_ms), generation)


def end_keys(apply: Apply, command: EndKeys) -> None:
    replaced: set[str] = set()  # purposes that have a later generation in force
    for from_ms, generation in reversed(generations(apply).items()):
        key = GenerationKey(apply.partition, from_ms)
        kept = tuple(purpose for purpose in generation.purposes if purpose not in replaced)
        if not kept:
            GENERATIONS.delete(apply, key)
        elif kept != generation.purposes:
            GENERATIONS.put(apply, key, Generation(generation.salt, kept))
        if from_ms <= apply.now:
            replaced.update(purpose for purpose in kept if purpose in command.purposes)


_Functions = dict[type, Callable[..., Any]]
COMMANDS: Final[_Functions] = {ReplaceKeys: replace_keys, EndKeys: end_keys}
