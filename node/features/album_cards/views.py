"""Cards as the API and the pages show them."""

import msgspec

from node.features.album_access.rows import ALBUMS
from node.features.album_cards.reads import Candidate, card_photos
from node.features.albums.reads import SeenPhoto
from node.features.albums.views import AlbumPhotoFile, view_photo
from node.features.posts.views import PostList
from node.runtime.node import ReadNode
from node.social.album_uses import AlbumKey
from node.social.people import ShortUser, rfc3339, short_users
from storage.ids import time_of
from storage.rows import Reader


class CardPhotoView(msgspec.Struct, frozen=True):
    """Some fields of a photo of an album."""

    id: str
    post_id: str
    user: ShortUser
    guest: str | None
    alt: str
    sensitive: bool
    files: tuple[AlbumPhotoFile, ...]  # 320, 640 and 1080 pixels; of a video, its poster
    is_video: bool


class AlbumCard(msgspec.Struct, frozen=True):
    """Some of the uploads that an album got on one day."""

    id: str
    album_id: str
    title: str
    owner: ShortUser
    created_at: str
    photos: tuple[CardPhotoView, ...]  # one to four
    position: int = 0  # the number of this page's posts that come before it


class PostsAndCards(PostList, frozen=True):
    cards: tuple[AlbumCard, ...]


def view_card(node: ReadNode, candidate: Candidate, viewer: int, rows: Reader) -> AlbumCard | None:
    """Return None if the viewer, who may open the album, sees none of the card's photos."""
    card = candidate.card
    album = ALBUMS.get(rows, AlbumKey(card.album))
    if album is None:
        return None
    photos = []
    for shown in card_photos(rows, (card.album, album), card.day, viewer):
        seen = SeenPhoto(shown.medium.media, 0, shown._replace(is_full_size=False))
        view = view_photo(node, rows, seen, viewer)
        assert view.user and view.post_id
        photos.append(
            CardPhotoView(
                id=view.id, post_id=view.post_id, user=view.user, guest=view.guest, alt=view.alt,
                sensitive=view.sensitive, files=view.files, is_video=shown.medium.type.startswith("video/"),
            )
        )  # fmt: skip
    if not photos:
        return None
    return AlbumCard(
        id=str(candidate.id),
        album_id=str(card.album),
        title=album.title,
        owner=short_users(rows, [album.owner], node.avatar_url)[album.owner],
        created_at=rfc3339(time_of(candidate.id)),
        photos=tuple(photos),
    )
