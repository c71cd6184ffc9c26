"""The photos of messages and comments. Only comments from other servers have any. Pure reads."""

from collections.abc import Callable, Iterable

import msgspec

from node.features.posts.comment_mark_rows import comment_marks
from node.social import media
from node.social.checked_media import listed_category
from node.social.records import Media
from storage.rows import Reader

FileUrl = Callable[[bytes, str, int], str]  # maps a file, its extension and the viewer to a signed URL


class MessagePhoto(msgspec.Struct, frozen=True, omit_defaults=True):
    """A photo in a message or a comment. Those of other servers can be videos, or sensitive."""

    id: str
    alt: str
    width: int
    height: int
    small_url: str | None  # null before the photo is processed
    large_url: str | None
    video_url: str | None = None  # the other two URLs then name its poster
    sensitive: bool = False  # clients cover it until the reader uncovers it


def comment_photos(
    rows: Reader, post_id: int, comment_id: int, writer: int, *, with_forbidden: bool = False
) -> dict[int, Media]:
    """Return the photos of a comment, in order. Those that moderators have covered seem to be sensitive."""
    marks = comment_marks(rows, post_id, comment_id)
    return {
        photo: _covered(medium) if marks.is_covered else medium
        for photo in marks.photos
        if (medium := media.get(rows, writer, photo)) and (with_forbidden or not listed_category(rows, photo))
    }


def _covered(medium: Media) -> Media:
    file = media.remote_file(medium)
    return media.with_more(medium, remote=file and msgspec.structs.replace(file, is_sensitive=True))


def any_sensitive(photos: Iterable[Media]) -> bool:
    return any(file and file.is_sensitive for file in map(media.remote_file, photos))


def photo_views(
    file_url: FileUrl, viewer: int, photos: dict[int, Media], *, is_covered: bool = False
) -> tuple[MessagePhoto, ...]:
    """The URLs are signed for the viewer. Devices keep no copy (`passing`), because the text may be
    deleted."""

    def url(blob: bytes, extension: str) -> str:
        return file_url(blob, extension, viewer) + "&passing=1"

    def view(photo: int, medium: Media) -> MessagePhoto:
        small = large = None
        if medium.state == media.READY and medium.variants:
            small, large = (url(medium.variants[number].jpeg, "jpeg") for number in (1, 3))
        video = medium.more.video if medium.more and not media.is_photo(medium) else None
        return MessagePhoto(
            str(photo), medium.alt, medium.width, medium.height, small, large,
            url(video.plain, "mp4") if video else None, is_covered or any_sensitive([medium]),
        )  # fmt: skip

    return tuple(view(photo, medium) for photo, medium in photos.items())
