"""Copies H.264 and AAC into new files without encoding them, and encodes other sound. Runs in worker
processes.

The new files have nothing of the old ones but pictures and sound: no place, no device. Cameras also write
data into the stream itself, as SEI messages (ITU-T H.264, annex D) or in units of types that the standard
leaves to them. So only the units are kept that a player needs.
"""

from collections.abc import Iterator
from contextlib import ExitStack
from fractions import Fraction
from heapq import merge
from pathlib import Path
from typing import Any, Final

import av
import av.error
from av.audio.stream import AudioStream
from av.bitstream import BitStreamFilterContext
from av.container import InputContainer, OutputContainer
from av.packet import Packet
from av.stream import Stream

from node.features.video.encoder import described
from node.features.video.fragments import without_user_data
from node.features.video.jobs import CopyStreams, MadePlain, MakePlain, StreamFiles
from node.features.video.parts_file import PartsFile
from node.features.video.recipes import SEGMENT_S
from node.features.video.sound import SAMPLES_PER_S, Mixer, decoded
from node.features.video.streams import (
    FRAGMENTED,
    LATE_S_MAX,
    MICROSECONDS,
    PLAIN,
    Original,
    opened,
    refusing,
)
from node.images.variant_specs import ImageRefused

SEGMENT_US: Final = SEGMENT_S * MICROSECONDS
# A copied segment ends with the first key frame after this time.
SEGMENT_US_MIN: Final = SEGMENT_US - MICROSECONDS // 2
# Table 7-1 of H.264: slices, their parameters, and the ends of pictures and of the stream.
ONLY_PICTURES: Final = "filter_units=pass_types=1-5|7-11"
PLAIN_HEAD_BYTES: Final = 4 << 20  # of an ordinary file; for a minute, 100 KB would do
UNUSABLE_SOUND: Final = "This video has sound that cannot be converted; export it with AAC in stereo"
SOUND_BIT_S: Final = 128_000
# Of AAC that is copied, as its AudioSpecificConfig numbers them: 48 to 8 kHz, and mono or stereo. With 0, a
# program config element describes the channels, which not all browsers read.
COPIED_RATES: Final = range(3, 12)
COPIED_LAYOUTS: Final = (1, 2)
CHECKED_EVERY: Final = 16  # packets of copied sound; decoding all would cost more than the copy
# What decoders need before the first sample that is heard. Editors keep more of what was cut off.
PRIMING_S_MAX: Final = Fraction(1, 10)


def copy_streams(job: CopyStreams) -> StreamFiles:
    """Write the sound as one fragmented file, and the pictures as another if `copies_video`. A file is empty
    if there is nothing for it. Raises ImageRefused."""
    try:
        return _write_streams(job, may_copy_sound=True)
    except _SoundChanges:
        job.paths()[1].unlink(missing_ok=True)
        return _write_streams(job, may_copy_sound=False)


def _write_streams(job: CopyStreams, *, may_copy_sound: bool) -> StreamFiles:
    video, sound = job.paths()
    file = PartsFile(job.source, job.parts)
    try:
        with opened(file, job.mime) as original, refusing("This video cannot be read to its end"):
            writers: dict[int, StreamCopy | SoundEncoder] = {}
            if job.copies_video:
                writers[original.video.index] = StreamCopy(original, original.video, video)
            if may_copy_sound and can_copy_sound(original):
                writers[original.sounds[0].index] = _CheckedSound(original, sound)
            elif original.sounds:
                writers |= dict.fromkeys(
                    (track.index for track in original.sounds), SoundEncoder(original, sound)
                )
            _copy(original, writers)
    finally:
        file.close()
    files = StreamFiles(described(video), described(sound))
    if job.copies_video and not files.video.size:
        raise ImageRefused("This video has no picture that can be copied.")
    return files


def _copy(original: Original, writers: dict[int, StreamCopy | SoundEncoder]) -> None:
    if not writers:
        return
    with ExitStack() as stack:
        for writer in set(writers.values()):
            stack.callback(writer.close)
        for packet in original.packets(*(original.container.streams[index] for index in writers)):
            if packet.dts is not None or packet.pts is not None:
                writers[packet.stream_index].add(packet)


