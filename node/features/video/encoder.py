"""Encodes a piece of a video in one or several sizes from one decoding. Runs in worker processes.

All pieces of a size can be joined: they have key frames at the same times, the same settings, and absolute
times. Filters see some frames before and after the piece, so the pictures at its ends are those that one run
over the whole video would make.

Frames keep their times. Recorders write none while the screen is still, so such a picture is repeated each
second: then every segment has a frame at its beginning.
"""

from collections import deque
from collections.abc import Iterator
from fractions import Fraction
from itertools import pairwise
from math import ceil, floor
from pathlib import Path
from typing import Final

import av
import av.error
from av.container import OutputContainer
from av.video.frame import PictureType, VideoFrame
from av.video.stream import VideoStream
from blake3 import blake3

from node.features.video.filters import Pictures
from node.features.video.inspection import frames
from node.features.video.jobs import EncodedPiece, EncodePiece, OutputFile
from node.features.video.parts_file import PartsFile
from node.features.video.recipes import FRAMES_PER_S_MAX, quality_of, segment_of
from node.features.video.streams import (
    BT709,
    FRAGMENTED,
    LATE_S_MAX,
    PLAIN,
    STILL_S,
    THREADS,
    Original,
    opened,
    refusing,
)

PRESET: Final = "veryfast"  # half the bytes of superfast for a fifth more work
TIME_BASE: Final = Fraction(1, 90_000)
MARGIN_S: Final = Fraction(1, 4)  # seen by the filters before and after the piece
# Key frames are found by the time at which they are decoded, which is earlier than that at which they are
# shown.
SEEK_MARGIN_S: Final = Fraction(1)
# No other key frames than those at the beginning of segments, and the same head for all pieces. Without
# `cpu-independent`, processors with AVX-512 give other results in each run, and more visible joins.
X264: Final = "scenecut=0:keyint=100000:min-keyint=1:open-gop=0:stitchable=1:cpu-independent=1"
TV_RANGE: Final = 1
# Frames that are further apart are not reordered: players expect that a frame is shown soon after its
# decoding.
REORDERED_S_MAX: Final = Fraction(1, 8)
DECODED_EARLIER_S: Final = 1  # than shown, for the muxer, which takes the difference off again
MATROSKA_SEGMENT: Final = b"\x18\x53\x80\x67\x01"  # its id, and the first of the eight bytes of its size
MATROSKA_HEAD_BYTES: Final = 256
UNKNOWN_SIZE: Final = b"\xff" * 7


def encode_piece(job: EncodePiece) -> EncodedPiece:
    """Write one fragmented file for each size; an empty one if the video ends before the piece. Raises
    ImageRefused."""
    start, end = Fraction(job.start_ms, 1000), Fraction(job.end_ms, 1000)
    file = PartsFile(job.source, job.parts)
    try:
        with opened(file, job.mime) as original, refusing("This video cannot be decoded"):
            stream = original.video
            order = sorted(range(len(job.sizes)), key=lambda number: job.sizes[number], reverse=True)
            sizes = [job.sizes[number] for number in order]
            paths = [job.paths()[number] for number in order]
            average = stream.average_rate or FRAMES_PER_S_MAX
            rate = min(Fraction(average.numerator, average.denominator), Fraction(FRAMES_PER_S_MAX))
            outputs = [
                _Output(path, *size, rate, job.kbit_s_max) for path, size in zip(paths, sizes, strict=True)
            ]
            pictures = Pictures(original, sizes, "yuv420p", job.into)
            for frame in _steady(original, file, start, end):
                for number, finished in pictures.push(frame):
                    outputs[number].add(finished, start, end)
            for number, finished in pictures.finish():
                outputs[number].add(finished, start, end)
            for output in outputs:
                output.close()
    finally:
        file.close()
    return EncodedPiece(tuple(described(path) for path in job.paths()))


def _steady(original: Original, file: PartsFile, start: Fraction, end: Fraction) -> Iterator[VideoFrame]:
    """Yield the frames of a piece and of its margins, with repeated ones. Their times count from the
    beginning of the video, and each lasts until the next one."""
    time_base = original.video.time_base or TIME_BASE
    for frame, at, until in _shown(original, file, start):
        repeats = range(max(floor(at) + 1, floor(start) - 1), floor(min(until, end + 2)) + 1, STILL_S)
        times = [at, *(Fraction(second) for second in repeats if second + MARGIN_S < until), until]
        for begins, ends in pairwise(times):
            if ends > start - MARGIN_S:
                frame.pts = ceil(begins / time_base)
                frame.duration = ceil(ends / time_base) - frame.pts
                if frame.duration:
                    yield frame
            if ends > end + MARGIN_S:
                return


