"""Making the files of old photos and videos again, after the encoding settings have changed.

Each partition has a row that says how far it is. Its leader works through the media of the partition, ordered
by owner and medium (`remaker.py`), and records its progress now and then. So the work continues
after a crash, on any node. Media that were made with the present settings are skipped, so repeating a few
costs little. The settings of videos have a number of their own, which is that of the leader's version.
"""

from collections.abc import Callable
from typing import Any, Final, NamedTuple

import msgspec

from cluster.partition.apply import Apply
from cluster.partition.commands import Refused
from node.social.keys import MediaKey, UserKey
from node.social.media import NO_MORE, READY, is_photo, remote_file
from node.social.records import MEDIA, Media
from storage.ids import ID_MAX
from storage.keys import U16, Key
from storage.records import Codec
from storage.rows import Reader, Table

ROWS_READ_MAX: Final = 500  # per search, so that others get their turn


class RemakeKey(Key, kind=0x3E):
    """The only or last remake of a partition."""

    partition: U16


class Remake(msgspec.Struct, array_like=True, frozen=True):
    begun_ms: int  # identifies the remake
    since_ms: int  # only media that were uploaded from then on
    user: int  # only the media of this user; 0: of all
    settings: int  # the number of the encoding settings of photos
    owner: int  # everything up to this owner …
    media: int  # … and this medium is done
    made: int  # photos and videos
    failed: int  # those that could not be made again, and stay as they were
    ended_ms: int  # 0 while it is running
    stopped: bool  # by an admin


REMAKES: Final = Table(RemakeKey, Codec(Remake))


class BeginRemake(msgspec.Struct, array_like=True, frozen=True, tag=192):
    """Sent by an admin to each partition. Replaces an earlier remake."""

    begun_ms: int  # the same for all partitions
    since_ms: int
    user: int
    settings: int


class RecordRemake(msgspec.Struct, array_like=True, frozen=True, tag=193):
    """Records progress. Refused `conflict` if this remake has ended."""

    begun_ms: int
    owner: int
    media: int
    made: int  # since the last record
    failed: int
    is_complete: bool


class StopRemake(msgspec.Struct, array_like=True, frozen=True, tag=194):
    """Sent by an admin. What was made stays."""


def begin_remake(apply: Apply, command: BeginRemake) -> None:
    REMAKES.put(
        apply,
        RemakeKey(apply.partition),
        Remake(
            command.begun_ms, command.since_ms, command.user, command.settings, 0, 0, 0, 0, 0, stopped=False
        ),
    )


def record_remake(apply: Apply, command: RecordRemake) -> None:
    remake = REMAKES.get(apply, RemakeKey(apply.partition))
    if remake is None or remake.begun_ms != command.begun_ms or remake.ended_ms:
        raise Refused("conflict", "this remake has ended")
    after = msgspec.structs.replace(
        remake,
        owner=command.owner,
        media=command.media,
        made=remake.made + command.made,
        failed=remake.failed + command.failed,
        ended_ms=apply.now if command.is_complete else 0,
    )
    REMAKES.put(apply, RemakeKey(apply.partition), after)


def stop_remake(apply: Apply, _: StopRemake) -> None:
    remake = REMAKES.get(apply, RemakeKey(apply.partition))
    if remake is not None and not remake.ended_ms:
        after = msgspec.structs.replace(remake, ended_ms=apply.now, stopped=True)
        REMAKES.put(apply, RemakeKey(apply.partition), after)


# --- reads ---------------------------------------------------------------------------------------------
def remake_of(rows: Reader, partition: int) -> Remake | None:
    return REMAKES.get(rows, RemakeKey(partition))


class Found(NamedTuple):
    """The next medium; or None, with the place up to which none was found. At the end, `owner` is ID_MAX."""

    owner: int
    media: int
    medium: Media | None


def next_old(
    rows: Reader, partition: int, remake: Remake, owner: int, media: int, video_settings: int
) -> Found:
    """Return the first medium after this place that was not made with the settings of the remake, or, if it
    is a video, with `video_settings`."""
    room = ROWS_READ_MAX
    if not owner:
        owner = remake.user or _owner_from(rows, partition, 0)
    while owner != ID_MAX and room:
        beyond = MediaKey(owner, media) if media else None
        for key, medium in MEDIA.scan(rows, owner, beyond=beyond):
            media = key.media
            if _is_old(medium, remake, video_settings):
                return Found(owner, media, medium)
            room -= 1
            if not room:
                return Found(owner, media, None)
        owner = ID_MAX if remake.user else _owner_from(rows, partition, owner + 1)
        media = 0
        room -= 1
    return Found(owner, media, None)


def _is_old(medium: Media, remake: Remake, video_settings: int) -> bool:
    if medium.state != READY or medium.created_ms < remake.since_ms or remote_file(medium):
        return False
    more = medium.more or NO_MORE
    if more.video is not None and not is_photo(medium):
        return more.video.settings < video_settings
    return is_photo(medium) and more.settings < remake.settings


def _owner_from(rows: Reader, partition: int, least: int) -> int:
    """Return the first user with rows in this partition whose id is at least `least`; ID_MAX without one."""
    start, stop = UserKey(least).encode(), UserKey(ID_MAX).encode()
    head = partition.to_bytes(2, "big")
    for key, _ in rows.scan(head + start[2:], head + stop[2:]):
        return int.from_bytes(key[3:11], "big")
    return ID_MAX


_Functions = dict[type, Callable[..., Any]]
COMMANDS: Final[_Functions] = {
    BeginRemake: begin_remake,
    RecordRemake: record_remake,
    StopRemake: stop_remake,
}
