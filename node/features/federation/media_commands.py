"""The media of remote accounts: rows like any others, with stand-ins in place of the hashes of blobs."""

from typing import Final

import msgspec

from cluster.partition.apply import Apply
from node.features.media.upload_commands import new_medium
from node.social import media
from node.social.media import ALT_MAX, READY, check_text, replace
from node.social.photo_sizes import EDGES, THUMBNAIL, stand_in
from node.social.records import VARIANTS, DerivedBlob, MediaMore, RemoteFile, VariantPair, Video

ASSUMED_EDGE: Final = 1080  # pixels, until a node has decoded a file whose size its server did not name


class NewFile(msgspec.Struct, array_like=True, frozen=True):
    """An attachment, as its server describes it."""

    url: str
    is_video: bool = False
    alt: str = ""
    width: int = 0
    height: int = 0
    placeholder: str = ""
    focus: tuple[int, int] | None = None
    poster: str = ""
    duration_ms: int = 0


def add_medium(apply: Apply, owner: int, file: NewFile) -> int:
    """Write a medium that is ready at once, and return its id."""
    check_text("alt", file.alt, ALT_MAX)
    media_id = apply.mint()
    width, height = (file.width, file.height) if file.width and file.height else (ASSUMED_EDGE, ASSUMED_EDGE)
    video, derived = None, ()
    if file.is_video:
        video = Video(file.duration_ms, has_sound=True, plain=stand_in(owner, media_id, "video.mp4"))
    else:
        derived = tuple(
            DerivedBlob(name, stand_in(owner, media_id, name)) for name in ("xlarge.webp", "xlarge.jpeg")
        )
    more = MediaMore(derived=derived, video=video, focus=file.focus, remote=RemoteFile(file.url, file.poster))
    medium = replace(
        new_medium(apply, READY, "video/mp4" if file.is_video else "image/jpeg", 0, file.alt, 0, b""),
        width=width, height=height, placeholder=file.placeholder,
        variants=variants_of(owner, media_id, width, height), more=more,
    )  # fmt: skip
    media.put(apply, owner, media_id, None, medium)
    return media_id


def variants_of(owner: int, media_id: int, width: int, height: int) -> tuple[VariantPair, ...]:
    def pair(size: str) -> VariantPair:
        longest = max(width, height, EDGES[size])
        sides = (max(1, side * EDGES[size] // longest) for side in (width, height))
        across, down = (EDGES[size], EDGES[size]) if size == THUMBNAIL else sides
        webp, jpeg = (stand_in(owner, media_id, f"{size}.{form}") for form in ("webp", "jpeg"))
        return VariantPair(webp, jpeg, across, down)

    return tuple(map(pair, VARIANTS))


def url_of(apply: Apply, owner: int, media_id: int) -> str:
    medium = media.get(apply, owner, media_id)
    file = media.remote_file(medium) if medium else None
    return file.url if file else ""
