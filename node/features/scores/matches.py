"""What the live page shows of a topic: matches, or whatever else has a score; pure.

The key of a record is the match. Its value is a JSON object with any of the fields `title`, `score`, `clock`
and `text`: each record replaces the first three, and adds the text to the latest events.
docs/developers/topics.md describes them for writers.
"""

from collections.abc import Iterable
from typing import Any, Final

import msgspec

from node.features.topics.batches import Record, Stored, decode
from node.social.people import rfc3339

ENTRIES_MAX: Final = 6  # events that the page shows of a match
FIELD_MAX: Final = 200  # characters; longer texts are cut
MATCHES_MAX: Final = 200  # that the page lists


class Fields(msgspec.Struct, frozen=True):
    """A field of another type counts as missing."""

    title: Any = None
    score: Any = None
    clock: Any = None
    text: Any = None


class Entry(msgspec.Struct, frozen=True):
    """An event of a match."""

    text: str
    clock: str  # of the match; may be empty
    time: str


class Match(msgspec.Struct):
    key: str
    title: str = ""
    score: str = ""
    clock: str = ""
    entries: list[Entry] = []  # the latest first

    @property
    def name(self) -> str:
        return self.title or self.key

    def add_older(self, fields: Fields, at_ms: int) -> None:
        """Take a record that was written before all others."""
        clock, text = text_of(fields.clock), text_of(fields.text)
        self.title = self.title or text_of(fields.title)
        self.score = self.score or text_of(fields.score)
        self.clock = self.clock or clock
        if text and len(self.entries) < ENTRIES_MAX:
            self.entries.append(Entry(text, clock, rfc3339(at_ms)))

    @property
    def is_complete(self) -> bool:
        return bool(self.title and self.score and self.clock) and len(self.entries) >= ENTRIES_MAX


_decode: Final = msgspec.json.Decoder(Fields).decode


def text_of(value: Any) -> str:
    is_number = isinstance(value, int | float) and not isinstance(value, bool)
    return value.strip()[:FIELD_MAX] if isinstance(value, str) else str(value) if is_number else ""


def fields_of(record: Record) -> Fields | None:
    """Return the fields of a record, or None if the value is not a JSON object."""
    try:
        return _decode(record.value or b"")
    except (msgspec.DecodeError, UnicodeDecodeError, RecursionError):
        return None


def add_batches(matches: dict[str, Match], batches: Iterable[Stored]) -> None:
    """Add the newest batches of a partition, in the order of their offsets."""
    for batch in reversed(list(batches)):
        try:
            records = list(decode(batch))
        except (msgspec.DecodeError, ValueError):  # clients can write anything
            continue
        for _, record in reversed(records):
            _add(matches, record, record.at_ms or batch.at_ms)


def _add(matches: dict[str, Match], record: Record, at_ms: int) -> None:
    key = (record.key or b"").decode(errors="replace")
    match = matches.get(key)
    if (
        not key
        or (match is not None and match.is_complete)
        or (match is None and len(matches) >= MATCHES_MAX)
    ):
        return
    fields = fields_of(record)
    if fields is not None and any(map(text_of, msgspec.structs.astuple(fields))):
        matches.setdefault(key, Match(key, entries=[])).add_older(fields, at_ms)
