"""A video that is many times larger than the windows of HTTP/2, also after the node has copied its pictures.

It shows noise, because padding would be removed. Its pictures are small, so that it needs no other sizes.
"""

import random
from fractions import Fraction

import av
from av.video.frame import VideoFrame
from PIL import Image

SIZE = WIDTH, HEIGHT = 320, 176
SECONDS, RATE = 30, 15
BYTES_MIN = 25_000_000
GREY_PER_S = 8  # a stripe at the top becomes lighter with each second


def large_video(path):
    rng = random.Random(0)
    with av.open(str(path), "w") as out:
        # Each frame is a key frame and is encoded at once, so that one serves for a whole second.
        options = {"preset": "ultrafast", "tune": "zerolatency", "qp": "14", "g": "1"}
        stream = out.add_stream("libx264", rate=RATE, options=options)
        context = stream.codec_context
        context.width, context.height, context.pix_fmt = *SIZE, "yuv420p"
        for second in range(SECONDS):
            picture = Image.frombytes("RGB", SIZE, rng.randbytes(3 * WIDTH * HEIGHT))
            picture.paste((second * GREY_PER_S,) * 3, (0, 0, WIDTH, 16))
            (encoded,) = stream.encode(VideoFrame.from_image(picture))
            for number in range(second * RATE, (second + 1) * RATE):
                packet = av.Packet(bytes(encoded))
                packet.stream, packet.time_base, packet.is_keyframe = stream, Fraction(1, RATE), True
                packet.pts, packet.dts, packet.duration = number, number, 1
                out.mux(packet)
    assert path.stat().st_size > BYTES_MIN
    return path
