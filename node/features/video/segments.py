"""Copies single segments of an original. Runs in worker processes.

So a new video can be played while all of it is still being copied (`early_copies.py`). The boundaries are
key frames of the original, which its index names: nothing needs to be copied to know them. Segments can be
made in any order, on any node, and again.
"""

from fractions import Fraction
from itertools import pairwise
from pathlib import Path
from typing import Any, Final

from av.audio.stream import AudioStream
from av.packet import Packet

from node.features.video.encoder import described
from node.features.video.fragments import InvalidFragments, scan, with_index
from node.features.video.inspection import is_repackaged
from node.features.video.jobs import CopySegment, PlanSegments, StreamFiles
from node.features.video.parts_file import PartsFile
from node.features.video.repackager import (
    SEGMENT_US_MIN,
    SOUND_BIT_S,
    SoundEncoder,
    StreamCopy,
    can_copy_sound,
)
from node.features.video.sound import PACKET_SAMPLES, SAMPLES_PER_S
from node.features.video.streams import MICROSECONDS, Original, opened, refusing
from node.images.variant_specs import ImageRefused
from storage import presence

# Sound that is encoded begins so many packets earlier, which are not written: then the segments join almost
# without an error. The finished sound is encoded in one go.
EARLIER_PACKETS: Final = 4
MARGIN_S: Final = Fraction(1, 2)  # between sound and pictures of the same time, in files without a full index
BEGINNING_US: Final = MICROSECONDS // 2  # enough to know how both streams are described
WITH_DECODING_TIMES: Final = "mov"  # the demuxer whose index has them; others have those of showing


