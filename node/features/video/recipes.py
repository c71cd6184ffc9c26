"""Decides what is made of a video, and in which order; pure.

H.264 that browsers play is copied, so the video plays soon. Smaller sizes for slow connections follow if the
original has a high bit rate. Anything else is encoded: first 360p, then 720p, and 1080p when the nodes are
idle. An original between these sizes is also encoded in its own size. Long videos get 360p and 720p together,
because decoding once instead of twice saves a quarter of the work.

| kind of step | what it makes |
|---|---|
| `streams` | the sound, and the pictures if they are copied, in one job |
| `first` | the smallest size of a short video, in short pieces that can be played while others are made |
| `sizes` | one or several encoded sizes, in pieces of PIECE_S |
| `idle` | the same, while nodes are idle |
| `preview` | a short animated picture |
| `plain` | an ordinary MP4 file, from the best size so far and the sound |
"""

from fractions import Fraction
from typing import Final, NamedTuple

import msgspec

from node.social.encodings import ENCODED, FIRST, IDLE, PLAIN, PREVIEW, STREAMS
from node.social.encodings import SIZES as ENCODE
from node.social.records import VideoStep

# The number of the settings of all files made of videos. Raise it with each change that viewers see:
# `heliograph media remake` finds the videos that were made before. 1: before there were such numbers. 2: a
# size that is close to the original's. 3: crops, turns, wide colours, still pictures and several tracks of
# sound as players show them. 4: all channels and microphones are heard, whatever their labels.
VIDEO_SETTINGS: Final = 4
SEGMENT_S: Final = 4  # between key frames, which all sizes have at the same times
FIRST_SEGMENT_S: Final = 2  # so that a new video can be played soon; the second one ends at SEGMENT_S
PIECE_S: Final = 20  # starting a piece costs 0.25 CPU seconds, and losing one costs all of it
PLAIN_S_MAX: Final = 60  # videos up to this length also get an ordinary MP4 file
WORKER_PROCESSORS_MAX: Final = 4  # used by one worker; more threads need more memory
FRAMES_PER_S_MAX: Final = 30  # 60 frames per second cost twice as much
# A size is stored as one blob, which has at most 8 GiB. The rest is for the beginning of each piece, which
# may exceed the bit rate by a tenth.
SIZE_BYTES_MAX: Final = 7 << 30
REST_MS_MIN: Final = 500  # what is left for the last short piece; less belongs to the one before
SIZE_GAIN: Final = (
    1.2  # an encoded size is followed by a larger one if the original is so many times as large
)
COPY_GAIN: Final = 1.5  # a smaller size is worth encoding if the copy has so many times its bit rate


class Quality(NamedTuple):
    """Settings of libx264 for one size."""

    crf: int  # constant quality; lower is better
    kbit_s_max: int
    profile: str
    work: int  # relative costs of encoding


# By the shorter edge in pixels.
SIZES: Final = {
    360: Quality(25, 900, "main", 2),
    720: Quality(23, 3200, "high", 3),
    1080: Quality(23, 6000, "high", 5),
}


class VideoFacts(msgspec.Struct, frozen=True):
    """What an inspection found. `width` and `height` are those of the upright picture with square pixels."""

    width: int
    height: int
    duration_ms: int
    has_sound: bool
    can_copy: bool  # browsers can play its H.264
    kbit_s: int  # of the pictures


def scaled(width: int, height: int, edge: int) -> tuple[int, int]:
    """Return the size with this shorter edge, in even numbers. Nothing is enlarged."""
    factor = min(1.0, edge / min(width, height))
    return max(2, round(width * factor / 2) * 2), max(2, round(height * factor / 2) * 2)


