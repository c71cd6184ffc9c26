"""Photos of the library, as the uploader takes them."""

from collections.abc import Iterable
from typing import TypedDict

from node.features.library.reads import Photo, is_reusable, photos_among
from node.features.posts.viewing import signed_urls
from node.runtime.node import ReadNode
from node.social.media import NO_MORE, READY, is_photo
from node.social.records import VARIANTS
from storage.rows import Reader


class Picked(TypedDict):
    id: str
    kind: str
    name: str
    alt: str
    preview: str


def view_picked(
    node: ReadNode, rows: Reader, viewer: int, photos: Iterable[Photo], variant: str = "large"
) -> list[Picked]:
    """Leave out the photos that the viewer cannot use again."""
    url_of, size = signed_urls(node), VARIANTS.index(variant)
    return [
        Picked(
            id=str(photo.id), kind="photo" if is_photo(photo.medium) else "video", alt=photo.medium.alt,
            name=(photo.medium.more or NO_MORE).name,
            preview=url_of(photo.medium.variants[size].webp, "webp", viewer),
        )
        for photo in photos
        if photo.owner == viewer and photo.medium.state == READY and is_reusable(rows, photo)
    ]  # fmt: skip


def view_chosen(node: ReadNode, rows: Reader, viewer: int, media_ids: list[int]) -> list[Picked]:
    photos = photos_among(rows, viewer, media_ids)
    return view_picked(node, rows, viewer, (photos[media_id] for media_id in media_ids if media_id in photos))
