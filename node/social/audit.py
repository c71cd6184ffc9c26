"""The audit log: sign-ups, failed sign-ins, reports and admin actions. It is bounded, and replicated like all
other rows.

Each stream has its own bound, so that a flood of failed sign-ins cannot push out admin actions.
Client addresses help to recognise an attack while it lasts, and are removed after a time that the site's
settings determine (`moderation/legal_retention_commands.py`). Entries contain names, ids and fixed words,
never the content of a password field.
"""

import heapq
from collections.abc import Callable, Iterable, Iterator
from itertools import islice
from typing import Any, Final, NamedTuple

import msgspec

from cluster.partition.apply import Apply
from cluster.partition.commands import Refused
from node.social.feature_levels import Level
from node.social.keys import SITE_PARTITION
from node.social.state_machine import encode
from storage.ids import ID_MAX
from storage.keys import U16, Descending, Key
from storage.records import Codec
from storage.rows import Reader, Table

STREAMS: Final = {"sign_ups": 0, "failures": 1, "admin": 2}  # name → its number on disk
ALL_STREAMS: Final = STREAMS | {"reports": 3}  # from level 14 on; its entries have no addresses
ENTRIES_MAX: Final = 10_000  # kept per stream: some 2 MB each
ENTRIES_PER_COMMAND_MAX: Final = 200
SUBJECT_MAX: Final = 200  # characters
ADDRESSES_KEPT_MS: Final = 7 * 24 * 3600 * 1000  # unless the site's settings say otherwise
CLEARED_PER_COMMAND_MAX: Final = 500


class AuditKey(Key, kind=0x39):
    """The audit log, newest first; each stream has its own bound."""

    partition: U16
    stream: U16
    entry: Descending


class AuditHeadKey(Key, kind=0x3A):
    partition: U16
    stream: U16


class AuditEntry(msgspec.Struct, array_like=True, frozen=True):
    event: str  # a fixed word: "sign_up", "sign_in_failed", or the name of an admin's action
    at_ms: int
    actor: int  # the user who acted; 0: nobody who is signed in, or the operator
    subject: str  # the object of the action: a name or an id
    detail: str
    address: str  # the client's; removed after a while
    count: int  # equal events within a short time share an entry


class AuditHead(msgspec.Struct, array_like=True, frozen=True):
    entries: int
    cleared: int  # entries up to this id have no address any more


AUDIT: Final = Table(AuditKey, Codec(AuditEntry))
AUDIT_HEADS: Final = Table(AuditHeadKey, Codec(AuditHead))

_NO_ENTRIES: Final = AuditHead(0, 0)


class Recorded(msgspec.Struct, array_like=True, frozen=True):
    """An entry to be added to a stream."""

    stream: int
    entry: AuditEntry


class RecordEvents(msgspec.Struct, array_like=True, frozen=True, tag=220):
    """Sent to SITE_PARTITION with up to ENTRIES_PER_COMMAND_MAX entries. Refused `invalid_field`."""

    events: tuple[Recorded, ...]


class Audited(msgspec.Struct, array_like=True, frozen=True, tag=3092):
    """Sent to SITE_PARTITION by a command that the log must not miss, even if its proposer dies."""

    entry: AuditEntry


class ForgetAddresses(msgspec.Struct, array_like=True, frozen=True, tag=221):
    """Removes the addresses of old entries, up to CLEARED_PER_COMMAND_MAX of a stream."""


def record_events(apply: Apply, command: RecordEvents) -> None:
    if len(command.events) > ENTRIES_PER_COMMAND_MAX:
        raise Refused("invalid_field", f"at most {ENTRIES_PER_COMMAND_MAX} entries in a command")
    for stream in sorted({event.stream for event in command.events}):
        head = _head(apply, stream)
        entries = head.entries
        for event in command.events:
            if event.stream == stream:
                AUDIT.put(apply, AuditKey(apply.partition, stream, apply.mint()), event.entry)
                entries += 1
        if entries > ENTRIES_MAX:
            oldest = AUDIT.scan(apply, apply.partition, stream, reverse=True)
            for key in [key for key, _ in islice(oldest, entries - ENTRIES_MAX)]:
                AUDIT.delete(apply, key)
            entries = ENTRIES_MAX
        AUDIT_HEADS.put(apply, AuditHeadKey(apply.partition, stream), AuditHead(entries, head.cleared))


def log_action(apply: Apply, entry: AuditEntry | None) -> None:
    """Add a result of `Caller.log_entry` to the stream of admins."""
    if entry is not None:
        apply.send(SITE_PARTITION, encode(Audited(msgspec.structs.replace(entry, at_ms=apply.now))))


