"""Videos: from the first result of a media job to the last rendition, and captions.

`CompleteVideo` ends the media job: the poster takes the place of a photo, and the post is published. The
leader of the partition then works through the steps of the encoding (`runner.py`). Every finished
piece and step is recorded here, so another leader continues where the last one stopped. A piece that fails
repeatedly ends the encoding; what exists of the video stays, and an admin can retry the rest.

    CompleteVideo ──▶ step 0 ──RecordPiece …──FinishStep──▶ step 1 … ──▶ (encoding deleted)
                        └──FailStep, too often──▶ (dead letter)

`RemakeVideo` begins the steps of a video again, with new settings. Its files are shown once all of them
exist; if a step fails too often, the old ones stay.
"""

from collections.abc import Callable
from typing import Any, Final

import msgspec

from cluster.partition.apply import Apply
from cluster.partition.commands import Refused
from node.social import media as media_rows
from node.social.blob_references import send_keep
from node.social.encodings import (
    FIRST,
    STREAMS,
    WHOLE_STEP,
    end_encoding,
    give_up,
    piece_key,
    release_pieces,
    repeated,
    shown_progress,
)
from node.social.feature_levels import Level
from node.social.findings import PictureChecks
from node.social.keys import EncodingKey, JobKey
from node.social.media import NO_MORE, READY, check_text, replace
from node.social.media_jobs import REASON_MAX, TRIES_MAX, CompleteJob, complete_job
from node.social.publication import update_ready
from node.social.records import (
    ENCODINGS,
    JOBS,
    VIDEO_PIECES,
    Caption,
    Encoding,
    Media,
    MediaMore,
    Rendition,
    VariantPair,
    Video,
    VideoPiece,
    VideoRemake,
    VideoStep,
)
from storage.rows import Reader

STEPS_MAX: Final = 16
PROGRESS_STEP: Final = 5  # percent: posts are not written again for less
CAPTIONS_MAX: Final = 20
# For everybody who sees the post. Admins see the reason, which may name files of the server.
FAILURE: Final = "Some sizes of this video could not be made."
# How the reasons begin that are written for authors. Others describe the node, and are only for admins.
FOR_AUTHORS: Final = "This video "
LANGUAGE_MAX: Final = 35  # characters of a BCP 47 tag, as its §4.4.1 recommends
LABEL_MAX: Final = 100


class CompleteVideo(msgspec.Struct, array_like=True, frozen=True, tag=230):
    """The first result for a video: the poster and the preview are stored and referenced in the partitions of
    their hashes. `steps` is what remains to be made."""

    media: int
    attempt: int  # of the medium's job
    width: int  # pixels, upright
    height: int
    placeholder: str
    variants: tuple[VariantPair, ...]  # of the poster
    video: Video
    steps: tuple[VideoStep, ...]
    checks: PictureChecks | None = None  # only from `checks.LEVEL` on


class RecordPiece(msgspec.Struct, array_like=True, frozen=True, tag=231):
    """A piece of the current step is encoded; its blobs are referenced by the medium's id. Returns False if
    the piece was recorded before."""

    media: int
    step: int
    piece: int
    blobs: tuple[bytes, ...]  # one for each size; empty if the video ends before the piece


class FinishStep(msgspec.Struct, array_like=True, frozen=True, tag=232):
    """The results of the current step are stored and referenced. The next one begins."""

    media: int
    step: int
    renditions: tuple[Rendition, ...]
    sound: bytes
    plain: bytes
    duration_ms: int  # as measured; 0: unchanged
    preview: bytes = b""


class FailStep(msgspec.Struct, array_like=True, frozen=True, tag=233):
    """A piece of the current step, or the whole step, failed because of the video. After `tries_max` failures
    of the same piece, the encoding ends. With `again`, the pieces do not fit together, and one node encodes
    all of them again, once."""

    media: int
    step: int
    reason: str
    tries_max: int = TRIES_MAX
    again: bool = False
    piece: int = WHOLE_STEP


class SetCaption(msgspec.Struct, array_like=True, frozen=True, tag=234):
    """Adds captions, or replaces those in the same language. Refused `not_found`, `conflict` before the video
    is ready, `invalid_field`."""

    owner: int
    media: int
    caption: Caption
    provisional: int  # the number under which the file is referenced
    size: int = 0  # of the file, in bytes


class RemoveCaption(msgspec.Struct, array_like=True, frozen=True, tag=235):
    owner: int
    media: int
    language: str


class RemakeVideo(msgspec.Struct, array_like=True, frozen=True, tag=236):
    """Begins to make a ready video again. Its new poster is stored and referenced, and shown at once. Refused
    `not_found`, `conflict` if it is being encoded, or has another original."""

    owner: int
    media: int
    original: bytes  # from which the poster was made
    placeholder: str
    variants: tuple[VariantPair, ...]  # of the poster
    settings: int
    steps: tuple[VideoStep, ...]
    size: tuple[int, int] | None = None  # width and height, which a crop changes; only from STRICT_LEVEL on


