"""Opens originals for decoding, and describes their pictures. Runs in worker processes.

The container format is always given, because FFmpeg would otherwise try all that it knows, and some of them
are lists that name other files.
"""

import errno
import re
from collections.abc import Collection, Iterator
from contextlib import contextmanager, suppress
from fractions import Fraction
from typing import Any, Final, NamedTuple

import av
import av.error
import av.logging
from av.container import InputContainer
from av.packet import Packet
from av.rational import AVRational
from av.sidedata.sidedata import Type
from av.video.frame import VideoFrame
from av.video.stream import VideoStream

from node.features.video.parts_file import PartsFile
from node.features.video.recipes import WORKER_PROCESSORS_MAX
from node.features.video.sound import damaged_tracks, has_only_unusable_sound, heard_tracks, known_tracks
from node.images.variant_specs import ImageRefused
from node.runtime.cores import cores

FORMATS: Final = {  # MIME type → FFmpeg's demuxer
    "video/mp4": "mov",
    "video/quicktime": "mov",
    "video/3gpp": "mov",
    "video/x-matroska": "matroska",
    "video/webm": "matroska",
    "video/x-msvideo": "avi",
    "video/mp2t": "mpegts",
    "video/mpeg": "mpeg",
    "video/x-ms-wmv": "asf",
    "video/x-flv": "flv",
}
# Files of these demuxers have no index. Their first frame is decoded up to so many seconds before they begin.
UNINDEXED: Final = ("mpegts", "mpeg")
UNINDEXED_EARLIER_S: Final = 10
STILL_S: Final = 1  # a picture that is shown for longer is repeated; players would take it for a gap
THREADS: Final = min(WORKER_PROCESSORS_MAX, cores())
# A track that begins later than the other one is extended, because browsers wait for both at the beginning.
LATE_S_MAX: Final = Fraction(1, 5)
MICROSECONDS: Final = 1_000_000  # FFmpeg's unit for times of a container
UNSPECIFIED: Final = 2  # colour code point of H.273
BT709, BT601 = 1, 6
HD_HEIGHT: Final = 720  # from which pictures without a declared colour matrix use BT.709
HDR: Final = frozenset({16, 18})  # transfer curves of H.273: PQ and HLG
PLAIN: Final = {"fflags": "+bitexact"}  # for new files: without the name and version of the program
# For new files with fragments. Negative offsets let each fragment name the times at which its frames are
# shown, so those of several files can share a head. The flag `cmaf` would move that into the edit list.
FRAGMENTED: Final = "+default_base_moof+negative_cts_offsets+delay_moov+skip_trailer"


@contextmanager
def refusing(reason: str) -> Iterator[None]:
    """Turn errors of the codecs into a refusal, except those that are no fault of the video."""
    try:
        yield
    except av.error.FFmpegError as error:
        if error.errno == errno.ENOMEM:
            raise MemoryError from None
        if error.errno in (errno.ENOSPC, errno.EDQUOT):
            raise OSError(error.errno, "no space for the result") from None
        raise ImageRefused(f"{reason} ({error.strerror or type(error).__name__})") from error


class Crop(NamedTuple):
    """The pixels that the container hides at each edge of a frame, before it is turned."""

    left: int = 0
    right: int = 0
    top: int = 0
    bottom: int = 0

    def size(self, frame: VideoFrame) -> tuple[int, int]:
        """Width and height of what remains."""
        return max(1, frame.width - self.left - self.right), max(1, frame.height - self.top - self.bottom)


class Original:
    """An open original with the streams that are shown. `damaged`: indexes of tracks of sound."""

    def __init__(self, container: InputContainer, damaged: Collection[int]) -> None:
        self.container = container
        self.video = _main_video(container)
        self.crop = _crop(container, self.video)
        self.video.codec_context.thread_type = "AUTO"
        self.video.codec_context.thread_count = THREADS
        self.sounds = heard_tracks(container, damaged)
        # Recordings may begin at any time; here they begin at 0.
        self.begin = Fraction(container.start_time or 0, MICROSECONDS)

    def time(self, stamp: int, time_base: AVRational) -> Fraction:
        """Seconds since the beginning."""
        return stamp * time_base - self.begin

    def seek(self, seconds: Fraction) -> None:
        """Continue at or before this time; with a key frame, if the file has an index."""
        if not seconds and self.container.format.name in UNINDEXED:
            seconds -= UNINDEXED_EARLIER_S
        time_base = self.video.time_base or Fraction(1, MICROSECONDS)
        stamp = int((seconds + self.begin) / time_base)
        try:
            self.container.seek(stamp, stream=self.video, backward=True)
        except av.error.PermissionError:  # some demuxers return -1 if the first picture comes later
            self.container.seek(stamp, stream=self.video, backward=False)

    def packets(self, *streams: Any) -> Iterator[Packet[Any]]:
        """Yield the packets of these streams, up to the end or to where the file was cut off."""
        with suppress(av.error.FFmpegError):
            yield from self.container.demux(streams)

    def duration(self, at_least: Fraction = Fraction(0)) -> Fraction:
        """Seconds. Recordings of browsers do not name their length, so all after `at_least` is read."""
        if self.container.duration:
            duration = Fraction(self.container.duration, MICROSECONDS)
            # That of Matroska counts from 0, even if the recording begins later.
            is_absolute = self.container.format.name.startswith("matroska")
            return duration - self.begin if is_absolute and 0 < self.begin < duration else duration
        last = at_least
        self.seek(at_least)
        for packet in self.packets(self.video, *self.sounds):
            if packet.pts is not None:
                last = max(last, self.time(packet.pts + (packet.duration or 0), packet.time_base))
        return last


