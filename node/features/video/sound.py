"""Chooses the sound of an original, and mixes it to stereo. Runs in worker processes.

    track ─▶ stereo ─▶ gaps filled ─┐
    track ─▶ stereo ─▶ gaps filled ─┴▶ mixed ─▶ peaks limited ─▶ frames of PACKET_SAMPLES

FFmpeg's filters get only stereo, because they refuse many layouts and leave out channels of others. Channels
are added at their own level, since recorders leave most of theirs silent. A track's channels and rate may
change, as in joined clips.
"""

from collections import Counter
from collections.abc import Collection, Iterator, Sequence
from contextlib import suppress
from fractions import Fraction
from typing import Any, Final, cast

import av.error
import numpy as np
from av.audio.frame import AudioFrame
from av.audio.layout import AudioLayout
from av.audio.stream import AudioStream
from av.container import InputContainer
from av.filter import Graph
from av.filter.context import FilterContext
from av.packet import Packet
from av.stream import Disposition
from numpy.typing import NDArray

SAMPLES_PER_S: Final = 48_000
PACKET_SAMPLES: Final = 1024  # of AAC
TRACKS_MAX: Final = 16  # that are mixed; studio recorders write so many
CONVERTED_SAMPLES_MIN: Final = 128  # at once; an AVI file with many channels has a packet for each sample
# A track is damaged if a smaller share of its packets can be decoded. A recording may begin with many damaged
# ones, and only its beginning is read.
DECODED_SHARE_MIN: Final = 0.1
# Decoded packets after which a track is no longer tried: about a second whenever a file is opened, and ten
# seconds once, for an upload.
CHOICE_PACKETS: Final = 50
UPLOAD_PACKETS: Final = 500
TRIED_BYTES_MAX: Final = 32 << 20  # at the beginning of a file, in which these packets are looked for
# A track that is so far behind the others is silent meanwhile. They would wait for it in memory.
LAG_SAMPLES_MAX: Final = 30 * SAMPLES_PER_S
SECONDARY: Final = Disposition.comment | Disposition.visual_impaired | Disposition.dub
# FFmpeg's names of channels.
LEFT: Final = frozenset({"FL", "BL", "SL", "FLC", "DL", "WL", "SDL", "SSL", "TFL", "TBL", "TSL", "BIL"})
RIGHT: Final = frozenset({"FR", "BR", "SR", "FRC", "DR", "WR", "SDR", "SSR", "TFR", "TBR", "TSR", "BIR"})
MIDDLE: Final = frozenset({"FC", "BC", "TC", "TFC", "TBC"})
BASS: Final = frozenset({"LFE", "LFE2"})  # it is heard, because programs also give this label by guessing
FRONT: Final = frozenset({"FL", "FR", "DL", "DR", "BIL", "BIR"})
SURROUND: Final = ("FL", "FR", "FC", "LFE", "BL", "BR")  # six channels without labels are nearly always these
HALF_POWER: Final = 0.5**0.5
STEREO: Final = AudioLayout("stereo")
# FFmpeg's formats of samples → NumPy's type, the value of silence, and that of the full level above it.
SAMPLE_TYPES: Final = {
    "u8": ("u1", 128, 2.0**7),
    "s16": ("i2", 0, 2.0**15),
    "s32": ("i4", 0, 2.0**31),
    "s64": ("i8", 0, 2.0**63),
    "flt": ("f4", 0, 1.0),
    "dbl": ("f8", 0, 1.0),
}
LEVEL_MAX: Final = 1000.0  # times the full level; floats above it are damaged, and would stop the encoder


def known_tracks(container: InputContainer) -> list[AudioStream]:
    """Return the tracks for whose codec there is a decoder."""
    return [stream for stream in container.streams.audio if stream.codec_context is not None]


def decoded(packet: Packet[Any]) -> list[AudioFrame]:
    """Return the frames of a packet of sound; none if it is damaged."""
    try:
        return cast(list[AudioFrame], packet.decode())
    except av.error.MemoryError:
        raise
    except av.error.FFmpegError:  # decoders have many codes for damage
        return []


def damaged_tracks(container: InputContainer) -> set[int]:
    """Read the beginning of a file. Returns the indexes of the tracks of which hardly anything can be decoded
    there."""
    return {index for index, is_usable in _try_tracks(container, CHOICE_PACKETS).items() if not is_usable}


def has_only_unusable_sound(container: InputContainer) -> bool:
    """Read the beginning of a file. Returns whether it has sound, and hardly any of it can be decoded."""
    if not known_tracks(container):
        return bool(container.streams.audio)
    usable = _try_tracks(container, UPLOAD_PACKETS)
    return bool(usable) and not any(usable.values())


