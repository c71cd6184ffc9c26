"""The media of remote accounts: rows like any others, with stand-ins in place of the hashes of blobs."""

from collections.abc import Callable
from typing import Any, Final

import msgspec

from cluster.partition.apply import Apply
from cluster.partition.commands import Refused
from node.features.media.edit_commands import put_temporary
from node.features.media.upload_commands import new_medium
from node.social import findings, media
from node.social.conversation_rows import PHOTOS_MAX
from node.social.findings import PictureChecks
from node.social.media import ALT_MAX, READY, check_text, replace
from node.social.photo_sizes import EDGES, THUMBNAIL, stand_in
from node.social.publication import update_ready
from node.social.published_texts import Published
from node.social.records import VARIANTS, DerivedBlob, Media, MediaMore, RemoteFile, VariantPair, Video
from node.social.visibility import require_active_user
from storage.rows import Reader

ASSUMED_EDGE: Final = 1080  # pixels, until a node has decoded a file whose size its server did not name
DIGEST_BYTES: Final = 16
CHECKED_MAX: Final = 4  # digests that a medium remembers


class NewFile(msgspec.Struct, array_like=True, frozen=True):
    """An attachment, as its server describes it."""

    url: str
    is_video: bool = False
    alt: Published = ""
    width: int = 0
    height: int = 0
    placeholder: str = ""
    focus: tuple[int, int] | None = None
    poster: str = ""
    duration_ms: int = 0


class MeasureMedium(msgspec.Struct, array_like=True, frozen=True, tag=2000):
    """What a node found when it decoded a download. Each download is checked once, so a picture that
    moderators have shown is not held again. Refused `not_found`."""

    owner: int
    media: int
    digest: bytes
    width: int
    height: int
    placeholder: str
    video: Video | None  # with duration and sound; None for a picture
    is_poster: bool  # the picture of a video
    checks: PictureChecks | None


class AddReplyFiles(msgspec.Struct, array_like=True, frozen=True, tag=2300):
    """Sent to the owner's partition before a comment or a message. Returns the ids of the media, which expire
    like uploads if it is not stored. Refused `unauthenticated`, `invalid_field`."""

    owner: int
    within: int  # the post or the conversation
    files: tuple[NewFile, ...]
    is_sensitive: bool
    is_in_comment: bool = False


def add_reply_files(apply: Apply, command: AddReplyFiles) -> tuple[int, ...]:
    owner, files = command.owner, command.files[:PHOTOS_MAX]
    require_active_user(apply, owner)
    media_ids = tuple(add_medium(apply, owner, file) for file in files)
    for media_id, file in zip(media_ids, files, strict=True):
        if medium := media.get(apply, owner, media_id):
            remote = RemoteFile(
                file.url, file.poster, within=command.within, is_sensitive=command.is_sensitive,
                is_in_comment=command.is_in_comment,
            )  # fmt: skip
            put_temporary(apply, owner, media_id, medium, media.with_more(medium, remote=remote))
    return media_ids


def add_medium(apply: Apply, owner: int, file: NewFile) -> int:
    """Write a medium that is ready at once, and return its id."""
    check_text("alt", file.alt, ALT_MAX)
    media_id = apply.mint()
    width, height = (file.width, file.height) if file.width and file.height else (ASSUMED_EDGE, ASSUMED_EDGE)
    more = MediaMore(focus=file.focus, remote=RemoteFile(file.url, file.poster))
    medium = replace(
        new_medium(apply, READY, "", 0, file.alt, 0, b""),
        width=width, height=height, placeholder=file.placeholder,
        variants=variants_of(owner, media_id, width, height), more=more,
    )  # fmt: skip
    video = Video(file.duration_ms, has_sound=True) if file.is_video else None
    media.put(apply, owner, media_id, None, _with_files(owner, media_id, medium, video))
    return media_id


def _with_files(owner: int, media_id: int, medium: Media, video: Video | None) -> Media:
    """Return the medium as this video, or as a photo."""
    if video is not None:
        video = replace(video, plain=stand_in(owner, media_id, "video.mp4"))
        return media.with_more(replace(medium, type="video/mp4"), derived=(), video=video)
    derived = tuple(
        DerivedBlob(name, stand_in(owner, media_id, name)) for name in ("xlarge.webp", "xlarge.jpeg")
    )
    return media.with_more(replace(medium, type="image/jpeg"), derived=derived, video=None)


def measure_medium(apply: Apply, command: MeasureMedium) -> None:
    owner, media_id, width, height = command.owner, command.media, command.width, command.height
    before = media.get(apply, owner, media_id)
    remote = media.remote_file(before) if before else None
    if before is None or remote is None:
        raise Refused("not_found", f"there is no remote medium {media_id}")
    if command.digest in remote.checked:  # another node was faster
        return
    remote = replace(remote, is_measured=True, checked=(*remote.checked, command.digest)[-CHECKED_MAX:])
    after = replace(
        media.with_more(before, remote=remote), width=width, height=height, placeholder=command.placeholder,
        variants=variants_of(owner, media_id, width, height),
    )  # fmt: skip
    if not command.is_poster:
        after = _with_files(owner, media_id, after, command.video)
    update_ready(apply, owner, media_id, before, after)
    findings.processed(apply, owner, media_id, after, command.checks)


def variants_of(owner: int, media_id: int, width: int, height: int) -> tuple[VariantPair, ...]:
    def pair(size: str) -> VariantPair:
        longest = max(width, height, EDGES[size])
        sides = (max(1, side * EDGES[size] // longest) for side in (width, height))
        across, down = (EDGES[size], EDGES[size]) if size == THUMBNAIL else sides
        webp, jpeg = (stand_in(owner, media_id, f"{size}.{form}") for form in ("webp", "jpeg"))
        return VariantPair(webp, jpeg, across, down)

    return tuple(map(pair, VARIANTS))


def url_of(rows: Reader, owner: int, media_id: int) -> str:
    medium = media.get(rows, owner, media_id)
    file = media.remote_file(medium) if medium else None
    return file.url if file else ""


COMMANDS: Final[dict[type, Callable[..., Any]]] = {
    MeasureMedium: measure_medium,
    AddReplyFiles: add_reply_files,
}
