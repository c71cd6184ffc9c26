"""Selects the photos that a scan compares, by their authors, audiences and albums.

This work is the same for all queries. If hidden photos were dropped only after the scan, a slow answer would
reveal that they match. Invariant: a mask contains all that `access.py` accepts, which still checks each hit.
"""

from array import array
from collections.abc import Callable, Container, Iterable
from functools import partial
from itertools import chain, islice
from typing import Final, NamedTuple

import msgspec
import trio
from blake3 import blake3

from node.features.accounts.opening_rows import last_opening
from node.features.album_access.consent_rows import AGREED, consent_for, includes
from node.features.album_access.reads import Listed
from node.features.album_access.rows import (
    ALBUM_PHOTOS,
    ALBUMS,
    WAITING_PHOTOS,
    Album,
    may_add,
    may_see,
    stored_order,
)
from node.features.albums.consent_reads import was_widened, with_narrower_consent
from node.features.discovery.picture_results import PictureFilter
from node.features.member_groups.rows import joined_or_requested
from node.features.picture_search.census import IN_ALBUM, Census, Gate, Tally
from node.runtime.database import Database
from node.social.album_uses import AlbumKey
from node.social.audiences import EVERYONE, ME, group_of
from node.social.custody import has_inherited_block
from node.social.keys import UserKey
from node.social.records import BLOCKS, USERS
from node.social.visibility import (
    ANY_MEMBER,
    NOBODY,
    account_access,
    audiences,
    hidden_between,
    is_limited,
)
from storage.ids import partition_of
from storage.rows import Reader

READ_AT_ONCE: Final = 50  # accounts, albums or photos; requests wait meanwhile
TALLIES_AT_ONCE: Final = 100  # of up to a hundred posts each
BLOCKS_READ_MAX: Final = 1000  # The public photos of further accounts are dropped after the scan.
CONSENT_BYTES: Final = 100  # of memory, for each medium in the cache
OF_PUBLIC_ACCOUNT: Final = (EVERYONE, IN_ALBUM)


class _OpenAlbum(NamedTuple):
    row: Album
    version: bytes  # of its reach, photos and agreements; empty if it was never widened
    withheld: set[int]  # media that wait for its owner, or for their author's consent


class Mask:
    """Serves one search."""

    def __init__(self, database: Database, census: Census, viewer: int) -> None:
        self._database = database
        self._census = census
        self._viewer = viewer
        self._albums: dict[int, _OpenAlbum | None] = {}  # None: it is hidden
        self._groups: set[int] = set()
        self._is_shared: dict[Album, bool] = {}  # by `Census.read_sharing`

    async def select(self, partitions: set[int], within: PictureFilter) -> dict[int, bytes]:
        """Return the ids of media by partition, as `array("Q")` stores them. Raises Postponed."""
        album_id, user_id = within
        in_album, selected = None, {}
        if user_id is not None:
            partitions = partitions & {partition_of(user_id)}
        if album_id is not None:
            in_album = set(await self._database.with_rows(partial(stored_order, album=album_id)))
            partitions = partitions & set(map(partition_of, in_album))
        blocked = await self._database.with_rows(partial(_blocked, user=self._viewer))
        self._groups = set(await self._database.with_rows(partial(joined_or_requested, user=self._viewer)))
        for partition in partitions:
            tallies = await self._census.tallies(partition)
            media: list[int] = []
            for start in range(0, len(tallies), TALLIES_AT_ONCE):
                media += await self._media(
                    tallies[start : start + TALLIES_AT_ONCE], within, partition, blocked
                )
                await trio.lowlevel.checkpoint()
            if ids := array("Q", media if in_album is None else in_album.intersection(media)):
                selected[partition] = ids.tobytes()
        return selected

    async def _media(
        self, tallies: list[Tally], within: PictureFilter, partition: int, blocked: set[int]
    ) -> list[int]:
        album_id, user_id = within
        gates = list(chain.from_iterable(tally.gates for tally in tallies))
        relevant = [
            gate
            for gate in set(gates)
            if user_id in (None, gate.owner) and (album_id is None or gate.album in (0, album_id))
        ]
        withheld = await self._open_among(relevant, partition, blocked)
        gated = zip(chain.from_iterable(tally.media for tally in tallies), gates, strict=True)
        return [medium for medium, gate in gated if gate in withheld and medium not in withheld[gate]]

    async def _open_among(
        self, gates: list[Gate], partition: int, blocked: set[int]
    ) -> dict[Gate, Container[int]]:
        """Return the open gates, each with the media that it still withholds. Most accounts show the same to
        everybody, so their rows are not read for each search."""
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
        gates = [gate for gate in gates if gate.audience in granted.get(gate.owner, OF_PUBLIC_ACCOUNT)]
        direct: dict[Gate, Container[int]] = {gate: () for gate in gates if not gate.album}
        return direct | await self._open_in_albums([gate for gate in gates if gate.album])

    async def _open_in_albums(self, gates: list[Gate]) -> dict[Gate, Container[int]]:
        album_ids = {gate.album for gate in gates}.difference(self._albums)
        shared = await self._shared_among(album_ids)
        self._albums |= dict.fromkeys(album_ids - shared)
        await self._read(self._albums, shared, partial(_open_album, self._viewer))
        for album_id in shared:
            if (album := self._albums[album_id]) and album.version:
                album.withheld.update(await self._without_consent((album_id, album.row), album.version))
        albums = {gate: album for gate in gates if (album := self._albums[gate.album])}
        pairs = {gate: (album.row.owner, gate.owner) for gate, album in albums.items()}
        is_blocked: dict[tuple[int, int], bool] = {}
        await self._read(is_blocked, pairs.values(), lambda rows, pair: hidden_between(rows, *pair))
        return {gate: album.withheld for gate, album in albums.items() if not is_blocked[pairs[gate]]}

    async def _shared_among(self, album_ids: set[int]) -> set[int]:
        """Return the albums that the viewer sees. Those of other groups need no rows, and all that an owner
        shares with the same people need one check."""
        viewer, kept = self._viewer, self._census.sharings
        sharings: dict[int, Album | None] = {id_: kept[id_] for id_ in album_ids if id_ in kept}
        await self._read(sharings, album_ids, self._census.read_sharing)
        possible = [
            album
            for album in set(filter(None, sharings.values()))
            if viewer in (album.owner, *album.contributors)
            or (group in self._groups if (group := group_of(album.audience)) else album.audience != ME)
        ]
        await self._read(self._is_shared, possible, partial(may_see, viewer=viewer))
        return {album_id for album_id, album in sharings.items() if album and self._is_shared.get(album)}

    async def _without_consent(self, listed: Listed, version: bytes) -> list[int]:
        cache, consents = self._census.narrow_consents, dict[int, bool]()
        if (authors := cache.find(version)) is None:
            authors = await self._database.with_rows(partial(_narrower, listed))
            cache.keep(version, authors, CONSENT_BYTES * (1 + len(authors)))
            await trio.lowlevel.checkpoint()
        await self._read(consents, authors, partial(_has_consent, self._viewer, listed, authors))
        return [media for media, is_given in consents.items() if not is_given]

    async def _read[K, T](self, known: dict[K, T], ids: Iterable[K], read: Callable[[Reader, K], T]) -> None:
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