def _try_tracks(container: InputContainer, enough_packets: int) -> dict[int, bool]:
    """Return whether each track that has packets at the beginning of a file is usable, by its index."""
    undecided = {track.index for track in known_tracks(container)}
    tried, intact, read_bytes = Counter[int](), Counter[int](), 0
    with suppress(av.error.FFmpegError):  # the file was cut off
        for packet in container.demux():
            index = packet.stream_index
            if index in undecided and not packet.is_discard:
                has_sound = bool(decoded(packet))
                if has_sound or packet.size:  # an empty packet ends each track
                    tried[index] += 1
                    intact[index] += has_sound
                if intact[index] >= max(enough_packets, DECODED_SHARE_MIN * tried[index]):
                    undecided.remove(index)
            read_bytes += packet.size
            if not undecided or read_bytes > TRIED_BYTES_MAX:
                break
    return {index: intact[index] >= DECODED_SHARE_MIN * count for index, count in tried.items()}


def heard_tracks(container: InputContainer, damaged: Collection[int]) -> list[AudioStream]:
    """Return the tracks that players play: the default one, and those that belong to it. Others have another
    language, a commentary, or a codec for the players of a phone."""
    known = known_tracks(container)
    usable = [stream for stream in known if stream.codec_context.channels and stream.index not in damaged]
    if not usable:
        return known[:1]  # its sound may begin later
    main = min(usable, key=lambda stream: (not _is_default(stream), bool(stream.disposition & SECONDARY)))
    others = [
        stream
        for stream in usable
        if stream is not main and stream.language == main.language and not stream.disposition & SECONDARY
    ]
    if main.codec_context.channels == 1:  # editors and cameras write one track for each channel
        mono = [stream for stream in (main, *others) if stream.codec_context.channels == 1]
        microphones = [stream for stream in mono if stream.codec_context.name.startswith("pcm_")]
        if len(microphones) > 1 and main is microphones[0] is usable[0]:  # nobody chose a later one
            switched_on = [stream for stream in others if stream not in microphones and _is_default(stream)]
            return [*microphones, *switched_on][:TRACKS_MAX]
        channels = {stream.codec_context.layout.name: stream for stream in reversed(mono)}
        if len(channels) > 1:
            return list(channels.values())[:TRACKS_MAX]
    if container.format.name.startswith("mov"):  # all tracks that are switched on are heard
        return [main, *filter(_is_default, others)][:TRACKS_MAX]
    return [main]


def _is_default(stream: AudioStream) -> bool:
    return bool(stream.disposition & Disposition.default)


class Mixer:
    """Mixes the tracks with these indexes. `first`: the sample with which the result begins."""

    def __init__(self, indexes: Sequence[int], first: int) -> None:
        self._graph = graph = Graph()
        mix = graph.add("amix", f"inputs={len(indexes)}:normalize=0")
        self._tracks: dict[int, _Track] = {}
        for number, index in enumerate(indexes):
            source = graph.add_abuffer(
                sample_rate=SAMPLES_PER_S,
                format="fltp",
                layout="stereo",
                time_base=Fraction(1, SAMPLES_PER_S),
            )
            filled = graph.add("aresample", f"async=1:first_pts={first}")
            source.link_to(filled)
            filled.link_to(mix, 0, number)
            self._tracks[index] = _Track(source, first)
        self._sink = graph.add("abuffersink")
        graph.link_nodes(
            mix,
            graph.add("alimiter", "level=0:latency=1"),
            graph.add("aformat", "sample_fmts=fltp"),
            graph.add("asetnsamples", f"{PACKET_SAMPLES}:p=0"),
            self._sink,
        ).configure()

    def push(self, index: int, frame: AudioFrame) -> Iterator[AudioFrame]:
        """Add a frame of a track. Yields finished frames."""
        self._tracks[index].push(frame)
        for track in self._tracks.values():
            track.keep_up(self._tracks[index].end - LAG_SAMPLES_MAX)
        return _pulled(self._sink)

    def finish(self) -> Iterator[AudioFrame]:
        """End all tracks. Yields the last frames."""
        for track in self._tracks.values():
            track.drain()
            track.target.push(None)
        return _pulled(self._sink)