def complete_video(apply: Apply, command: CompleteVideo) -> None:
    media_id = command.media
    job = JOBS.get(apply, JobKey(media_id))
    if job is None:
        raise Refused("not_found", f"medium {media_id} has no job")
    if len(command.steps) > STEPS_MAX:
        raise Refused("invalid_field", f"steps: {len(command.steps)}, at most {STEPS_MAX}")
    encoding = Encoding(job.owner, command.steps, 0, 0, (), "")
    progress = shown_progress(encoding) if command.steps else None
    medium = media_rows.get(apply, job.owner, media_id)
    known = medium.more.video if medium and medium.more else None  # an imported video may have subtitles
    captions = known.captions if known else ()
    more = MediaMore(video=replace(command.video, progress=progress, captions=captions))
    size = command.width, command.height
    poster = CompleteJob(
        media_id, command.attempt, *size, command.placeholder, command.variants, more, command.checks
    )
    complete_job(apply, poster)
    if command.steps:
        ENCODINGS.put(apply, EncodingKey(apply.partition, media_id), encoding)


def record_piece(apply: Apply, command: RecordPiece) -> bool:
    encoding, medium = _current(apply, command.media, command.step)
    step = encoding.steps[command.step]
    if len(command.blobs) != len(step.sizes) or not 0 <= command.piece < step.pieces:
        raise Refused("invalid_field", f"piece {command.piece}: {len(command.blobs)} blobs")
    key = piece_key(command.media, command.step, command.piece)
    if VIDEO_PIECES.has(apply, key):
        return False
    VIDEO_PIECES.put(apply, key, VideoPiece(command.blobs))
    for blob in command.blobs:
        if blob:
            send_keep(apply, blob, command.media, encoding.owner, False)
    failures = tuple(piece for piece in encoding.failures if piece != command.piece)
    after = replace(encoding, recorded=encoding.recorded + 1, failures=failures)
    ENCODINGS.put(apply, EncodingKey(apply.partition, command.media), after)
    video = _video(medium)
    if step.kind == FIRST and command.piece == 0 and command.blobs[0]:
        video = replace(video, early=step.sizes[0])
    _update(apply, command.media, after, medium, video)
    return True


def finish_step(apply: Apply, command: FinishStep) -> None:
    encoding, medium = _current(apply, command.media, command.step)
    video = _video(medium)
    if video.remake is None:
        video = replace(_with_results(video, encoding, command), early=None)
    else:
        video = replace(video, remake=_with_results(video.remake, encoding, command))
    if command.step + 1 == len(encoding.steps):
        end_encoding(apply, command.media)
        if video.remake is not None:
            remade = replace(video.remake, preview=video.remake.preview or video.preview)
            video = replace(video, **msgspec.structs.asdict(remade), remake=None, failure="")
        _write(apply, encoding.owner, command.media, medium, replace(video, progress=None))
        return
    release_pieces(apply, command.media, command.step)
    after = replace(encoding, step=command.step + 1, recorded=0, failures=(), reason="", is_on_one_node=False)
    ENCODINGS.put(apply, EncodingKey(apply.partition, command.media), after)
    _update(apply, command.media, after, medium, video)


def _with_results[V: (Video, VideoRemake)](files: V, encoding: Encoding, command: FinishStep) -> V:
    updated = replace(
        files,
        renditions=(*files.renditions, *command.renditions),
        sound=command.sound or files.sound,
        plain=command.plain or files.plain,
        preview=command.preview or files.preview,
        duration_ms=command.duration_ms or files.duration_ms,
    )
    if encoding.steps[command.step].kind == STREAMS:
        updated = replace(updated, has_sound=bool(command.sound))
    return updated


def fail_step(apply: Apply, command: FailStep) -> None:
    encoding, medium = _current(apply, command.media, command.step)
    video = _video(medium)
    reason = command.reason[:REASON_MAX]
    key = EncodingKey(apply.partition, command.media)
    if command.again and not encoding.is_on_one_node:
        release_pieces(apply, command.media, command.step)
        ENCODINGS.put(apply, key, replace(repeated(encoding), reason=reason, is_on_one_node=True))
        if video.early is not None:
            _write(apply, encoding.owner, command.media, medium, replace(video, early=None))
        return
    failures = (*encoding.failures, command.piece)
    tries = failures.count(command.piece)
    if tries < command.tries_max and not command.again:
        ENCODINGS.put(apply, key, replace(encoding, failures=failures, reason=reason))
        return
    if video.remake is not None:  # the older files are complete
        end_encoding(apply, command.media)
        _write(apply, encoding.owner, command.media, medium, replace(video, remake=None))
        return
    give_up(apply, command.media, encoding, tries, reason)
    is_told = apply.level >= Level.VERSION_1_1 and not video.renditions and reason.startswith(FOR_AUTHORS)
    failed = replace(video, progress=None, failure=reason if is_told else FAILURE, early=None)
    _write(apply, encoding.owner, command.media, medium, failed)