def can_copy_sound(original: Original) -> bool:
    """Return whether browsers can play the sound as it is. If it begins late, silence must be added before
    it."""
    if len(original.sounds) != 1:
        return False
    sound = original.sounds[0]
    codec = sound.codec_context
    late = original.time(sound.start_time, sound.time_base) if sound.start_time and sound.time_base else 0
    config = int.from_bytes((codec.extradata or b"")[:2], "big")
    return (
        codec.name == "aac"
        and codec.profile == "LC"
        and config >> 7 & 15 in COPIED_RATES
        and config >> 3 & 15 in COPIED_LAYOUTS
        and original.container.format.name.startswith(("mov", "matroska"))  # others have inexact times
        and late <= LATE_S_MAX
    )


def open_fragmented(path: Path, *, starts_at_key_frames: bool, keeps_start: bool = False) -> OutputContainer:
    """With `keeps_start`, the first fragment names the time at which it begins. Otherwise it begins at 0, and
    an edit list says what is not heard of the first packets. Browsers ignore other edits."""
    flags = FRAGMENTED + "+frag_discont" * keeps_start
    options = {"movflags": flags, "frag_duration": str(SEGMENT_US)}
    if starts_at_key_frames:
        options = {"movflags": flags + "+frag_keyframe", "min_frag_duration": str(SEGMENT_US_MIN)}
    return av.open(str(path), "w", format="mp4", options=PLAIN | options)


class StreamCopy:
    """Copies the packets of one stream. The file is made with the first one. `is_beginning`: of the
    original."""

    def __init__(self, original: Original, stream: Any, path: Path, *, is_beginning: bool = True) -> None:
        self._is_beginning = is_beginning
        self._path = path
        self._template = stream
        self._is_video = stream.type == "video"
        self._shift = round(original.begin / stream.time_base)
        self._container: OutputContainer | None = None
        self._last: int | None = None

    def add(self, packet: Packet[Any]) -> None:
        if packet.is_corrupt:  # the last one of a file that was cut off; it would stop players
            return
        packet.pts = None if packet.pts is None else packet.pts - self._shift
        packet.dts = None if packet.dts is None else packet.dts - self._shift
        stamp = packet.pts if packet.pts is not None else packet.dts or 0
        if packet.is_discard and stamp * packet.time_base < -PRIMING_S_MAX:  # the author cut it off
            return
        if self._container is None:
            if self._is_video and not packet.is_keyframe:  # players cannot show what precedes the first one
                return
            self._open(keeps_start=stamp >= 0)
            if self._is_video and self._is_beginning and stamp * packet.time_base > LATE_S_MAX:
                # Sound comes first: the first picture is shown meanwhile, because browsers wait for both.
                packet.dts = None if packet.dts is None else packet.dts - stamp
                packet.pts = 0
        try:
            self._write(self._filter.filter(packet))
        except av.error.InvalidDataError:  # damaged, or cut off
            return

    def _open(self, *, keeps_start: bool) -> None:
        self._container = open_fragmented(
            self._path, starts_at_key_frames=self._is_video, keeps_start=keeps_start
        )
        self._stream = self._container.add_stream_from_template(self._template)
        self._stream.metadata.clear()
        filters = ONLY_PICTURES if self._is_video else "null"
        self._filter = BitStreamFilterContext(filters, self._template, self._stream)
        self._container.start_encoding()  # a failure here must not pass for a damaged packet

    def _write(self, packets: list[Packet[Any]]) -> None:
        assert self._container is not None
        for packet in packets:
            if packet.dts is not None and self._last is not None and packet.dts <= self._last:
                continue  # damaged times
            self._last = packet.dts
            packet.stream = self._stream
            self._container.mux(packet)

    def close(self) -> None:
        if self._container is not None:
            self._write(self._filter.filter(None))
            self._container.close()


class _SoundChanges(Exception):
    """The sound is not throughout what its head says, so browsers would stop playing a copy."""


