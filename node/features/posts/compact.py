"""The compact form of posts, in which one template replaces the URLs of a photo's sizes and formats.

The template leads to the redirects of `derived_api.py`, so each picture costs one more request.
"""

from typing import Any, Final, Literal

import msgspec

from cluster.clock import now_ms
from node.features.posts.views import MediaView, PostView, Renderer, post_array
from node.http.pagination import PageQuery
from node.runtime.byte_cache import ByteCache
from node.runtime.node import ReadNode
from node.social.media import ORIGINAL

KEPT_BYTES_MAX: Final = 8 << 20  # about 2,000 posts
_ENTRY_BYTES: Final = 150

Form = Literal["full", "compact"]


class FormQuery(PageQuery, frozen=True):
    form: Form = "full"  # "compact": the `urls` of a medium are `CompactUrls`


class CompactUrls(msgspec.Struct, frozen=True, forbid_unknown_fields=True):
    template: str  # contains {size} and {format}
    sizes: list[str]
    formats: list[str]
    original: str | None


# These types only describe the responses in the OpenAPI document.
class CompactMediaView(MediaView, frozen=True):
    urls: CompactUrls | None  # type: ignore[assignment]


class CompactPostView(PostView, frozen=True):
    media: tuple[CompactMediaView, ...]


class CompactPostList(msgspec.Struct, frozen=True):
    posts: tuple[CompactPostView, ...]
    next_cursor: str | None


class CompactPhotos(msgspec.Struct, frozen=True):
    photos: tuple[CompactPostView, ...]
    next_cursor: str | None


class CompactPosts:
    """Posts are cached under their full form, so they are never stale."""

    def __init__(self, node: ReadNode) -> None:
        self._node = node
        self._kept: ByteCache[bytes] = ByteCache(KEPT_BYTES_MAX)

    def array(self, posts: list[bytes], viewer: int) -> bytes:
        """Return a JSON array of posts that were rendered for the viewer, in the compact form."""
        return post_array([self._post(raw, viewer) for raw in posts])

    def _post(self, raw: bytes, viewer: int) -> bytes:
        compact = self._kept.find(raw)  # signatures in the full form name the viewer and their expiry
        if compact is None:
            post = msgspec.json.decode(raw)
            for medium in post["media"]:
                if medium["urls"]:
                    medium["urls"] = self._urls(post["id"], medium["id"], medium["urls"], viewer)
            compact = msgspec.json.encode(post)
            self._kept.keep(raw, compact, _ENTRY_BYTES + len(raw) + len(compact))
        return compact

    def _urls(self, post: str, medium: str, urls: dict[str, Any], viewer: int) -> CompactUrls:
        thumbnail = urls["thumbnail"]
        is_signed = "?" in thumbnail["jpeg"]
        return CompactUrls(
            template=self._node.get(Renderer).template(post, medium, viewer, is_signed, now_ms()),
            sizes=[size for size, files in urls.items() if files and size != ORIGINAL],
            formats=[form for form, url in thumbnail.items() if url],
            original=urls[ORIGINAL],
        )
