"""The commands in the log of a partition, and the outcomes of applying them.

A command contains all variable data: the proposer's time, random bytes and ids. Apply functions use no clock,
no randomness and no local setting, so the same log leads to the same state, byte for byte.

Names of command classes are their tags on disk, so they never change.
"""

from typing import Final, NamedTuple

import msgspec

# The newest behaviour that this program supports. Commands carry the cluster's level, which is raised once
# every member supports it. Apply functions and proposers compare that level with the one that introduced a
# feature, so that different versions of the program reach the same state from the same log. Raise it with
# every such change.
FEATURE_LEVEL: Final = 14
LEVEL_MIN: Final = 8  # members of a lower level are refused; their data and logs still open
# Before level 8 commands have at most 1 MiB, because older nodes accept no more.
COMMAND_BYTES_MAX: Final = 5 << 18
MESSAGE_BYTES_MAX: Final = 64 << 10
# Most messages change a few rows. One that changes many ends its batch early.
MESSAGES_PER_DELIVER_MAX: Final = 128


class _Command(msgspec.Struct, array_like=True, frozen=True, tag=True):
    pass


class Execute(_Command, frozen=True):
    """A command of the application. `scope` is the user whose results are kept for retries; 0 keeps none."""

    now: int  # Unix ms
    level: int
    random: bytes  # 16 bytes, from which `Apply.random` derives more
    scope: int
    id: bytes  # 16 bytes
    fingerprint: bytes  # of the request with an Idempotency-Key; empty without one
    body: bytes


class Delivery(msgspec.Struct, array_like=True, frozen=True):
    """A message in transit. It is accepted only if `previous` is the last sequence accepted from `source`."""

    source: int
    previous: int  # the sequence sent to this destination before; 0 for the first message
    sequence: int  # counts over all destinations of the source; see `mailbox.INCARNATION_SHIFT`
    body: bytes


class Message(NamedTuple):
    """A message in an outbox."""

    destination: int
    delivery: Delivery


class Deliver(_Command, frozen=True):
    now: int
    level: int
    random: bytes
    messages: tuple[Delivery, ...]


class Trim(_Command, frozen=True):
    """Deletes delivered messages from the outbox."""

    cuts: tuple[tuple[int, int], ...]  # (destination, sequence) of each


class Continue(_Command, frozen=True):
    """Does one more piece of the oldest unfinished work."""

    now: int
    level: int
    random: bytes


class ForgetChanges(_Command, frozen=True):
    """Deletes records of the change stream below an offset."""

    below: int


class ForgetRemembered(_Command, frozen=True):
    """Deletes results kept for retries that are older than a day, a limited number at a time."""

    now: int


class Digest(_Command, frozen=True):
    """Makes every replica compute a hash of its rows, to compare replicas."""


class RetryDeadLetter(_Command, frozen=True):
    """Applies a dead letter again."""

    now: int
    level: int
    random: bytes
    number: int


class DropDeadLetter(_Command, frozen=True):
    """Deletes a dead letter."""

    number: int


class BeginIncarnation(_Command, frozen=True):
    """Begins a new incarnation of the outbox, because the end of the log may be lost. Level 9."""


class SkipMessages(_Command, frozen=True):
    """Moves inbox cursors forward, past messages that were lost with the end of the log. Level 9."""

    cursors: tuple[tuple[int, int], ...]  # (source, sequence)


Command = (
    Execute
    | Deliver
    | Trim
    | Continue
    | ForgetChanges
    | ForgetRemembered
    | Digest
    | RetryDeadLetter
    | DropDeadLetter
    | BeginIncarnation
    | SkipMessages
)

_encode = msgspec.msgpack.Encoder().encode
_decode = msgspec.msgpack.Decoder(Command).decode


def encode(command: Command) -> bytes:
    return _encode(command)


def decode(data: bytes) -> Command:
    """Raises msgspec.DecodeError. The journal has checked its checksums, so that is a bug, not damage."""
    command: Command = _decode(data)
    return command


# --- outcomes ----------------------------------------------------------------------------------------
class Accepted(msgspec.Struct, array_like=True, frozen=True, tag=0):
    result: bytes


class Declined(msgspec.Struct, array_like=True, frozen=True, tag=1):
    """A typed, deterministic refusal. The command changed nothing."""

    code: str
    detail: str


Outcome = Accepted | Declined


class Refused(Exception):
    """Raised by a state machine to roll back the rows of a command and decline it.

    `code` is one of the published problem codes; only the HTTP edge knows its status.
    """

    def __init__(self, code: str, detail: str) -> None:
        super().__init__(f"{code}: {detail}")
        self.code = code
        self.detail = detail