def audited(apply: Apply, _: int, message: Audited) -> None:
    record_events(apply, RecordEvents((Recorded(STREAMS["admin"], message.entry),)))


def forget_addresses(apply: Apply, command: ForgetAddresses) -> None:
    forget_old_addresses(apply, ADDRESSES_KEPT_MS)


def forget_old_addresses(apply: Apply, kept_ms: int) -> bool:
    """Return whether there were any."""
    changed = False
    for stream in STREAMS.values():
        head = _head(apply, stream)
        old = list(islice(_old(apply, stream, head, apply.now - kept_ms), CLEARED_PER_COMMAND_MAX))
        for key, entry in old:
            if entry.address:
                AUDIT.put(apply, key, msgspec.structs.replace(entry, address=""))
        if old:
            cleared = AuditHead(head.entries, old[-1][0].entry)
            AUDIT_HEADS.put(apply, AuditHeadKey(apply.partition, stream), cleared)
            changed = True
    return changed


def delete_old_entries(apply: Apply, before_ms: int) -> bool:
    """Delete entries from before this time, up to CLEARED_PER_COMMAND_MAX of a stream. Return whether there
    were any."""
    changed = False
    for stream in (ALL_STREAMS if apply.level >= Level.VERSION_1_4 else STREAMS).values():
        old = list(islice(_before(apply, stream, before_ms), CLEARED_PER_COMMAND_MAX))
        for key, _ in old:
            AUDIT.delete(apply, key)
        if old:
            head = _head(apply, stream)
            left = AuditHead(head.entries - len(old), max(head.cleared, old[-1][0].entry))
            AUDIT_HEADS.put(apply, AuditHeadKey(apply.partition, stream), left)
            changed = True
    return changed


def _head(rows: Reader, stream: int) -> AuditHead:
    return AUDIT_HEADS.get(rows, AuditHeadKey(SITE_PARTITION, stream)) or _NO_ENTRIES


def _old(rows: Reader, stream: int, head: AuditHead, before_ms: int) -> Iterator[tuple[AuditKey, AuditEntry]]:
    """Entries, oldest first, whose addresses are due for removal."""
    beyond = AuditKey(SITE_PARTITION, stream, head.cleared) if head.cleared else None
    return _before(rows, stream, before_ms, beyond)


def _before(
    rows: Reader, stream: int, before_ms: int, beyond: AuditKey | None = None
) -> Iterator[tuple[AuditKey, AuditEntry]]:
    """Entries from before this time, oldest first, after `beyond`."""
    for key, entry in AUDIT.scan(rows, SITE_PARTITION, stream, beyond=beyond, reverse=True):
        if entry.at_ms > before_ms:
            return
        yield key, entry


# --- reads -----------------------------------------------------------------------------------------------
def addresses_due(rows: Reader, now: int, kept_ms: int = ADDRESSES_KEPT_MS) -> bool:
    """Return whether addresses must be removed."""
    streams = STREAMS.values()
    return any(next(_old(rows, stream, _head(rows, stream), now - kept_ms), None) for stream in streams)


def has_entries_before(rows: Reader, before_ms: int) -> bool:
    return any(next(_before(rows, stream, before_ms), None) for stream in ALL_STREAMS.values())


def entries(
    rows: Reader, streams: Iterable[int], after: int | None, limit: int
) -> tuple[list[tuple[int, AuditEntry]], int | None]:
    """Pairs (id, entry), newest first, and the id after which the next page continues; None at the end."""
    lists = [_newest(rows, stream, after, limit + 1) for stream in streams]
    merged = heapq.nlargest(
        limit + 1, (pair for newest in lists for pair in newest), key=lambda pair: pair[0]
    )
    has_more = len(merged) > limit
    return merged[:limit], merged[limit - 1][0] if has_more else None


def _newest(rows: Reader, stream: int, after: int | None, count: int) -> list[tuple[int, AuditEntry]]:
    beyond = AuditKey(SITE_PARTITION, stream, min(after, ID_MAX)) if after is not None else None
    scan = AUDIT.scan(rows, SITE_PARTITION, stream, beyond=beyond)
    return [(key.entry, entry) for key, entry in islice(scan, count)]


class Periods(NamedTuple):
    """How long something is kept, in ms."""

    addresses: int
    log: int  # 0: until newer entries replace it
    decisions: int  # 0: until newer decisions replace it


_Functions = dict[type, Callable[..., Any]]
COMMANDS: Final[_Functions] = {RecordEvents: record_events, ForgetAddresses: forget_addresses}
MESSAGES: Final[_Functions] = {Audited: audited}
