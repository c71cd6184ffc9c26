"""Records as the API shows them; pure.

A page may have thousands of records, so a record costs about a microsecond: its value stays the text that was
written, and is only checked.
"""

from collections.abc import Collection
from functools import lru_cache
from typing import Final

import msgspec

from node.features.topics.batches import Stored, decode
from node.social.people import TIME_MS_MAX, rfc3339

SECONDS_KEPT: Final = 4096  # formatted times

Json = msgspec.Raw | msgspec.UnsetType


class RecordView(msgspec.Struct, frozen=True, gc=False):
    """A record. A value that is no JSON is in `value_base64`, and a key that is no text in `key_base64`."""

    partition: int
    offset: int  # -1 in topics of the site
    key: str | None
    value: Json  # as it was written; null deletes the key from a topic that keeps the newest per key
    headers: dict[str, str]
    time: str
    value_base64: bytes | msgspec.UnsetType = msgspec.UNSET
    key_base64: bytes | msgspec.UnsetType = msgspec.UNSET


NULL: Final = msgspec.Raw(b"null")
HIDDEN: Final = -1  # in place of an offset
_check: Final = msgspec.json.Decoder(msgspec.Raw).decode
_NO_HEADERS: Final[dict[str, str]] = {}


def add_views(
    views: list[RecordView],
    partition: int,
    batch: Stored,
    offset: int,
    keys: Collection[bytes] | None,
    limit: int,
) -> int:
    """Add the records of a batch from `offset` on, with one of these keys, until there are `limit` in all.
    Returns the offset at which to continue."""
    after = max(offset, batch.first + batch.count)
    appended_at = _time(batch.at_ms)
    add, room, at = views.append, limit - len(views), 0
    try:
        for at, record in decode(batch):
            if at < offset or (keys is not None and record.key not in keys):
                continue
            if not room:
                return at
            room -= 1
            key, value = record.key, record.value
            headers = _view_headers(record.headers) if record.headers else _NO_HEADERS
            time = _time(record.at_ms) if record.at_ms else appended_at
            try:
                if value is None:
                    shown = NULL
                else:
                    shown = _check(value)
                    if not value.isascii():
                        value.decode()
                add(RecordView(partition, at, None if key is None else key.decode(), shown, headers, time))
            except (msgspec.DecodeError, UnicodeDecodeError, RecursionError):
                add(_view_bytes(partition, at, key, value, headers, time))
    except (msgspec.DecodeError, ValueError):
        pass  # what only looks like a batch must not block the others
    return max(after, at + 1)  # compaction leaves gaps between offsets


def hide_offsets(records: list[RecordView]) -> list[RecordView]:
    """Return the records of a topic of the site, whose offsets would tell how much happens there."""
    return [msgspec.structs.replace(record, offset=HIDDEN) for record in records]


def _view_bytes(
    partition: int, offset: int, key: bytes | None, value: bytes | None, headers: dict[str, str], time: str
) -> RecordView:
    """Return a record whose key is no text, or whose value is no JSON."""
    name = None if key is None else _as_text(key)
    shown = NULL if value is None else _as_json(value)
    return RecordView(
        partition, offset, name, msgspec.UNSET if shown is None else shown, headers, time,
        value if shown is None and value is not None else msgspec.UNSET,
        key if name is None and key is not None else msgspec.UNSET,
    )  # fmt: skip


def _as_json(value: bytes) -> msgspec.Raw | None:
    try:
        value.decode()
        return _check(value)
    except (msgspec.DecodeError, UnicodeDecodeError, RecursionError):
        return None


def _as_text(data: bytes) -> str | None:
    try:
        return data.decode()
    except UnicodeDecodeError:
        return None


def _view_headers(headers: tuple[tuple[str, bytes], ...]) -> dict[str, str]:
    return {name: value.decode(errors="backslashreplace") for name, value in headers}


def _time(at_ms: int) -> str:
    seconds, milliseconds = divmod(min(max(at_ms, 0), TIME_MS_MAX), 1000)
    return f"{_second(seconds)}{milliseconds:03d}Z"


@lru_cache(SECONDS_KEPT)
def _second(seconds: int) -> str:
    return rfc3339(seconds * 1000)[:-4]
