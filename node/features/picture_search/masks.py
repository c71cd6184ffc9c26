"""Selects the photos that a scan compares, by their authors, audiences and albums.

This work is the same for all queries. If hidden photos were dropped only after the scan, a slow answer would
reveal that they match. Invariant: a mask contains all that `access.py` accepts, which still checks each hit.
"""

from array import array
from collections.abc import Callable, Iterable
from functools import partial
from itertools import chain, compress, islice
from typing import Final, TypeVar

import trio

from node.features.album_access.rows import ALBUMS, may_see, stored_order
from node.features.discovery.picture_results import PictureFilter
from node.features.picture_search.census import IN_ALBUM, Census, Gate
from node.runtime.database import Database
from node.social.album_uses import AlbumKey
from node.social.audiences import EVERYONE, ME
from node.social.keys import UserKey
from node.social.records import BLOCKS, USERS
from node.social.visibility import ANY_MEMBER, NOBODY, account_access, audiences, is_limited
from storage.ids import partition_of
from storage.rows import Reader

READ_AT_ONCE: Final = 50  # accounts or albums; requests wait meanwhile
BLOCKS_READ_MAX: Final = 1000  # The public photos of further accounts are dropped after the scan.
OF_PUBLIC_ACCOUNT: Final = (EVERYONE, IN_ALBUM)

T = TypeVar("T")


class Mask:
    """Serves one search."""

    def __init__(self, database: Database, census: Census, viewer: int) -> None:
        self._database = database
        self._census = census
        self._viewer = viewer
        self._open_albums = {0: True}

    async def select(self, partitions: set[int], within: PictureFilter) -> dict[int, bytes]:
        """Return the ids of media by partition, as `array("Q")` stores them. Raises Postponed."""
        album_id, user_id = within
        in_album, selected = None, {}
        if user_id is not None:
            partitions = partitions & {partition_of(user_id)}
        if album_id is not None:
            in_album = set(await self._database.with_rows(partial(stored_order, album=album_id)))
            partitions = partitions & set(map(partition_of, in_album))
        blocked = await self._database.with_rows(self._blocked)
        for partition in partitions:
            tallies = await self._census.tallies(partition)
            gates = list(chain.from_iterable(tally.gates for tally in tallies))
            relevant = [
                gate
                for gate in set(gates)
                if user_id in (None, gate.owner) and (album_id is None or gate.album in (0, album_id))
            ]
            is_open = (await self._open_among(relevant, partition, blocked)).__contains__
            media = compress(chain.from_iterable(tally.media for tally in tallies), map(is_open, gates))
            if ids := array("Q", media if in_album is None else in_album.intersection(media)):
                selected[partition] = ids.tobytes()
            await trio.lowlevel.checkpoint()
        return selected

    def _blocked(self, rows: Reader) -> set[int]:
        blocks = () if self._viewer == NOBODY else BLOCKS.scan(rows, self._viewer)
        return {key.other for key, _ in islice(blocks, BLOCKS_READ_MAX)}

    async def _open_among(self, gates: list[Gate], partition: int, blocked: set[int]) -> set[Gate]:
        """Most accounts show the same to everybody, so their rows are not read for each search."""
        viewer, stranger = self._viewer, NOBODY if self._viewer == NOBODY else ANY_MEMBER
        is_public = self._census.public_owners[partition].setdefault(stranger, {})
        await self._read(is_public, (gate.owner for gate in gates), partial(_is_public, stranger))
        doubtful = (
            gate.owner
            for gate in gates
            if gate.audience not in (EVERYONE, IN_ALBUM, ME)
            or not is_public[gate.owner]
            or gate.owner in blocked
            or gate.owner == viewer
        )
        granted: dict[int, tuple[str, ...]] = {}
        await self._read(granted, doubtful, partial(_audiences, viewer))
        await self._read(self._open_albums, (gate.album for gate in gates), partial(_is_open_album, viewer))
        return {
            gate
            for gate in gates
            if gate.audience in granted.get(gate.owner, OF_PUBLIC_ACCOUNT) and self._open_albums[gate.album]
        }

    async def _read(self, known: dict[int, T], ids: Iterable[int], read: Callable[[Reader, int], T]) -> None:
        """Add the values of those ids that are not known yet."""
        missing = iter(set(ids).difference(known))
        while step := list(islice(missing, READ_AT_ONCE)):
            known |= await self._database.with_rows(lambda rows: {id_: read(rows, id_) for id_ in step})
            await trio.lowlevel.checkpoint()


def _is_public(stranger: int, rows: Reader, owner: int) -> bool:
    return account_access(rows, owner, stranger).posts


def _audiences(viewer: int, rows: Reader, owner: int) -> tuple[str, ...]:
    """Albums show the uploads of a private account also to strangers, but not those of a limited one."""
    access = account_access(rows, owner, viewer)
    if access.posts:
        return IN_ALBUM, *audiences(rows, owner, viewer)
    account = USERS.get(rows, UserKey(owner)) if access.account else None
    return (IN_ALBUM,) if account and not is_limited(account) else ()


def _is_open_album(viewer: int, rows: Reader, album_id: int) -> bool:
    album = ALBUMS.get(rows, AlbumKey(album_id))
    return album is not None and may_see(rows, album, viewer)
