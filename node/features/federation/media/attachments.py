"""Our photos and videos as attachments of notes, in shapes that other servers accept."""

from collections.abc import Iterable
from itertools import chain, repeat
from typing import Final, NamedTuple

from node.features.federation.parsing import Json
from node.features.mastodon.attachments import attachment
from node.features.posts.choices import LICENSES
from node.runtime.node import Node
from node.social import media
from node.social.records import Media, Post, PostMedia, ShownMore
from node.social.visibility import NOBODY, SERVERS

SHOWN_EVERYWHERE: Final = 4  # attachments; Mastodon drops the others without a hint
ALT_BYTES_MAX: Final = 40_000  # of a post; Misskey refuses activities over 64 KiB
_EXIF: Final = {  # FEP-ee3a
    "camera": "Model", "lens": "LensModel", "aperture": "FNumber", "shutter_speed": "ExposureTime",
    "iso": "PhotographicSensitivity", "taken": "DateTime",
}  # fmt: skip


class Attached(NamedTuple):
    files: list[Json]
    html: str  # links that end the note's text


class Attachments:
    def __init__(self, node: Node, base: str) -> None:
        self._node, self._base = node, base

    def of_post(self, post_id: int, post: Post, *, is_public: bool) -> Attached:
        reader = NOBODY if is_public else SERVERS
        shown = chain(post.more.media if post.more else (), repeat(ShownMore()))
        files = [
            self._attachment(post_id, reader, entry, more)
            for entry, more in zip(post.media, shown, strict=False)
        ]
        for file in files:
            if sum(len(entry.alt.encode()) for entry in post.media) > ALT_BYTES_MAX and file["name"]:
                file["name"] = file["name"].encode()[: ALT_BYTES_MAX // len(files)].decode(errors="ignore")
            if post.more and post.more.license:
                file["license"] = LICENSES[post.more.license][0]
        link = f'<p><a href="{self._base}/p/{post_id}">All {len(files)} photos</a></p>'
        return Attached(files, link if len(files) > SHOWN_EVERYWHERE and is_public else "")

    def of_message(self, place: int, reader: int, photos: Iterable[tuple[int, Media | None]]) -> Attached:
        files = [
            self._attachment(
                place, reader, media.embedded(photo, medium, medium.alt), media.shown_more(medium)
            )
            for photo, medium in photos
            if medium is not None and medium.variants
        ]
        return Attached(files, "")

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
