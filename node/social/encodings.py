"""The rows of videos that are being encoded, in the partition of the media's owner.

An encoding is a list of steps. The pieces of its current step are recorded one by one, so that the loss of a
node costs one piece. Their blobs are released when the step is finished, or the video deleted. The commands
are in `video/commands.py`.

An encoding that failed too often is a dead letter, like a failed media job: an admin can retry or drop it.
"""

from collections.abc import Callable, Iterator
from itertools import islice
from typing import Any, Final

import msgspec
from msgspec.structs import replace

from cluster.partition.apply import Apply
from node.social.blob_references import send_drop
from node.social.keys import EncodingKey, FailedEncodingKey, FailedJobKey, VideoPieceKey
from node.social.records import (
    ENCODINGS,
    FAILED_ENCODINGS,
    FAILED_JOBS,
    VIDEO_PIECES,
    Encoding,
    FailedJob,
    Media,
    Video,
    VideoRemake,
    VideoStep,
)
from node.social.state_machine import encode
from storage.ids import partition_of
from storage.rows import Reader

# The kinds of steps, as `node/features/video/recipes.py` explains them.
STREAMS: Final = "streams"
SIZES: Final = "sizes"
PLAIN: Final = "plain"
FIRST: Final = "first"
IDLE: Final = "idle"
PREVIEW: Final = "preview"
ENCODED: Final = frozenset({SIZES, FIRST, IDLE})  # … in pieces
WHOLE_STEP: Final = -1  # in place of the number of a piece
PIECES_PER_APPLY: Final = 200  # released pieces, or fewer if they have many sizes


class ReleasePieces(msgspec.Struct, array_like=True, frozen=True, tag=230):
    """Work: release the blobs of all recorded pieces of a medium up to this step."""

    media: int
    step: int


def video_files(video: Video) -> list[tuple[str, bytes]]:
    """Return the name and hash of all files that were made of a video, besides the variants of its poster."""
    files = _files(video)
    files += [(f"captions ({caption.language})", caption.blob) for caption in video.captions]
    if video.remake is not None:
        files += [(f"new {name}", blob) for name, blob in _files(video.remake)]
    return [(name, blob) for name, blob in files if blob]


def _files(video: Video | VideoRemake) -> list[tuple[str, bytes]]:
    files = [("preview", video.preview), ("sound", video.sound), ("mp4", video.plain)]
    return files + [
        (f"{rendition.width}x{rendition.height}", rendition.blob) for rendition in video.renditions
    ]


def video_blobs(media: Media) -> tuple[bytes, ...]:
    video = media.more.video if media.more else None
    return tuple(blob for _, blob in video_files(video)) if video else ()


def end_encoding(apply: Apply, media_id: int) -> None:
    """Delete an encoding, if there is one, with its pieces; also one that failed."""
    if take_failed(apply, media_id) is not None:
        FAILED_JOBS.delete(apply, FailedJobKey(apply.partition, media_id))
    key = EncodingKey(apply.partition, media_id)
    encoding = ENCODINGS.get(apply, key)
    if encoding is not None:
        ENCODINGS.delete(apply, key)
        release_pieces(apply, media_id, encoding.step)


def repeated(encoding: Encoding) -> Encoding:
    """Begin the current step again, as a new one, because the old pieces are released in the background."""
    current = encoding.steps[encoding.step]
    given_up = replace(current, work=0)
    steps = (*encoding.steps[: encoding.step], given_up, *encoding.steps[encoding.step :])
    return Encoding(encoding.owner, steps, encoding.step + 1, 0, (), encoding.reason)


def give_up(apply: Apply, media_id: int, encoding: Encoding, tries: int, reason: str) -> None:
    """Make the encoding a dead letter."""
    end_encoding(apply, media_id)
    failed = replace(repeated(encoding), reason=reason)
    FAILED_ENCODINGS.put(apply, FailedEncodingKey(apply.partition, media_id), failed)
    letter = FailedJob(encoding.owner, tries, reason, apply.now)
    FAILED_JOBS.put(apply, FailedJobKey(apply.partition, media_id), letter)


def take_failed(apply: Apply, media_id: int) -> Encoding | None:
    """Delete and return a failed encoding, as it can begin again. Its dead letter stays."""
    key = FailedEncodingKey(apply.partition, media_id)
    failed = FAILED_ENCODINGS.get(apply, key)
    if failed is not None:
        FAILED_ENCODINGS.delete(apply, key)
    return failed


def release_pieces(apply: Apply, media_id: int, step: int) -> None:
    """Release the pieces as work, because one command may end the encodings of several long videos."""
    apply.add_work(encode(ReleasePieces(media_id, step)))


def continue_releasing(apply: Apply, work: ReleasePieces) -> ReleasePieces | None:
    pieces = list(islice(VIDEO_PIECES.scan(apply, work.media), PIECES_PER_APPLY))
    for key, piece in pieces:
        if key.step > work.step:
            return None
        if not apply.has_room(1 + 2 * len(piece.blobs)):
            return work
        VIDEO_PIECES.delete(apply, key)
        for blob in piece.blobs:
            if blob:
                send_drop(apply, blob, work.media)
    return work if len(pieces) == PIECES_PER_APPLY else None


# --- progress ------------------------------------------------------------------------------------------
def progress_of(encoding: Encoding) -> int:
    """Return the finished share of the work, in percent, below 100."""
    return _progress(encoding, encoding.steps)


def shown_progress(encoding: Encoding) -> int | None:
    """Return the progress as posts show it: without the sizes that are made while the nodes are idle. None if
    only those are missing."""
    if all(step.kind == IDLE for step in encoding.steps[encoding.step :]):
        return None
    return _progress(encoding, tuple(step for step in encoding.steps if step.kind != IDLE))


def _progress(encoding: Encoding, counted: tuple[VideoStep, ...]) -> int:
    step = encoding.steps[encoding.step]
    done = sum(step.work for step in encoding.steps[: encoding.step] if step in counted)
    done += step.work * encoding.recorded // max(1, step.pieces)
    return min(99, 100 * done // max(1, sum(step.work for step in counted)))


# --- reads ---------------------------------------------------------------------------------------------
def encodings(rows: Reader, partition: int, *, reverse: bool = False) -> Iterator[tuple[int, Encoding]]:
    """Return the partition's encodings with their media, oldest first, or newest first if `reverse`."""
    return ((key.media, row) for key, row in ENCODINGS.scan(rows, partition, reverse=reverse))


def failed_encodings(rows: Reader, partition: int) -> Iterator[tuple[int, Encoding]]:
    return ((key.media, row) for key, row in FAILED_ENCODINGS.scan(rows, partition))


def has_any(rows: Reader, partition: int) -> bool:
    return any(True for _ in ENCODINGS.scan(rows, partition))


def encoding(rows: Reader, media_id: int) -> Encoding | None:
    return ENCODINGS.get(rows, EncodingKey(partition_of(media_id), media_id))


def recorded_pieces(rows: Reader, media_id: int, step: int) -> dict[int, tuple[bytes, ...]]:
    """Return the blobs of the finished pieces of a step, by the number of the piece."""
    scan = VIDEO_PIECES.scan(rows, media_id, step)
    return {key.piece: row.blobs for key, row in scan}


def piece_key(media_id: int, step: int, piece: int) -> VideoPieceKey:
    return VideoPieceKey(media_id, step, piece)


_Functions = dict[type, Callable[..., Any]]
WORK: Final[_Functions] = {ReleasePieces: continue_releasing}
