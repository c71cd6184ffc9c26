"""Scales the pictures of a video to one or several sizes: cropped, upright, with square pixels and in the
colours of ordinary screens. Runs in worker processes.

Each size is made from the next larger one. Colours are converted at the largest size, high dynamic range by
the same tables as photographs (`node/images/colour.py`). Frames of another shape than the video get bars.
"""

from collections.abc import Iterator, Sequence
from fractions import Fraction
from pathlib import Path
from typing import Any, Final

import av.error
from av.filter import Graph
from av.filter.context import FilterContext
from av.video.frame import VideoFrame

from node.features.video.recipes import FRAMES_PER_S_MAX
from node.features.video.streams import (
    BT709,
    HDR,
    Original,
    declare_colours,
    is_sideways,
    square_size,
    turning,
)
from node.images.colour import PRIMARIES, TABLE_EDGE, from_code_points, sdr_table

HDR_NITS: Final = 1000.0  # the brightness for which phones and films are graded
TABLE_NAME: Final = "sdr.cube"
RATE_TOLERANCE: Final = 1  # frames per second: phones do not keep the rate exactly
SHAPE_TOLERANCE: Final = 2  # pixels by which a frame is stretched, because sizes are rounded
SCALING: Final = "flags=bicubic:out_color_matrix=bt709:out_range=tv"
SRGB: Final = 13  # transfer curve of H.273
# The only other curve that is converted. DVDs declare gammas of 2.2 and 2.8, but are made for usual screens.
LINEAR: Final = 8


class Pictures:
    """The filters for one video. `sizes`: upright, the largest first. `pixels`: FFmpeg's name of the format.
    `folder` is for a temporary file. `limits_rate`: return at most FRAMES_PER_S_MAX; not for single
    frames."""

    def __init__(
        self,
        original: Original,
        sizes: Sequence[tuple[int, int]],
        pixels: str,
        folder: Path,
        *,
        limits_rate: bool = True,
    ) -> None:
        self._limits_rate = limits_rate
        self._original = original
        self._sizes = sizes
        self._pixels = pixels
        self._folder = folder
        self._shape: tuple[Any, ...] | None = None  # of the frames for which the graph was made
        self._source: FilterContext | None = None
        self._sinks: list[FilterContext] = []

    def push(self, frame: VideoFrame) -> Iterator[tuple[int, VideoFrame]]:
        """Filter a frame. Yields finished ones with the number of their size."""
        declare_colours(frame)
        colours = frame.colorspace, frame.color_range, frame.color_primaries, frame.color_trc
        shape = frame.width, frame.height, frame.rotation, frame.format.name, colours
        if shape != self._shape:  # some recordings change their size
            yield from self.finish()
            self._shape = shape
            self._build(frame)
        assert self._source is not None
        self._source.push(frame)
        yield from self._pull()

    def finish(self) -> Iterator[tuple[int, VideoFrame]]:
        """End the video. Yields the last frames."""
        if self._source is not None:
            self._source.push(None)
            yield from self._pull()
            self._source = None

    def _pull(self) -> Iterator[tuple[int, VideoFrame]]:
        for number, sink in enumerate(self._sinks):
            while True:
                try:
                    frame = sink.pull()
                except (av.error.BlockingIOError, av.error.EOFError):
                    break
                assert isinstance(frame, VideoFrame)
                yield number, frame

    def _build(self, frame: VideoFrame) -> None:
        stream, crop, graph = self._original.video, self._original.crop, Graph()
        aspect = stream.sample_aspect_ratio or Fraction(1)
        source = last = graph.add(
            "buffer",
            f"video_size={frame.width}x{frame.height}:pix_fmt={frame.format.name}:time_base={stream.time_base}:"
            f"pixel_aspect={aspect.numerator}/{aspect.denominator}:colorspace={int(frame.colorspace)}:"
            f"range={int(frame.color_range)}",
        )

        def add(name: str, arguments: str = "", **options: str) -> None:
            nonlocal last
            following = graph.add(name, arguments or None, **options)
            last.link_to(following)
            last = following

        if frame.interlaced_frame:
            add("bwdif", "mode=send_frame:deint=interlaced")
        if self._limits_rate and (stream.average_rate or 0) > FRAMES_PER_S_MAX + RATE_TOLERANCE:
            add("fps", str(FRAMES_PER_S_MAX))
        if any(crop):
            add("crop", "{}:{}:{}:{}:exact=1".format(*crop.size(frame), crop.left, crop.top))
        turns = turning(frame)
        self._sinks = []
        for number, (width, height) in enumerate(self._sizes):
            if number:
                add("scale", f"{width}:{height}:{SCALING}")
            else:
                size = (height, width) if is_sideways(turns) else (width, height)
                for name, arguments in self._first_size(frame, size):
                    add(name, arguments)
                for turn in turns:  # after scaling, which is cheaper
                    add(*turn.split("=", 1))
                if int(frame.color_trc) in HDR:
                    add("format", "gbrp10le")
                    add("lut3d", file=str(self._table(frame)))
                    add("setparams", "color_primaries=bt709:color_trc=bt709")
                    add("scale", SCALING)
            add("format", self._pixels)
            add("setsar", "1")
            if number < len(self._sizes) - 1:
                add("split", "2")
                sink = graph.add("buffersink")
                last.link_to(sink, 1)
            else:
                sink = graph.add("buffersink")
                last.link_to(sink)
            self._sinks.append(sink)
        graph.configure()
        self._source = source

    def _first_size(self, frame: VideoFrame, size: tuple[int, int]) -> Iterator[tuple[str, str]]:
        """Yield the filters, with their arguments, that give a frame this size and the primaries of sRGB."""
        own = square_size(self._original, frame)
        factor = min(size[0] / own[0], size[1] / own[1])
        has_bars = max(size[0] - own[0] * factor, size[1] - own[1] * factor) > SHAPE_TOLERANCE * max(
            1, own[0] / own[1], own[1] / own[0]
        )
        width, height = (_even(own[0] * factor), _even(own[1] * factor)) if has_bars else size
        primaries = int(frame.color_primaries) if int(frame.color_primaries) in PRIMARIES else BT709
        curve = LINEAR if int(frame.color_trc) == LINEAR else SRGB
        if int(frame.color_trc) not in HDR and (primaries, curve) != (BT709, SRGB):
            yield "scale", f"{_even(width)}:{_even(height)}:{SCALING}"  # `colorspace` takes no odd sizes
            yield "format", "yuv444p10le"
            yield "colorspace", f"all=bt709:trc={SRGB}:iprimaries={primaries}:itrc={curve}:ispace=bt709"
        yield "scale", f"{width}:{height}:{SCALING}"
        if has_bars:
            yield "pad", f"{_even(size[0] + 1)}:{_even(size[1] + 1)}:-1:-1"
            yield "crop", f"{size[0]}:{size[1]}:exact=1"

    def _table(self, frame: VideoFrame) -> Path:
        colours = from_code_points(int(frame.color_primaries), int(frame.color_trc))
        assert colours is not None
        table = sdr_table(colours, HDR_NITS)
        lines = [f"LUT_3D_SIZE {TABLE_EDGE}"]
        lines += ["{:.6f} {:.6f} {:.6f}".format(*table[at : at + 3]) for at in range(0, len(table), 3)]
        path = self._folder / TABLE_NAME
        path.write_text("\n".join(lines) + "\n")
        return path


def _even(pixels: float) -> int:
    return max(2, int(pixels) // 2 * 2)
