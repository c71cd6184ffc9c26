"""Chooses the sound of an original, and mixes it to stereo. Runs in worker processes.

    track ─▶ stereo ─▶ gaps filled ─┐
    track ─▶ stereo ─▶ gaps filled ─┴▶ mixed ─▶ frames of PACKET_SAMPLES

The first filter of a track is made again when its channels or its rate change, as in joined clips.
"""

from collections.abc import Iterator, Sequence
from fractions import Fraction
from typing import Final

import av.error
from av.audio.frame import AudioFrame
from av.audio.layout import AudioLayout
from av.audio.stream import AudioStream
from av.container import InputContainer
from av.filter import Graph
from av.filter.context import FilterContext
from av.stream import Disposition

SAMPLES_PER_S: Final = 48_000
PACKET_SAMPLES: Final = 1024  # of AAC
TRACKS_MAX: Final = 8  # that are mixed: one for each channel of 7.1
# A track that is so far behind the others is silent meanwhile. They would wait for it in memory.
LAG_SAMPLES_MAX: Final = 30 * SAMPLES_PER_S
SECONDARY: Final = Disposition.comment | Disposition.visual_impaired | Disposition.dub
# FFmpeg's names of channels.
LEFT: Final = frozenset({"FL", "BL", "SL", "FLC", "DL", "WL", "SDL", "SSL", "TFL", "TBL", "TSL", "BIL"})
RIGHT: Final = frozenset({"FR", "BR", "SR", "FRC", "DR", "WR", "SDR", "SSR", "TFR", "TBR", "TSR", "BIR"})
MIDDLE: Final = frozenset({"FC", "BC", "TC", "TFC", "TBC", "LFE", "LFE2"})
SURROUND: Final = "6 channels"  # without labels; they are nearly always 5.1


def heard_tracks(container: InputContainer) -> list[AudioStream]:
    """Return the tracks that players play: the default one, and those that belong to it. Others have another
    language, a commentary, or a codec for the players of a phone."""
    usable = [
        stream for stream in container.streams.audio if stream.codec_context is not None and stream.channels
    ]
    if not usable:
        return []
    main = min(usable, key=lambda stream: (not _is_default(stream), bool(stream.disposition & SECONDARY)))
    others = [
        stream
        for stream in usable
        if stream is not main and stream.language == main.language and not stream.disposition & SECONDARY
    ]
    if main.channels == 1:  # editors and cameras write one track for each channel
        channels = {
            stream.layout.name: stream for stream in reversed([main, *others]) if stream.channels == 1
        }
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
        graph.link_nodes(mix, graph.add("asetnsamples", f"{PACKET_SAMPLES}:p=0"), self._sink).configure()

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
        self._shape: tuple[int, str, str] | None = None
        self._nodes: list[FilterContext] = []

    def push(self, frame: AudioFrame) -> None:
        shape = frame.sample_rate, frame.format.name, frame.layout.name
        if shape != self._shape:
            self.drain()
            self._shape = shape
            self._build(frame)
        self._convert(frame)

    def drain(self) -> None:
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
            format=frame.format.name,
            layout=frame.layout.name,
            time_base=frame.time_base or Fraction(1, frame.sample_rate),
        )
        self._nodes = [
            source,
            *([graph.add("pan", gains)] if (gains := _gains(frame.layout)) else []),
            graph.add("aresample", str(SAMPLES_PER_S)),
            graph.add("aformat", "sample_fmts=fltp:channel_layouts=stereo"),
            graph.add("abuffersink"),
        ]
        graph.link_nodes(*self._nodes).configure()


def _gains(layout: AudioLayout) -> str:
    """Return the argument of `pan` that makes stereo of an unusual layout; empty for those that FFmpeg has a
    name for, and mixes itself. Channels without a label take turns."""
    if layout.name.startswith("ambisonic"):  # the first channel has the sound from all directions
        return "stereo|c0=c0|c1=c0"
    if ("channels" not in layout.name and layout.name != "binaural") or layout.name == SURROUND:
        return ""
    sides: tuple[list[str], list[str]] = [], []
    for number, channel in enumerate(layout.channels):
        if channel.name in LEFT | RIGHT:
            sides[channel.name in RIGHT].append(f"c{number}")
        elif channel.name in MIDDLE or layout.nb_channels == 1:
            for side in sides:
                side.append(f"c{number}")
        else:
            sides[number % 2].append(f"c{number}")
    return "|".join(["stereo", *(f"c{at}<{'+'.join(side)}" for at, side in enumerate(sides) if side)])


def _pulled(sink: FilterContext) -> Iterator[AudioFrame]:
    while True:
        try:
            frame = sink.pull()
        except (av.error.BlockingIOError, av.error.EOFError):
            return
        assert isinstance(frame, AudioFrame)
        yield frame