def remake_video(apply: Apply, command: RemakeVideo) -> None:
    owner, media_id = command.owner, command.media
    medium, video = _own(apply, owner, media_id)
    if medium.original != command.original:
        raise Refused("conflict", f"medium {media_id} has another original")
    if ENCODINGS.has(apply, EncodingKey(apply.partition, media_id)):
        raise Refused("conflict", f"medium {media_id} is being encoded")
    if not 0 < len(command.steps) <= STEPS_MAX:
        raise Refused("invalid_field", f"steps: {len(command.steps)}, from 1 to {STEPS_MAX}")
    end_encoding(apply, media_id)  # one that failed: everything is made now
    encoding = Encoding(owner, command.steps, 0, 0, (), "")
    ENCODINGS.put(apply, EncodingKey(apply.partition, media_id), encoding)
    remake = VideoRemake(command.settings, duration_ms=video.duration_ms)
    after = replace(medium, placeholder=command.placeholder, variants=command.variants)
    if command.size is not None:
        after = replace(after, width=command.size[0], height=command.size[1])
    _write(apply, owner, media_id, medium, replace(video, remake=remake, progress=None), after)


def set_caption(apply: Apply, command: SetCaption) -> None:
    medium, video = _own(apply, command.owner, command.media)
    caption = command.caption
    check_text("label", caption.label, LABEL_MAX)
    check_text("language", caption.language, LANGUAGE_MAX)
    captions = tuple(
        sorted((*_other_captions(video, caption.language), caption), key=lambda track: track.language)
    )
    after = _with(medium, replace(video, captions=captions))
    after = media_rows.with_caption_size(apply, after, caption.language, command.size)
    update_ready(apply, command.owner, command.media, medium, after, command.provisional)


def check_caption(rows: Reader, owner: int, media_id: int, language: str) -> None:
    """Raise Refused as `SetCaption` would, before its file is stored."""
    _other_captions(_own(rows, owner, media_id)[1], language)


def _other_captions(video: Video, language: str) -> tuple[Caption, ...]:
    others = tuple(track for track in video.captions if track.language != language)
    if len(others) >= CAPTIONS_MAX:
        raise Refused("conflict", f"a video has captions in at most {CAPTIONS_MAX} languages")
    return others


def remove_caption(apply: Apply, command: RemoveCaption) -> None:
    medium, video = _own(apply, command.owner, command.media)
    captions = tuple(track for track in video.captions if track.language != command.language)
    if captions == video.captions:
        raise Refused("not_found", f"medium {command.media} has no captions in {command.language[:40]!r}")
    after = media_rows.with_caption_size(apply, medium, command.language, 0)
    _write(apply, command.owner, command.media, medium, replace(video, captions=captions), after)


def _own(rows: Reader, owner: int, media_id: int) -> tuple[Media, Video]:
    medium = media_rows.get(rows, owner, media_id)
    if medium is None:
        raise Refused("not_found", f"you have no medium {media_id}")
    if medium.more is None or medium.more.video is None or medium.state != READY:
        raise Refused("conflict", f"medium {media_id} is no video, or it is not ready yet")
    return medium, medium.more.video


def _current(apply: Apply, media_id: int, step: int) -> tuple[Encoding, Media]:
    """Return the encoding, if this is its current step, and the medium. Raises Refused `not_found`,
    `stale_attempt`."""
    encoding = ENCODINGS.get(apply, EncodingKey(apply.partition, media_id))
    if encoding is None:
        raise Refused("not_found", f"medium {media_id} is not being encoded")
    if step != encoding.step:
        raise Refused("stale_attempt", f"medium {media_id} is at step {encoding.step}, not at {step}")
    medium = media_rows.get(apply, encoding.owner, media_id)
    if medium is None:
        raise AssertionError(f"medium {media_id} of an encoding has no row")
    return encoding, medium


def _update(apply: Apply, media_id: int, encoding: Encoding, medium: Media, video: Video) -> None:
    """Write a changed video, or one that has made enough progress."""
    progress = None if video.remake is not None else shown_progress(encoding)
    if video != _video(medium) or (progress or 0) - (video.progress or 0) >= PROGRESS_STEP:
        _write(apply, encoding.owner, media_id, medium, replace(video, progress=progress))


def _write(
    apply: Apply, owner: int, media_id: int, medium: Media, video: Video, after: Media | None = None
) -> None:
    """Write the medium, or what it is `after` a change, with this video."""
    update_ready(apply, owner, media_id, medium, _with(after or medium, video))


def _video(medium: Media) -> Video:
    return (medium.more or NO_MORE).video or Video()


def _with(medium: Media, video: Video) -> Media:
    return media_rows.with_more(medium, video=video)


_Functions = dict[type, Callable[..., Any]]
COMMANDS: Final[_Functions] = {
    CompleteVideo: complete_video,
    RecordPiece: record_piece,
    FinishStep: finish_step,
    FailStep: fail_step,
    RemakeVideo: remake_video,
    SetCaption: set_caption,
    RemoveCaption: remove_caption,
}