def _blocked(rows: Reader, user: int) -> set[int]:
    blocks = () if user == NOBODY else BLOCKS.scan(rows, user)
    return {key.other for key, _ in islice(blocks, BLOCKS_READ_MAX)}


def _open_album(viewer: int, rows: Reader, album_id: int) -> _OpenAlbum | None:
    album = ALBUMS.get(rows, AlbumKey(album_id))
    if album is None or not may_see(rows, album, viewer):
        return None
    listed, withheld = (album_id, album), {key.media for key, _ in WAITING_PHOTOS.scan(rows, album_id)}
    # It was handed over, or its owner has left its group.
    if album.custody or (viewer == album.owner and not may_add(rows, album, viewer)):
        photos = ALBUM_PHOTOS.scan(rows, album_id)
        authors = {key.media: photo.by for key, photo in photos if photo.by not in (viewer, album_id)}
        blocked = {by for by in {*authors.values()} if has_inherited_block(rows, album.custody, by)}
        withheld.update(
            media
            for media, by in authors.items()
            if by in blocked or not _has_consent(viewer, listed, authors, rows, media)
        )
        return _OpenAlbum(album, b"", withheld)
    return _OpenAlbum(album, _version(rows, *listed) if was_widened(rows, listed) else b"", withheld)


def _version(rows: Reader, album_id: int, album: Album) -> bytes:
    owner = USERS.get(rows, UserKey(album.owner)), last_opening(rows, album.owner)
    agreements = [consent.id for _, consent in AGREED.scan(rows, album_id)]
    state = album_id, album, owner, agreements, stored_order(rows, album_id)
    return blake3(msgspec.msgpack.encode(state)).digest()


def _narrower(listed: Listed, rows: Reader) -> dict[int, int]:
    """Return the authors of the media that were added for fewer people than see the album now."""
    posts = {photo.post for photo in with_narrower_consent(rows, listed)}
    return {key.media: photo.by for key, photo in ALBUM_PHOTOS.scan(rows, listed[0]) if photo.post in posts}


def _has_consent(viewer: int, listed: Listed, authors: dict[int, int], rows: Reader, media: int) -> bool:
    return includes(rows, consent_for(rows, *listed, media, authors[media]), listed[1], viewer, link=0)