@contextmanager
def opened(file: PartsFile, mime: str) -> Iterator[Original]:
    """Open the original `file`. Raises ImageRefused if it has no pictures."""
    container, damaged = _open(file, mime), set[int]()
    if len(known_tracks(container)) > 1:
        with container:
            damaged = damaged_tracks(container)
        file.seek(0)
        container = _open(file, mime)  # seeking would miss the sound before the first picture
    with container:
        yield Original(container, damaged)


def loses_sound(file: PartsFile, mime: str) -> bool:
    """Return whether a video with sound would be silent."""
    file.seek(0)
    with _open(file, mime) as container:
        return has_only_unusable_sound(container)


def _open(file: PartsFile, mime: str) -> InputContainer:
    with refusing("This video cannot be read. It may be incomplete; upload it again"):
        return av.open(file, "r", format=FORMATS[mime])


def _main_video(container: InputContainer) -> VideoStream:
    """Return the stream with most frames: others are covers, or the still picture of a motion photo."""
    videos = [
        stream
        for stream in container.streams.video
        if stream.codec_context is not None and not stream.disposition & stream.disposition.attached_pic
    ]
    if not videos:
        if container.streams.video:
            raise ImageRefused("This video uses a codec that is not supported; convert it to H.264 or HEVC.")
        raise ImageRefused("This file has no pictures, only sound.")
    return max(
        videos, key=lambda video: (video.frames, video.codec_context.width * video.codec_context.height)
    )


def _crop(container: InputContainer, stream: VideoStream) -> Crop:
    """Return the clean aperture of MP4 and QuickTime, or the pixel crop of Matroska. Decoders ignore both,
    and PyAV shows them only in its description of the file, which it takes from FFmpeg's log."""
    level = av.logging.get_level()
    av.logging.set_level(av.logging.INFO)
    try:
        description = container.dumps_format()
    finally:
        av.logging.set_level(level)
    own = re.search(rf"^  Stream #0:{stream.index}\b.*(?:\n    .*)*", description, re.MULTILINE)
    cropping = re.search(r"\n +Frame cropping: (\d+)/(\d+)/(\d+)/(\d+)", own[0] if own else "", re.IGNORECASE)
    return Crop(*map(int, cropping.groups())) if cropping else Crop()


def declare_colours(frame: VideoFrame) -> None:
    """Declare the colour matrix of a frame that names none."""
    if frame.colorspace == UNSPECIFIED:
        frame.colorspace = BT709 if frame.height >= HD_HEIGHT else BT601


def square_size(original: Original, frame: VideoFrame) -> tuple[int, int]:
    """Width and height of a cropped frame with square pixels, before it is turned."""
    width, height = original.crop.size(frame)
    return max(1, round(width * (original.video.sample_aspect_ratio or 1))), height


def turning(frame: VideoFrame) -> tuple[str, ...]:
    """Return the FFmpeg filters, with their argument, that turn and mirror a frame as its display matrix
    says.

    The matrix (ISO/IEC 14496-12 §6.2.2) maps a point (x, y) to (a·x + c·y, b·x + d·y), with y downwards."""
    data = frame.side_data.get(Type.DISPLAYMATRIX)
    if data is None:
        return ()
    a, b, _, c, d = memoryview(bytes(data)).cast("i")[:5]
    if abs(a) > abs(b):
        return (*(("hflip",) if a < 0 else ()), *(("vflip",) if d < 0 else ()))
    if not b or not c:
        return ()
    return (f"transpose={TRANSPOSED[b > 0, c > 0]}",)


TRANSPOSED: Final = {  # (b > 0, c > 0) → the direction for `transpose`
    (True, False): "clock",
    (False, True): "cclock",
    (True, True): "cclock_flip",
    (False, False): "clock_flip",
}


def is_sideways(turns: tuple[str, ...]) -> bool:
    """Return whether these filters exchange width and height."""
    return any(turn.startswith("transpose") for turn in turns)
