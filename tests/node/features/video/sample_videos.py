"""Makes short videos like those of phones and cameras, with PyAV."""

from fractions import Fraction
from functools import lru_cache

import av
from av.audio.frame import AudioFrame
from av.video.frame import VideoFrame
from PIL import Image, ImageDraw


@lru_cache(4)
def gradient(size):
    return Image.linear_gradient("L").resize(size).convert("RGB")


def picture(size, number):
    """A picture whose upper left corner is red, with a mark that moves with the frames."""
    width, height = size
    image = gradient(size).copy()
    draw = ImageDraw.Draw(image)
    draw.rectangle((0, 0, width // 4, height // 4), fill=(220, 20, 20))
    at = number * 7 % (width - 12)
    draw.rectangle((at, height // 2, at + 12, height // 2 + 12), fill=(20, 220, 40))
    return image


def video(
    path,
    size=(320, 180),
    seconds=2.0,
    rate=15,
    codec="libx264",
    sound="aac",
    times=None,
    pixels="yuv420p",
    colours=None,
    options=None,
    key_every_s=1,
    turn=None,
    metadata=None,
    aspect=None,
    rate_of_sound=48000,
    container_options=None,
):
    """Write a video. `times`: of each frame in milliseconds, instead of a constant rate. `turn`: display
    matrix. `colours`: colour primaries, transfer curve and matrix (H.273)."""
    with av.open(str(path), "w", options=container_options or {}) as out:
        out.metadata.update(metadata or {})
        speed = {"preset": "ultrafast"} if codec.startswith("libx26") else {}
        stream = out.add_stream(codec, rate=rate, options=speed | {"bf": "2"} | (options or {}))
        context = stream.codec_context
        context.width, context.height, context.pix_fmt = *size, pixels
        context.gop_size = int(rate * key_every_s)
        context.time_base = Fraction(1, 1000) if times else Fraction(1, rate)
        if aspect:
            context.sample_aspect_ratio = aspect
        if colours:
            context.color_primaries, context.color_trc, context.colorspace = colours
        if turn:
            stream.set_display_matrix(turn)
        heard = out.add_stream(sound, rate=rate_of_sound) if sound else None
        times = times or [round(1000 * number / rate) for number in range(int(seconds * rate))]
        for number, at in enumerate(times):
            frame = VideoFrame.from_image(picture(size, number)).reformat(format=pixels)
            frame.time_base = context.time_base
            frame.pts = round(Fraction(at, 1000) / frame.time_base)
            if colours:
                frame.color_primaries, frame.color_trc, frame.colorspace = colours
            out.mux(stream.encode(frame))
        out.mux(stream.encode(None))
        if heard:
            length = heard.codec_context.frame_size or 1024
            planar = heard.codec_context.format.name
            for number in range(int((times[-1] / 1000 + 1 / rate) * rate_of_sound / length)):
                frame = AudioFrame(format=planar, layout="stereo", samples=length)
                for plane in frame.planes:
                    plane.update(bytes(plane.buffer_size))
                frame.sample_rate, frame.time_base = rate_of_sound, Fraction(1, rate_of_sound)
                frame.pts = number * length
                out.mux(heard.encode(frame))
            out.mux(heard.encode(None))
    return path