def plan_segments(job: PlanSegments) -> StreamFiles:
    """Raises ImageRefused if the pictures cannot be copied."""
    file = PartsFile(job.source, job.parts)
    video, sound = job.paths()
    try:
        with opened(file, job.mime) as original, refusing("This video cannot be read"):
            original.seek(Fraction(0))  # Matroska reads its index now
            starts, sizes = _segments(original, job.duration_ms)
            _copy(original, 0, BEGINNING_US, video, sound)
            durations = [end - start for start, end in pairwise(starts)]
            _keep_head(video, starts[0], sizes, durations)
            bit_s = SOUND_BIT_S
            if can_copy_sound(original):
                bit_s = original.sounds[0].codec_context.bit_rate or SOUND_BIT_S
            heard = [max(1, bit_s * duration // (8 * MICROSECONDS)) for duration in durations]
            _keep_head(sound, starts[0], heard, durations)
    finally:
        file.close()
    return StreamFiles(described(video), described(sound))


def copy_segment(job: CopySegment) -> StreamFiles:
    """Raises ImageRefused."""
    file = PartsFile(job.source, job.parts)
    video, sound = job.paths()
    try:
        with opened(file, job.mime) as original, refusing("This video cannot be read"):
            _copy(original, job.start_us, job.end_us, video, sound)
    finally:
        file.close()
    return StreamFiles(described(video), described(sound))


def _segments(original: Original, duration_ms: int) -> tuple[list[int], list[int]]:
    """Return the microseconds at which each segment begins, and at which the last one ends; and their
    sizes."""
    stream = original.video
    assert stream.time_base
    if not is_repackaged(original) or any(entry.is_discard for entry in stream.index_entries):
        raise ImageRefused("The pictures of this video are not copied.")
    starts: list[int] = []
    sizes: list[int] = []
    for entry in stream.index_entries:
        if entry.is_keyframe:
            at = round(original.time(entry.timestamp, stream.time_base) * MICROSECONDS)
            if not starts or at >= starts[-1] + SEGMENT_US_MIN:
                starts.append(max(0, at))  # the first frame may be decoded before 0
                sizes.append(0)
        if sizes:
            sizes[-1] += entry.size
    if not starts:
        raise ImageRefused("This video has no index.")
    starts.append(max(duration_ms * 1000, starts[-1] + 1))
    if not all(sizes):  # the index has only positions
        bit_s = stream.codec_context.bit_rate or original.container.bit_rate or 0
        sizes = [max(1, bit_s * (end - start) // (8 * MICROSECONDS)) for start, end in pairwise(starts)]
    return starts, sizes


def _keep_head(path: Path, start: int, sizes: list[int], durations: list[int]) -> None:
    """Replace the samples of a file, if it has any, by the index of all segments."""
    if not presence.exists(path):
        return
    data = path.read_bytes()
    try:
        head = scan(lambda offset, size: data[offset : offset + size], len(data)).head
    except InvalidFragments as error:
        raise ImageRefused(f"This video cannot be copied ({error}).") from None
    path.write_bytes(with_index(head, MICROSECONDS, start, sizes, durations))


# --- one segment ---------------------------------------------------------------------------------------
def _copy(original: Original, start_us: int, end_us: int | None, video: Path, sound: Path) -> None:
    writers: dict[int, _Pictures | _Copied | _Encoded] = {
        original.video.index: _Pictures(original, start_us, end_us, video)
    }
    margin = Fraction(0) if original.container.format.name.startswith(WITH_DECODING_TIMES) else MARGIN_S
    if can_copy_sound(original):
        writers[original.sounds[0].index] = _Copied(original, original.sounds[0], start_us, end_us, sound)
    elif original.sounds:
        encoded = _Encoded(original, start_us, end_us, sound)
        writers |= dict.fromkeys((track.index for track in original.sounds), encoded)
        margin = MARGIN_S
    original.seek(max(Fraction(0), Fraction(start_us, MICROSECONDS) - margin))
    for packet in original.packets(*(original.container.streams[index] for index in writers)):
        if packet.dts is not None or packet.pts is not None:
            writers[packet.stream_index].add(packet)
        if all(writer.is_whole for writer in writers.values()):
            break
    for writer in set(writers.values()):
        writer.close()


def _us(original: Original, packet: Packet[Any], stamp: int | None) -> int:
    return round(original.time(stamp or 0, packet.time_base) * MICROSECONDS)


class _Pictures:
    """The pictures from the key frame at `start_us` until before that at `end_us`. 0: from the first one."""

    def __init__(self, original: Original, start_us: int, end_us: int | None, path: Path) -> None:
        self._original = original
        self._start_us, self._end_us = start_us, end_us
        self._is_decoding_time = original.container.format.name.startswith(WITH_DECODING_TIMES)
        self._copy = StreamCopy(original, original.video, path, is_beginning=not start_us)
        self._has_begun = self.is_whole = False

    def add(self, packet: Packet[Any]) -> None:
        if packet.is_keyframe:
            stamp = packet.dts if self._is_decoding_time or packet.pts is None else packet.pts
            at = _us(self._original, packet, stamp)
            self.is_whole |= self._has_begun and self._end_us is not None and at >= self._end_us
            self._has_begun |= at >= self._start_us or not self._start_us
        if self._has_begun and not self.is_whole:
            self._copy.add(packet)

    def close(self) -> None:
        self._copy.close()


class _Copied:
    """The packets of the sound that begin in this time."""

    def __init__(
        self, original: Original, stream: AudioStream, start_us: int, end_us: int | None, path: Path
    ) -> None:
        self._original = original
        self._start_us, self._end_us = start_us, end_us
        self._copy = StreamCopy(original, stream, path)
        self.is_whole = False

    def add(self, packet: Packet[Any]) -> None:
        at = _us(self._original, packet, packet.pts if packet.pts is not None else packet.dts)
        if self._end_us is not None and at >= self._end_us:
            self.is_whole = True
        elif at >= self._start_us:
            self._copy.add(packet)

    def close(self) -> None:
        self._copy.close()


class _Encoded:
    """The same for sound that must be encoded. All segments have packets at the same multiples of
    PACKET_SAMPLES."""

    def __init__(self, original: Original, start_us: int, end_us: int | None, path: Path) -> None:
        start = _packet_at(start_us)
        end = _packet_at(end_us) if end_us is not None else 1 << 62
        first = max(0, start - EARLIER_PACKETS * PACKET_SAMPLES)
        self._encoder = SoundEncoder(original, path, first, range(start, end))

    @property
    def is_whole(self) -> bool:
        return self._encoder.is_whole

    def add(self, packet: Packet[Any]) -> None:
        if not self.is_whole:
            self._encoder.add(packet)

    def close(self) -> None:
        self._encoder.close()


def _packet_at(us: int) -> int:
    """Return the sample with which the next packet begins."""
    packet_us = PACKET_SAMPLES * MICROSECONDS
    return -(-us * SAMPLES_PER_S // packet_us) * PACKET_SAMPLES