class _CheckedSound(StreamCopy):
    """Copies the sound. Raises _SoundChanges."""

    def __init__(self, original: Original, path: Path) -> None:
        track = original.sounds[0]
        super().__init__(original, track, path)
        self._shape = track.codec_context.sample_rate, track.codec_context.channels
        self._packets = 0

    def add(self, packet: Packet[Any]) -> None:
        if packet.has_sidedata("new_extradata"):
            raise _SoundChanges
        if not packet.is_discard and not packet.is_corrupt:
            self._packets += 1
            if self._packets % CHECKED_EVERY == 0:
                shapes = {(frame.sample_rate, frame.layout.nb_channels) for frame in decoded(packet)}
                if shapes != {self._shape}:
                    raise _SoundChanges
        super().add(packet)


class SoundEncoder:
    """Encodes the sound as AAC. Finished sound is never cut into pieces, because their joins would be
    audible. `first`: the sample with which it begins, of SAMPLES_PER_S. `kept`: the times of the packets to
    write, in samples; all if it is None."""

    def __init__(self, original: Original, path: Path, first: int = 0, kept: range | None = None) -> None:
        self._container = open_fragmented(path, starts_at_key_frames=False, keeps_start=kept is not None)
        self._kept = kept
        self.is_whole = False  # everything in `kept` is written
        encoder = self._container.add_stream("aac", rate=SAMPLES_PER_S, layout="stereo")
        assert isinstance(encoder, AudioStream)
        encoder.codec_context.bit_rate = SOUND_BIT_S
        self._encoder = encoder
        self._begin = original.begin
        self._mixer = Mixer([track.index for track in original.sounds], first)
        self._has_frames = False

    def add(self, packet: Packet[Any]) -> None:
        for frame in decoded(packet):
            if frame.pts is not None and frame.time_base:
                frame.pts -= round(self._begin / frame.time_base)
            with refusing(UNUSABLE_SOUND):
                for mixed in self._mixer.push(packet.stream_index, frame):
                    self._write(self._encoder.encode(mixed))
            self._has_frames = True

    def _write(self, packets: list[Packet[Any]]) -> None:
        for packet in packets:
            if self._kept is None or packet.pts in self._kept:
                self._container.mux(packet)
            elif packet.pts is not None and packet.pts >= self._kept.stop:
                self.is_whole = True

    def close(self) -> None:
        if self._has_frames:
            for mixed in self._mixer.finish():
                self._write(self._encoder.encode(mixed))
            self._write(self._encoder.encode(None))
        self._container.close()


# --- ordinary files ------------------------------------------------------------------------------------
def make_plain(job: MakePlain) -> MadePlain:
    """Write an ordinary MP4 file with sound, whose index is at its head, from the files of a finished size
    and its sound."""
    sources = [PartsFile(job.source / name, sizes) for name, sizes in job.files]
    path = job.paths()[0]
    try:
        inputs = [av.open(source, "r", format="mov") for source in sources]
        options = PLAIN | {"movflags": "+faststart"}
        with av.open(str(path), "w", format="mp4", options=options) as container:
            copies = [container.add_stream_from_template(opened_input.streams[0]) for opened_input in inputs]
            for copy in copies:
                copy.metadata.clear()
            timed = [_timed(opened_input, number) for number, opened_input in enumerate(inputs)]
            for _, number, packet in merge(*timed, key=lambda entry: entry[0]):
                packet.stream = copies[number]
                container.mux(packet)
        for opened_input in inputs:
            opened_input.close()
        with path.open("r+b") as file:
            head = without_user_data(file.read(PLAIN_HEAD_BYTES))
            file.seek(0)
            file.write(head)
    finally:
        for source in sources:
            source.close()
    return MadePlain(described(path))


def _timed(container: InputContainer, number: int) -> Iterator[tuple[Fraction, int, Packet[Stream]]]:
    """Yield the packets of a file with their times. FFmpeg shows files whose frames are reordered too late,
    by the distance between decoding and showing the first frame."""
    for _ in container.demux(container.streams[0]):  # that distance grows until all fragments are read
        pass
    container.seek(0)
    late: int | None = None
    for packet in container.demux(container.streams[0]):
        if packet.dts is not None and packet.pts is not None:
            late = packet.pts - packet.dts if late is None else late
            packet.pts -= late
            packet.dts -= late
            yield packet.dts * packet.time_base, number, packet
