"""Makes videos that take as long to decode and encode as those of a camera: a photograph with grain, over
which the view moves."""

import os
from fractions import Fraction
from io import BytesIO
from pathlib import Path
from typing import Final

import av
from av.filter import Graph
from av.video.frame import VideoFrame
from PIL import Image

from bench.content.pictures import photograph

GRAIN: Final = 6  # of FFmpeg's noise filter
MARGIN: Final = 1.5  # the photograph is so much larger than the view
KEY_FRAMES_S: Final = 1


def film(
    path: Path,
    size: tuple[int, int] = (1920, 1080),
    seconds: float = 6,
    rate: int = 30,
    codec: str = "libx264",
    bit_s: int = 17_000_000,
    with_sound: bool = True,
) -> Path:
    """Write a video as phones do: a key frame every second, and the index at the end."""
    width, height = size
    large = round(width * MARGIN), round(height * MARGIN)
    still = Image.open(BytesIO(photograph(large)))
    graph = Graph()
    last = graph.add_buffer(width=large[0], height=large[1], format="rgb24", time_base=Fraction(1, rate))
    for name, arguments in (
        ("loop", "loop=-1:size=1"),
        ("setpts", "N"),
        ("format", "yuv420p"),
        ("crop", f"{width}:{height}:(iw-ow)*(0.5+0.5*sin(t*0.7)):(ih-oh)*(0.5+0.5*cos(t*0.5))"),
        ("noise", f"alls={GRAIN}:allf=t"),
        ("buffersink", None),
    ):
        following = graph.add(name, arguments)
        last.link_to(following)
        last = following
    graph.configure()
    frame = VideoFrame.from_image(still.convert("RGB"))
    frame.pts = 0
    graph.push(frame)
    graph.push(None)
    with av.open(str(path), "w") as out:
        options = {"preset": "ultrafast"} if codec.startswith("libx26") else {}
        stream = out.add_stream(codec, rate=rate, options=options)
        context = stream.codec_context
        context.width, context.height, context.pix_fmt = width, height, "yuv420p"
        context.bit_rate = bit_s
        context.gop_size = rate * KEY_FRAMES_S
        context.thread_count = len(os.sched_getaffinity(0))
        sound = out.add_stream("aac", rate=48_000) if with_sound else None
        for number in range(round(seconds * rate)):
            shown = last.pull()
            shown.pts, shown.time_base = number, Fraction(1, rate)
            out.mux(stream.encode(shown))
        out.mux(stream.encode(None))
        if sound is not None:
            _add_silence(out, sound, seconds)
    return path


def repeated(clip: Path, path: Path, times: int) -> Path:
    """Write the pictures of a short video several times in a row, without encoding them again."""
    with av.open(str(path), "w") as out, av.open(str(clip)) as short:
        copy = out.add_stream_from_template(short.streams.video[0])
        packets = [packet for packet in short.demux(video=0) if packet.dts is not None]
        length = max(packet.dts + packet.duration for packet in packets) - packets[0].dts
        for turn in range(times):
            for packet in packets:
                again = av.Packet(bytes(packet))
                again.dts, again.pts = packet.dts + turn * length, packet.pts + turn * length
                again.time_base, again.duration = packet.time_base, packet.duration
                again.is_keyframe = packet.is_keyframe
                again.stream = copy
                out.mux(again)
    return path


def _add_silence(out, sound, seconds: float) -> None:
    from av.audio.frame import AudioFrame

    for at in range(0, round(seconds * 48_000), 1024):
        frame = AudioFrame(format="fltp", layout="stereo", samples=1024)
        for plane in frame.planes:
            plane.update(bytes(plane.buffer_size))
        frame.sample_rate, frame.time_base, frame.pts = 48_000, Fraction(1, 48_000), at
        out.mux(sound.encode(frame))
    out.mux(sound.encode(None))
