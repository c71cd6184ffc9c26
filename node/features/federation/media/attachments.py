"""Our photos and videos as attachments of notes, in shapes that other servers accept."""

from collections.abc import Iterable
from html import escape
from itertools import chain, repeat
from typing import Final, NamedTuple

from msgspec.structs import replace

from node.features.federation.parsing import Json
from node.features.mastodon.attachments import attachment
from node.features.posts.choices import LICENSES
from node.features.video.files import parts_of_file
from node.features.video.recipes import SIZES
from node.runtime.node import Node
from node.runtime.problems import Problem
from node.social import media
from node.social.records import Media, Post, PostMedia, Rendition, ShownMore, Video
from node.social.visibility import NOBODY, SERVERS

SHOWN_EVERYWHERE: Final = 4  # attachments; Mastodon drops the others without a hint
ALT_BYTES_MAX: Final = 40_000  # of a post; Misskey refuses activities over 64 KiB
WATCH: Final = "Watch the video"
SMALL_VIDEO_BYTES_MAX: Final = 40 << 20  # GoToSocial's limit
VIDEO_BYTES_MAX: Final = 99_000_000  # Mastodon's
VIDEO_PIXELS_MAX: Final = 3840 * 2160  # Mastodon's; no rendition exceeds its 120 frames per second
SIDE_MAX: Final = 5000  # pixels; Pixelfed's
TABLE_BYTES_PER_MS: Final = 2  # by which an ordinary MP4 file may exceed the fragmented ones
# Pixelfed recognizes a license only by its own title, which has no version.
_LICENSE_TITLES: Final = {"CC0-1.0": "Public Domain (CC0)", "PDM-1.0": "Public Domain"}
_EXIF: Final = {  # FEP-ee3a
    "camera": "Model", "lens": "LensModel", "aperture": "FNumber", "shutter_speed": "ExposureTime",
    "iso": "PhotographicSensitivity", "taken": "DateTime", "focal_length": "FocalLength",
}  # fmt: skip


class Attached(NamedTuple):
    files: list[Json]
    html: str  # links that end the note's text


def _link(url: str, label: str) -> str:
    return f'<p><a href="{escape(url)}">{label}</a></p>'


class Attachments:
    def __init__(self, node: Node, base: str) -> None:
        self._node, self._base = node, base

    def of_post(self, post_id: int, post: Post, *, is_public: bool) -> Attached:
        reader = NOBODY if is_public else SERVERS
        shown = chain(post.more.media if post.more else (), repeat(ShownMore()))
        # By default, Pixelfed accepts only pictures, and drops a whole post for one other attachment.
        files, html = self._attach(
            post_id, reader, zip(post.media, shown, strict=False), only_pictures=len(post.media) > 1
        )
        for file in files:
            if sum(len(entry.alt.encode()) for entry in post.media) > ALT_BYTES_MAX and file["name"]:
                file["name"] = file["name"].encode()[: ALT_BYTES_MAX // len(files)].decode(errors="ignore")
            if post.more and post.more.license:
                title = LICENSES[post.more.license][0].removesuffix(" 4.0")
                file["license"] = _LICENSE_TITLES.get(post.more.license, title)
        if is_public and len(files) > SHOWN_EVERYWHERE:
            html = _link(
                f"{self._base}/p/{post_id}", f"All {len(files)} photos{' and videos' if html else ''}"
            )
        elif is_public and html:
            html = _link(f"{self._base}/p/{post_id}", WATCH)
        return Attached(files, html)

    def of_message(self, place: int, reader: int, photos: Iterable[tuple[int, Media | None]]) -> Attached:
        entries = (
            (media.embedded(photo, medium, medium.alt), media.shown_more(medium))
            for photo, medium in photos
            if medium is not None and medium.variants
        )
        return self._attach(place, reader, entries, only_pictures=False)

    def awaits_smaller_video(self, post: Post) -> bool:
        """Return whether a post's video is too large for some servers, while smaller sizes are encoded."""
        video = (
            post.more.media[0].video if post.more and len(post.more.media) == len(post.media) == 1 else None
        )
        if video is None or video.progress is None or video.remake is not None:
            return False
        has_smallest = any(min(size.width, size.height) <= min(SIZES) for size in video.renditions)
        return not has_smallest and not self._within(video, SMALL_VIDEO_BYTES_MAX)

    def _attach(
        self, place: int, reader: int, entries: Iterable[tuple[PostMedia, ShownMore]], *, only_pictures: bool
    ) -> Attached:
        """A video that cannot be sent becomes its poster and a link to its file, which needs no account."""
        files, html = [], ""
        for entry, more in entries:
            video = self._accepted(more.video) if more.video and not only_pictures else None
            files.append(self._attachment(place, reader, entry, replace(more, video=video)))
            if more.video and video is None:
                html += _link(self._attachment(place, reader, entry, more)["url"] or self._base, WATCH)
        return Attached(files, html)

    def _accepted(self, video: Video) -> Video | None:
        """Return the video with only the files that most servers accept; None if all are too large."""
        if not video.renditions:  # an animation, or not encoded
            is_usable = (
                self._bytes(video.plain) < VIDEO_BYTES_MAX if video.plain else video.progress is not None
            )
            return video if is_usable else None
        sizes = self._within(video, SMALL_VIDEO_BYTES_MAX) or self._within(video, VIDEO_BYTES_MAX)
        return replace(video, renditions=sizes, plain=b"") if sizes else None

    def _within(self, video: Video, bytes_max: int) -> tuple[Rendition, ...]:
        rest = TABLE_BYTES_PER_MS * video.duration_ms + (self._bytes(video.sound) if video.sound else 0)
        return tuple(
            size
            for size in video.renditions
            if size.width * size.height <= VIDEO_PIXELS_MAX
            and max(size.width, size.height) <= SIDE_MAX
            and self._bytes(size.blob) + rest < bytes_max
        )

    def _bytes(self, blob: bytes) -> int:
        try:
            return parts_of_file(self._node, blob).size
        except Problem:  # the row of a new file is still on its way, so the others are preferred
            return SMALL_VIDEO_BYTES_MAX

    def _attachment(self, post_id: int, reader: int, entry: PostMedia, more: ShownMore) -> Json:
        """The URLs are those of apps: they never expire, and each request checks the post again."""
        file = attachment(self._node.signer, self._base, post_id, reader, entry, more)
        size, focus = file.meta.original, file.meta.focus
        json: Json = {
            "type": "Document",
            "mediaType": "image/jpeg" if file.type == "image" else "video/mp4",
            "url": file.url,
            "name": file.description,
            "blurhash": file.blurhash,
            **({"width": size.width, "height": size.height} if size else {}),
            **({"focalPoint": [focus.x, focus.y]} if focus else {}),
        }
        if file.type != "image":
            json["icon"] = {"type": "Image", "mediaType": "image/jpeg", "url": file.preview_url}
            json["duration"] = f"PT{more.video.duration_ms / 1000 if more.video else 0:.3f}S"
        if more.facts:
            facts = ((name, getattr(more.facts, field)) for field, name in _EXIF.items())
            json["exifData"] = [
                {"type": "PropertyValue", "name": name, "value": str(value)} for name, value in facts if value
            ]
        return json