def segment_of(seconds: Fraction) -> int:
    """Return the number of the segment with this time; each begins with a key frame."""
    return int(seconds // SEGMENT_S) + (seconds >= FIRST_SEGMENT_S)


def segment_ms(number: int) -> int:
    """Return when a segment begins."""
    return 1000 * ((number - 1) * SEGMENT_S if number > 1 else number * FIRST_SEGMENT_S)


def first_pieces(duration_ms: int) -> int:
    """Return the number of short pieces: one for each segment."""
    pieces = 1
    while segment_ms(pieces) + REST_MS_MIN <= duration_ms:
        pieces += 1
    return pieces


def span_ms(step: VideoStep, piece: int) -> tuple[int, int]:
    """Return when a piece of a step begins and ends. The last one may end later than the video."""
    if step.kind != FIRST:
        return piece * PIECE_S * 1000, (piece + 1) * PIECE_S * 1000
    start, end = segment_ms(piece), segment_ms(piece + 1)
    return start, end + PIECE_S * 1000 if piece + 1 == step.pieces else end


def steps_again(facts: VideoFacts) -> tuple[VideoStep, ...]:
    """Return all steps for a video that is made again: it can be played already, so others go before it."""
    return tuple(_as_sizes(facts, step, IDLE) for step in steps(facts))


def _as_sizes(facts: VideoFacts, step: VideoStep, kind: str) -> VideoStep:
    """Return the step in pieces of PIECE_S, if it encodes sizes."""
    if step.kind not in ENCODED:
        return step
    return VideoStep(kind, step.sizes, _pieces(facts), step.work)


def steps(facts: VideoFacts) -> tuple[VideoStep, ...]:
    """Return all steps for a new video, in order."""
    pieces = _pieces(facts)
    edge = min(facts.width, facts.height)
    is_short = facts.duration_ms <= PLAIN_S_MAX * 1000
    preview = VideoStep(PREVIEW, (), 1, 1)
    if facts.can_copy:
        copy = VideoStep(STREAMS, ((facts.width, facts.height),), 1, pieces)
        edges = [
            size
            for size, quality in SIZES.items()
            if size < edge and facts.kbit_s > COPY_GAIN * quality.kbit_s_max
        ]
        edges, larger = _when_idle(edges, facts)
        groups = [edges] if pieces > 1 else [[size] for size in edges]
        return copy, preview, *(_encoding(ENCODE, group, facts) for group in groups if group), *larger
    sound = [VideoStep(STREAMS, (), 1, pieces)] if facts.has_sound else []
    smaller = [size for size in SIZES if SIZE_GAIN * size <= edge]
    edges, larger = _when_idle(list(SIZES)[: len(smaller) + 1], facts)
    if not is_short:
        return *sound, preview, _encoding(ENCODE, edges, facts), *larger
    first = _encoding(FIRST, edges[:1], facts)
    others = [_encoding(ENCODE, [size], facts) for size in edges[1:]]
    return *sound, first, preview, *others, VideoStep(PLAIN, (), 1, 1), *larger


def _when_idle(edges: list[int], facts: VideoFacts) -> tuple[list[int], list[VideoStep]]:
    """Return the sizes without the largest one, and the step that makes it."""
    largest = max(SIZES)
    larger = [_encoding(IDLE, [size], facts) for size in edges if size == largest]
    return [size for size in edges if size < largest], larger


def _pieces(facts: VideoFacts) -> int:
    return max(1, -(-facts.duration_ms // (PIECE_S * 1000)))


def _encoding(kind: str, edges: list[int], facts: VideoFacts) -> VideoStep:
    sizes = tuple(scaled(facts.width, facts.height, edge) for edge in edges)
    work = _pieces(facts) * sum(SIZES[edge].work for edge in edges)
    pieces = first_pieces(facts.duration_ms) if kind == FIRST else _pieces(facts)
    return VideoStep(kind, sizes, pieces, work)


def kbit_s_max(pieces: int) -> int:
    """Return the highest bit rate with which a size of so many pieces fits into one blob."""
    return SIZE_BYTES_MAX * 8 // (1000 * PIECE_S * pieces)


def quality_of(width: int, height: int) -> Quality:
    """Return the settings for a size: those of the next standard size."""
    edge = min(width, height)
    return next((quality for size, quality in SIZES.items() if edge <= size), SIZES[max(SIZES)])
