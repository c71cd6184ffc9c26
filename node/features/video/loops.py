"""Encodes an animated GIF, WebP or PNG file as a silent MP4 file. Runs in worker processes.

The medium stays a photo, whose variants show the first frame. Unlike the animation itself, a video can be
paused, and is small.
"""

from collections.abc import Iterator
from fractions import Fraction
from pathlib import Path
from typing import Final

import av
from av.video.frame import VideoFrame
from blake3 import blake3
from PIL import Image

from node.images.decode import DECODER_ERRORS, decode
from node.images.encoding import on_white
from node.images.jobs import Loop, MakeLoop
from node.images.list_matching import ForbiddenPictures
from node.images.variant_specs import SCALED, ImageRefused
from node.images.variants import finish, read_original, resize, scaled_size
from node.images.web_colours import in_srgb

DURATION_MS_MAX: Final = 60_000  # players repeat videos up to this length
FRAMES_MAX: Final = 1500
PIXELS_MAX: Final = 300_000_000  # of all frames together: about half of a worker's CPU time
FRAME_MS_MIN: Final = 20  # browsers show shorter frames …
USUAL_FRAME_MS: Final = 100  # … for this long
FRAMES_CHECKED: Final = 12  # against the lists of forbidden pictures, as of videos
CHECKED_SIZE: Final = (256, 256)
MILLISECOND: Final = Fraction(1, 1000)
SMPTE_170M: Final = 6  # the matrix with which FFmpeg converts RGB
# The rate keeps the longest loop below the size of one part of a blob.
OPTIONS: Final = {"preset": "veryfast", "crf": "21", "maxrate": "1000k", "bufsize": "4000k", "bf": "0"}


def make_loop(job: MakeLoop) -> Loop:
    """Raises ImageRefused if the animation is too long or damaged."""
    (path,) = job.paths()
    try:
        duration_ms, checked = _encode(job.source, path)
    except DECODER_ERRORS as error:
        raise ImageRefused(f"This animation cannot be read: {error}") from error
    data = path.read_bytes()
    listed = ForbiddenPictures(job.lists).find(tuple, checked)
    return Loop(path, len(data), blake3(data).digest(), duration_ms, listed)


def _encode(source: Path, path: Path) -> tuple[int, list[Image.Image]]:
    """Write the file. Returns its duration, and frames from all of it."""
    at_ms, checked = 0, []
    lengths: dict[int | None, int] = {}  # of frames, by their time
    with av.open(str(path), "w", "mp4", options={"movflags": "+faststart"}) as container:
        stream = container.add_stream("libx264", options=OPTIONS)
        stream.time_base = stream.codec_context.time_base = MILLISECOND
        stream.codec_context.thread_count, stream.codec_context.colorspace = 1, SMPTE_170M

        def write(frame: VideoFrame | None) -> None:
            for packet in stream.encode(frame):
                packet.duration = lengths[packet.pts]
                container.mux(packet)

        for picture, length_ms, is_checked in _frames(source):
            if not at_ms:
                stream.codec_context.width, stream.codec_context.height = picture.size
            if is_checked:
                checked.append(picture.convert("L").resize(CHECKED_SIZE))
            frame = VideoFrame.from_image(picture)
            frame.pts, frame.time_base, lengths[at_ms] = at_ms, MILLISECOND, length_ms
            at_ms += length_ms
            if at_ms > DURATION_MS_MAX:
                raise ImageRefused(f"This animation is longer than {DURATION_MS_MAX // 1000} seconds.")
            write(frame.reformat(format="yuv420p", threads=1))
        write(None)
    return at_ms, checked


def _frames(source: Path) -> Iterator[tuple[Image.Image, int, bool]]:
    """Yield each frame in sRGB with even edges, its length, and whether it is compared with the lists."""
    original = decode(read_original(source))
    width, height = (max(2, edge & ~1) for edge in scaled_size(original.width, original.height, SCALED[-1]))
    with Image.open(source, formats=["GIF", "PNG", "WEBP"]) as animation:
        count = getattr(animation, "n_frames", 1)
        pixels = 0
        for number in range(count):
            animation.seek(number)
            pixels += animation.width * animation.height  # a frame of a GIF file may enlarge it
            if count > FRAMES_MAX or max(pixels, count * original.width * original.height) > PIXELS_MAX:
                raise ImageRefused("This animation has too many frames for its size.")
            picture = finish(resize(animation.convert("RGBA"), (width, height)), original, [])
            length_ms = int(animation.info.get("duration") or 0)
            length_ms = length_ms if length_ms >= FRAME_MS_MIN else USUAL_FRAME_MS
            yield in_srgb(on_white(picture)), length_ms, number % -(-count // FRAMES_CHECKED) == 0
