"""Photos and videos as attachments, with URLs that never expire.

Apps send no token for media, and keep URLs for days. So a URL names the post and the reader for whom it was
signed, and each request checks that this reader may still see the post (`files_api.py`).
"""

from typing import Final

from node.features.mastodon.entities import Attachment, AttachmentMeta, Focus, Size
from node.http.media_files import VIEW
from node.runtime.tokens import Signer
from node.social.photo_sizes import EDGES
from node.social.records import PostMedia, Rendition, ShownMore, Video

FILES: Final = "/media/apps"
NO_PICTURE: Final = f"{FILES}/missing.png"  # for missing avatars and previews, and all headers
NO_POST: Final = 0  # in the URL of an upload, which only its owner sees
NEVER_S: Final = 1 << 40  # the expiry of the signatures
FULL: Final = "xlarge"
PREVIEW: Final = "medium"
LOOP: Final = "large"  # the size of the video of an animation
POSTER: Final = "large"  # the largest size of a video's poster
VIDEO_EDGE_MAX: Final = 1080  # the shorter one; phones need no more
VERSION_BYTES: Final = 8  # of a hash, in the name of a video


def signed_fields(post_id: int, media_id: int, viewer: int) -> tuple[str, str]:
    return f"apps/{post_id}/{media_id}", str(viewer)


def best_rendition(video: Video) -> Rendition | None:
    fitting = [size for size in video.renditions if min(size.width, size.height) <= VIDEO_EDGE_MAX]
    return max(fitting or video.renditions, key=lambda size: size.width * size.height, default=None)


def video_name(blob: bytes) -> str:
    """Return a name for the file that is made of this blob. Players request many ranges, so a better size
    that is finished meanwhile must have another name."""
    return f"{blob[:VERSION_BYTES].hex()}.mp4"


def attachment(
    signer: Signer, base: str, post_id: int, viewer: int, entry: PostMedia, more: ShownMore
) -> Attachment:
    """Return a medium as this reader gets it; for NOBODY, as everybody does."""
    is_photo, video = entry.type.startswith("image/"), more.video
    if not entry.variants:
        preview = base + NO_PICTURE  # Mastodon for Android rejects a video without one
        kind: Final = "image" if is_photo else "video"
        return Attachment(str(entry.media), kind, None, preview, AttachmentMeta(), entry.alt or None, None)
    signature = signer.sign(VIEW, signed_fields(post_id, entry.media, viewer), NEVER_S)
    folder = f"{base}{FILES}/{post_id}/{entry.media}/{viewer}/{signature}/"
    edition = f"?edition={more.edition}" if more.edition else ""
    name = f"{FULL}.jpeg{edition}"
    original = _size(entry.width, entry.height, EDGES[FULL if is_photo else POSTER])
    best = best_rendition(video) if video else None
    if video is not None and is_photo:
        name, scaled = video_name(video.plain), _size(entry.width, entry.height, EDGES[LOOP])
        width, height = (max(2, edge & ~1) for edge in (scaled.width, scaled.height))  # H.264 needs even ones
        original = _size(width, height, EDGES[LOOP], video.duration_ms / 1000)
    elif video is not None:
        name = video_name(video.plain or best.blob) if best else "video.mp4"
        shown = best or entry
        original = _size(shown.width, shown.height, max(shown.width, shown.height), video.duration_ms / 1000)
    focus = Focus((more.focus[0] - 50) / 50, (50 - more.focus[1]) / 50) if more.focus else None
    return Attachment(
        id=str(entry.media),
        type="image" if video is None else "gifv" if is_photo else "video",
        url=folder + name,
        preview_url=f"{folder}{PREVIEW}.jpeg{edition}",
        meta=AttachmentMeta(
            original, _size(entry.width, entry.height, EDGES[PREVIEW]), focus, original.duration
        ),
        description=entry.alt or None,
        blurhash=entry.placeholder or None,
    )


def _size(width: int, height: int, edge: int, duration_s: float | None = None) -> Size:
    factor = min(1.0, edge / max(width, height, 1))
    width, height = max(1, round(width * factor)), max(1, round(height * factor))
    return Size(width, height, f"{width}x{height}", width / height, duration_s)
