"""Notifies the authors whose uploads wait for their consent, after an album got a wider audience."""

from collections.abc import Callable
from typing import Any, Final

import msgspec
from msgspec.structs import replace

from cluster.partition.apply import Apply
from node.features.accounts.opening_rows import AccountOpened
from node.features.album_access.rows import ALBUMS, may_see
from node.features.albums.consent_reads import with_narrower_consent
from node.features.albums.reads import needs_consent, own_albums
from node.social.album_uses import AlbumKey
from node.social.audiences import EVERYONE, FOLLOWERS
from node.social.custody import custodians_of
from node.social.feature_levels import Level
from node.social.state_machine import encode
from node.social.stored_notifications import has_unread, notify, retract
from storage.ids import partition_of

AUTHORS_AT_ONCE: Final = 200  # two changes each
POSTS_MAX: Final = 100  # of one author, among which an upload is looked for
QUIET_MS: Final = 3600 * 1000  # inviting a whole class notifies each author once
ALBUMS_AT_ONCE: Final = 500  # no fewer than an account has below level 13


class RequestConsent(msgspec.Struct, array_like=True, frozen=True, tag=2842):
    """Work: request it from the album's authors whose ids are above `after`."""

    album: int
    after: int


class RequestFurtherConsent(msgspec.Struct, array_like=True, frozen=True, tag=3005):
    """Work: go on with `AccountOpened` at this album. Below level 13, nobody has so many."""

    user: int
    first: int


class ConsentRequested(msgspec.Struct, array_like=True, frozen=True, tag=2841):
    """Sent to the author's partition, because only that knows which of the posts are uploads."""

    author: int
    album: int
    title: str
    posts: tuple[int, ...]


class NoteOwnerPrivacy(msgspec.Struct, array_like=True, frozen=True, tag=3080):
    """Precedes a change of an album that was handed over, if `Custody.is_private` is outdated."""

    album: int
    owner: int
    is_private: bool


class TellOpened(msgspec.Struct, array_like=True, frozen=True, tag=3080):
    """Work: send `OwnerOpened` for the albums above `after` that the user took over."""

    user: int
    after: int


class OwnerOpened(msgspec.Struct, array_like=True, frozen=True, tag=3083):
    """Sent to the album's partition."""

    album: int
    owner: int


def request_consent(apply: Apply, album_id: int) -> None:
    """Call this when an album gets wider."""
    album = ALBUMS.get(apply, AlbumKey(album_id))
    if apply.level >= Level.VERSION_1_2 and album is not None and album.photos:
        apply.add_work(encode(RequestConsent(album_id, 0)))


def end_request(apply: Apply, album_id: int, author: int) -> None:
    if apply.level >= Level.VERSION_1_2:
        retract(apply, author, "album_consent", by=0, subject=album_id)


def account_opened(apply: Apply, work: AccountOpened) -> None:
    if rest := request_further_consent(apply, RequestFurtherConsent(work.user, 0)):
        apply.add_work(encode(rest))
    if custodians_of(apply, work.user):
        apply.add_work(encode(TellOpened(work.user, 0)))


def tell_opened(apply: Apply, work: TellOpened) -> TellOpened | None:
    album_ids = [album_id for album_id in custodians_of(apply, work.user) if album_id > work.after]
    for album_id in album_ids[:ALBUMS_AT_ONCE]:
        apply.send(partition_of(album_id), encode(OwnerOpened(album_id, work.user)))
    return TellOpened(work.user, album_ids[ALBUMS_AT_ONCE - 1]) if album_ids[ALBUMS_AT_ONCE:] else None


def owner_opened(apply: Apply, _: int, message: OwnerOpened) -> None:
    album = ALBUMS.get(apply, AlbumKey(message.album))
    if album is not None and album.owner == message.owner and album.audience in (EVERYONE, FOLLOWERS):
        note_privacy(apply, NoteOwnerPrivacy(message.album, message.owner, is_private=False))
        request_consent(apply, message.album)


def note_privacy(apply: Apply, command: NoteOwnerPrivacy) -> None:
    album = ALBUMS.get(apply, AlbumKey(command.album))
    if album is not None and album.custody and album.owner == command.owner:
        custody = replace(album.custody, is_private=command.is_private)
        ALBUMS.put(apply, AlbumKey(command.album), replace(album, custody=custody))


def request_further_consent(apply: Apply, work: RequestFurtherConsent) -> RequestFurtherConsent | None:
    albums = sorted(listed for listed in own_albums(apply, work.user) if listed[0] >= work.first)
    for count, (album_id, album) in enumerate(albums):
        if album.audience in (EVERYONE, FOLLOWERS) and not album.custody:
            if count >= ALBUMS_AT_ONCE or not apply.has_room(2):
                return RequestFurtherConsent(work.user, album_id)
            request_consent(apply, album_id)
    return None


def send_requests(apply: Apply, work: RequestConsent) -> RequestConsent | None:
    album = ALBUMS.get(apply, AlbumKey(work.album))
    if album is None:
        return None
    posts: dict[int, list[int]] = {}
    # Photos with details are uploads; the others may be.
    for photo in sorted(with_narrower_consent(apply, (work.album, album)), key=lambda row: row.more is None):
        if photo.by > work.after:
            posts.setdefault(photo.by, []).append(photo.post)
    authors = sorted(posts)[:AUTHORS_AT_ONCE]
    for author in authors:
        if may_see(apply, album, author):  # others cannot agree, and must not learn a later title
            request = ConsentRequested(author, work.album, album.title, tuple(posts[author][:POSTS_MAX]))
            apply.send(partition_of(author), encode(request))
    return RequestConsent(work.album, authors[-1]) if len(posts) > AUTHORS_AT_ONCE else None


def consent_requested(apply: Apply, _: int, message: ConsentRequested) -> None:
    author, album_id = message.author, message.album
    own = (post for post in message.posts if partition_of(post) == apply.partition)
    is_known = has_unread(apply, author, "album_consent", album_id, apply.now - QUIET_MS)
    if not is_known and any(needs_consent(apply, post) for post in own):
        notify(apply, author, "album_consent", by=0, subject=album_id, text=message.title)


COMMANDS: Final[dict[type, Callable[..., Any]]] = {NoteOwnerPrivacy: note_privacy}
MESSAGES: Final[dict[type, Callable[..., Any]]] = {
    ConsentRequested: consent_requested,
    OwnerOpened: owner_opened,
}
WORK: Final[dict[type, Callable[..., Any]]] = {
    AccountOpened: account_opened,
    RequestFurtherConsent: request_further_consent,
    RequestConsent: send_requests,
    TellOpened: tell_opened,
}
