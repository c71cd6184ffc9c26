"""Videos as the API shows them, next to the URLs of their posters."""

from collections.abc import Callable

import msgspec

from node.features.video.playlists import DASH, HLS
from node.social.records import Video


class CaptionsView(msgspec.Struct, frozen=True, forbid_unknown_fields=True):
    language: str  # BCP 47
    label: str
    url: str  # WebVTT


class VideoView(msgspec.Struct, frozen=True, forbid_unknown_fields=True):
    duration_s: float
    has_sound: bool
    preview: str  # an animated picture without sound; until it exists, a still one
    hls: str | None  # None before anything can be played
    dash: str | None
    mp4: str | None  # an ordinary file with sound; only of short videos
    progress: int | None  # in percent; None if nothing more will be made
    failure: str | None  # why something is missing
    captions: tuple[CaptionsView, ...]


def view_video(
    video: Video, poster: bytes, file_url: Callable[[bytes, str], str], playlist: str, query: str
) -> VideoView:
    """`poster`: a WebP file. `file_url` makes the URL of a blob with an extension; `playlist` is the URL of
    the folder of the playlists, and `query` its signature."""
    can_play = bool(video.renditions) or video.early is not None
    return VideoView(
        duration_s=video.duration_ms / 1000,
        has_sound=video.has_sound,
        preview=file_url(video.preview, "avif") if video.preview else file_url(poster, "webp"),
        hls=f"{playlist}/{HLS}{query}" if can_play else None,
        dash=f"{playlist}/{DASH}{query}" if can_play else None,
        mp4=file_url(video.plain, "mp4") if video.plain else None,
        progress=video.progress,
        failure=video.failure or None,
        captions=tuple(
            CaptionsView(caption.language, caption.label, file_url(caption.blob, "vtt"))
            for caption in video.captions
        ),
    )