def _shown(
    original: Original, file: PartsFile, start: Fraction
) -> Iterator[tuple[VideoFrame, Fraction, Fraction]]:
    """Yield the frames from before `start` on, with the seconds from and until which each is shown."""
    time_base = original.video.time_base or TIME_BASE
    shift = round(original.begin / time_base)
    last, since, step = None, Fraction(0), Fraction(1, FRAMES_PER_S_MAX)
    for frame in frames(original, max(Fraction(0), start - SEEK_MARGIN_S)):
        at = since + step if frame.pts is None else (frame.pts - shift) * time_base
        if last is None:
            # If the sound comes first, the first picture is shown meanwhile: browsers wait for both.
            at = start if at > start + LATE_S_MAX else at
        elif at > since:
            yield last, since, at
        else:  # damaged times
            continue
        last, since, step = frame, at, frame.duration * time_base or step
    if last is not None:
        end = since + step
        if not _is_cut_off(original, file) and abs((whole := original.duration(since)) - end) > STILL_S / 2:
            end = whole if whole > since else end
        yield last, since, end


def _is_cut_off(original: Original, file: PartsFile) -> bool:
    """Return whether the file is shorter than its head says. Then its duration says nothing about the last
    frame."""
    entries = original.video.index_entries
    if len(entries) and entries[len(entries) - 1].pos >= file.size:
        return True
    head = file.head(MATROSKA_HEAD_BYTES)
    size = head.partition(MATROSKA_SEGMENT)[2][: len(UNKNOWN_SIZE)]
    return size != UNKNOWN_SIZE and int.from_bytes(size, "big") > file.size


def described(path: Path) -> OutputFile:
    """Return the finished file at `path`, which is created empty if it is missing."""
    digest = blake3()
    path.touch()
    with path.open("rb", buffering=0) as file:
        while chunk := file.read(1 << 20):
            digest.update(chunk)
        return OutputFile(path, file.tell(), digest.digest())


class _Output:
    """The file of one size. It is made with its first frame."""

    def __init__(self, path: Path, width: int, height: int, rate: Fraction, kbit_s_max: int) -> None:
        self._path, self._width, self._height, self._rate = path, width, height, rate
        self._kbit_s = min(quality_of(width, height).kbit_s_max, kbit_s_max)
        self._container: OutputContainer | None = None
        self._segment = -1
        self._held: VideoFrame | None = None  # until the next frame tells how long it lasts
        self._follows_pause = False
        self._spans: deque[tuple[int, int]] = deque()  # time and duration of the frames in the encoder

    def add(self, frame: VideoFrame, start: Fraction, end: Fraction) -> None:
        """Encode the frame if it belongs to the piece."""
        if frame.pts is None or not frame.time_base:
            return
        at = frame.pts * frame.time_base
        if self._held is not None:
            self._encode_held(at)
        if start <= at < end:
            self._held = frame

    def _encode_held(self, until: Fraction | None) -> None:
        frame, self._held = self._held, None
        assert frame is not None and frame.pts is not None and frame.time_base
        at = frame.pts * frame.time_base
        until = until or at + (frame.duration * frame.time_base or 1 / self._rate)
        if self._container is None:
            self._open()
        segment, is_pause = segment_of(at), until - at > REORDERED_S_MAX
        frame.pict_type = PictureType.P if is_pause or self._follows_pause else PictureType.NONE
        if segment != self._segment:
            frame.pict_type = PictureType.I
        self._segment, self._follows_pause = segment, is_pause
        frame.pts, frame.time_base = round(at / TIME_BASE), TIME_BASE
        self._spans.append((frame.pts, round(until / TIME_BASE) - frame.pts))
        self._write(frame)

    def _open(self) -> None:
        quality = quality_of(self._width, self._height)
        flags = FRAGMENTED + "+frag_keyframe+frag_discont"
        self._container = av.open(str(self._path), "w", format="mp4", options=PLAIN | {"movflags": flags})
        options = {
            "preset": PRESET,
            "crf": str(quality.crf),
            "maxrate": f"{self._kbit_s}k",
            "bufsize": f"{2 * self._kbit_s}k",
            "profile": quality.profile,
            "forced-idr": "1",
            "x264-params": X264,
        }
        stream = self._container.add_stream("libx264", rate=self._rate, options=options)
        assert isinstance(stream, VideoStream)
        codec = stream.codec_context
        codec.width, codec.height, codec.pix_fmt = self._width, self._height, "yuv420p"
        codec.thread_count = THREADS
        codec.time_base = stream.time_base = TIME_BASE
        codec.color_range = TV_RANGE
        codec.colorspace = codec.color_primaries = codec.color_trc = BT709
        self._stream = stream

    def _write(self, frame: VideoFrame | None) -> None:
        assert self._container is not None
        for packet in self._stream.encode(frame):
            # The encoder's own decoding times depend on the first frames, so pieces could overlap.
            shown, packet.duration = self._spans.popleft()
            packet.dts = shown - int(DECODED_EARLIER_S / TIME_BASE)
            self._container.mux(packet)

    def close(self) -> None:
        if self._held is not None:
            self._encode_held(None)
        if self._container is not None:
            self._write(None)
            self._container.close()