class _Track:
    """Converts one track to stereo with SAMPLES_PER_S, for `target`."""

    def __init__(self, target: FilterContext, first: int) -> None:
        self.target = target
        self.end = first  # the sample that follows those which `target` has
        self._shape: tuple[int, str, AudioLayout] | None = None
        self._nodes: list[FilterContext] = []
        self._held: list[AudioFrame] = []

    def push(self, frame: AudioFrame) -> None:
        shape = frame.sample_rate, frame.format.name, frame.layout
        if shape != self._shape:
            self.drain()
            self._shape = shape
            self._gains = _gains(frame.layout)
            self._build(frame)
        self._held.append(frame)
        if len(self._held) * max(1, frame.samples) >= CONVERTED_SAMPLES_MIN:
            self._convert_held()

    def drain(self) -> None:
        if self._held:
            self._convert_held()
        if self._nodes:
            self._convert(None)

    def keep_up(self, sample: int) -> None:
        """Be silent until this sample, unless the track is further already."""
        if self.end < sample:
            silence = AudioFrame(format="fltp", layout="stereo", samples=SAMPLES_PER_S)
            for plane in silence.planes:
                plane.update(bytes(plane.buffer_size))
            silence.sample_rate, silence.pts = SAMPLES_PER_S, sample
            self._pass_on(silence)

    def _convert_held(self) -> None:
        frames, self._held = self._held, []
        self._convert(_stereo(frames, self._gains))

    def _convert(self, frame: AudioFrame | None) -> None:
        self._nodes[0].push(frame)
        for converted in _pulled(self._nodes[-1]):
            self._pass_on(converted)

    def _pass_on(self, frame: AudioFrame) -> None:
        self.end = (self.end if frame.pts is None else frame.pts) + frame.samples
        self.target.push(frame)

    def _build(self, frame: AudioFrame) -> None:
        self._graph = graph = Graph()
        source = graph.add_abuffer(
            sample_rate=frame.sample_rate,
            format="fltp",
            layout="stereo",
            time_base=frame.time_base or Fraction(1, frame.sample_rate),
        )
        self._nodes = [
            source,
            graph.add("aresample", str(SAMPLES_PER_S)),
            graph.add("aformat", "sample_fmts=fltp:channel_layouts=stereo"),
            graph.add("abuffersink"),
        ]
        graph.link_nodes(*self._nodes).configure()


def _gains(layout: AudioLayout) -> NDArray[np.float32]:
    """Return how loud each channel is on the left and on the right, in the shape (2, channels)."""
    names = tuple(channel.name for channel in layout.channels)
    if len(names) == len(SURROUND) and set(names) <= {"NONE", "UNK", "UNSD"}:
        names = SURROUND
    return np.array([_sides(name, number, len(names)) for number, name in enumerate(names)], np.float32).T


def _sides(name: str, number: int, channels: int) -> tuple[float, float]:
    if name in LEFT | RIGHT:
        gain = 1 if name in FRONT else HALF_POWER
        return (gain, 0) if name in LEFT else (0, gain)
    if name in BASS:
        return 0.5, 0.5
    if channels == 1 or name == "AMBI0":  # the first ambisonic channel has the sound from all directions
        return 1, 1
    if name.startswith("AMBI"):
        return 0, 0
    if name in MIDDLE:
        return HALF_POWER, HALF_POWER
    return (0, 1) if number % 2 else (1, 0)  # channels without a label take turns


def _samples(frame: AudioFrame, kind: str) -> NDArray[Any]:
    """Return the samples in the shape (channels, samples)."""
    if frame.format.is_planar:
        return np.array([np.frombuffer(memoryview(plane), kind, frame.samples) for plane in frame.planes])
    return np.ndarray((frame.samples, frame.layout.nb_channels), kind, memoryview(frame.planes[0])).T


def _stereo(frames: Sequence[AudioFrame], gains: NDArray[np.float32]) -> AudioFrame:
    first = frames[0]
    kind, silence, full = SAMPLE_TYPES[first.format.packed.name]
    stored = np.concatenate([_samples(frame, kind) for frame in frames], axis=1)
    if stored.dtype.kind == "f":
        stored = np.where(np.abs(stored) <= LEVEL_MAX, stored, 0)
    samples = (stored.astype(np.float32, order="C") - silence) / full
    stereo = AudioFrame(format="fltp", layout=STEREO, samples=samples.shape[1])
    for plane, side in zip(stereo.planes, np.einsum("sc,cn->sn", gains, samples), strict=True):
        plane.update(side.tobytes())
    stereo.sample_rate, stereo.pts = first.sample_rate, first.pts
    return stereo


def _pulled(sink: FilterContext) -> Iterator[AudioFrame]:
    while True:
        try:
            frame = sink.pull()
        except (av.error.BlockingIOError, av.error.EOFError):
            return
        assert isinstance(frame, AudioFrame)
        yield frame
