"""Videos of dash cameras, camcorders, editors and screen recorders are published as players show them."""

import cmath
import io
import math
import struct
from array import array
from fractions import Fraction
from functools import cache
from itertools import pairwise

import av
import pytest
from av.stream import Disposition
from PIL import Image

from node.features.video.fragments import read_index
from node.features.video.jobs import PlanSegments
from node.features.video.segments import plan_segments
from node.images import probe
from node.images.variant_specs import ImageRefused
from tests.node.features.video.sample_videos import video
from tests.node.features.video.test_workers import matrix
from tests.node.features.video.worker_fixture import MIME, Workshop, frames_of, presented

SIZE = (64, 48)
GREEN, MAGENTA = (40, 170, 60), (255, 0, 255)
SECOND = range(0, 1000, 100)
BITS = range(6)


def numbered(number):
    """A picture with a white stripe for each one among the bits of its number."""
    picture = Image.new("RGB", SIZE)
    for bit in BITS:
        picture.paste((255 * (number >> bit & 1),) * 3, (0, 8 * bit, SIZE[0], 8 * bit + 8))
    return picture


def number_of(frame):
    picture = frame.to_image()
    return sum(1 << bit for bit in BITS if picture.getpixel((8, 8 * bit + 4))[1] > 128)


def clip(path, times=SECOND, draw=numbered, codec="libx264", end_ms=0, tracks=(), colours=None, rate=10):
    """Write pictures at these milliseconds, the last one until `end_ms`. `tracks`: of sound, as (codec,
    layout, hertz of each channel, seconds, disposition)."""
    with av.open(str(path), "w", format="mpegts" if path.suffix == ".mts" else None) as out:
        options = {"preset": "veryfast", "qp": "10", "x264-params": "scenecut=0:b-adapt=0"}
        stream = out.add_stream(codec, rate=rate, options=options if codec == "libx264" else {})
        context = stream.codec_context
        context.width, context.height = draw(0).size
        context.gop_size = 25
        context.max_b_frames = 2 if codec in ("libx264", "mpeg4", "mpeg2video") else 0
        unit = Fraction(1, rate if path.suffix in (".avi", ".mpg", ".mts") else 1000)
        context.time_base = unit
        if colours:
            context.color_primaries, context.color_trc, context.colorspace = *colours, 6
        sounds = [out.add_stream(track[0], rate=48_000, layout=track[1]) for track in tracks]
        for sound, track in zip(sounds, tracks, strict=True):
            sound.disposition = track[4]
        packets = []
        for number, at in enumerate(times):
            frame = av.VideoFrame.from_image(draw(number)).reformat(format="yuv420p")
            frame.pts, frame.time_base = round(Fraction(at, 1000) / unit), unit
            packets += stream.encode(frame)
        packets += stream.encode(None)
        for packet in packets:
            is_last = end_ms and packet.pts == times[-1]
            packet.duration = end_ms - times[-1] if is_last else round(Fraction(1, rate) / unit)
        for sound, (_, layout, hertz, seconds, _) in zip(sounds, tracks, strict=True):
            packets += [*sound.encode(tones(layout, hertz, seconds)), *sound.encode(None)]
        out.mux(sorted(packets, key=lambda packet: packet.dts * packet.time_base))
    return path


@cache
def period(hertz):
    """A hundredth of a second, which has whole waves of multiples of 100 Hz."""
    return array(
        "h", (round(4000 * math.sin(math.tau * one * at / 48_000)) for at in range(480) for one in hertz)
    )


def tones(layout, hertz, seconds, start=0):
    frame = av.AudioFrame(format="s16", layout=layout, samples=48_000 * seconds, align=1)
    frame.planes[0].update((period(hertz) * 100 * seconds).tobytes())
    frame.sample_rate, frame.time_base, frame.pts = 48_000, Fraction(1, 48_000), 48_000 * start
    return frame


def heard(made, at=0.5):
    """The tones of the left and of the right channel at this second."""
    with av.open(io.BytesIO(made.sound)) as container:
        frame = next(frame for frame in container.decode(audio=0) if frame.time >= at)
    waves = [array("f", bytes(plane))[:960] for plane in frame.planes]

    def loudness(wave, hertz):
        return (
            abs(sum(one * cmath.exp(1j * math.tau * hertz * n / 48_000) for n, one in enumerate(wave))) / 480
        )

    return [{hertz for hertz in range(400, 1000, 100) if loudness(wave, hertz) > 0.01} for wave in waves]


def published(path):
    return Workshop(path.parent, path).publish()


def is_near(one, other):
    return math.dist(one, other) < 16


# --- containers ----------------------------------------------------------------------------------------
@pytest.mark.parametrize(
    ("name", "codec", "sound"),
    [
        ("a.avi", "libx264", "libmp3lame"),
        pytest.param("a.avi", "mpeg4", "pcm_s16le", marks=pytest.mark.slow),
        pytest.param("a.mts", "libx264", "aac", marks=pytest.mark.slow),
        ("a.mts", "mpeg2video", "ac3"),
        ("a.mpg", "mpeg2video", "mp2"),
        ("a.wmv", "wmv2", "mp2"),
        pytest.param("a.flv", "libx264", "aac", marks=pytest.mark.slow),
        pytest.param("a.flv", "flv", "aac", marks=pytest.mark.slow),
    ],
)
def test_each_picture_is_shown_once_and_in_order(tmp_path, name, codec, sound):
    tracks = [(sound, "stereo", (400, 500), 5, 0)]
    path = clip(tmp_path / name, range(0, 5000, 100), codec=codec, tracks=tracks)
    assert probe.sniff_video(path.read_bytes()).mime == MIME[name[2:]]
    made = published(path)
    assert [number_of(frame) for _, frame in frames_of(made.plain)] == list(range(50))
    assert read_index(made.pictures).seconds == pytest.approx(5, abs=0.25)
    assert heard(made, 4.5) == [{400}, {500}]


@pytest.mark.parametrize("name", ["a.mts", "a.mpg"])
def test_joined_recordings_are_refused_and_not_shortened(tmp_path, name):
    path = video(tmp_path / name.replace("mts", "ts"), SIZE, 3, 25, codec="mpeg2video", sound=None)
    (tmp_path / name).write_bytes(2 * path.read_bytes())
    with pytest.raises(ImageRefused, match="several recordings"):
        Workshop(tmp_path, tmp_path / name).inspect()


@pytest.mark.parametrize("name", ["a.mp4", "a.mkv", "a.avi"])
def test_metadata_need_not_be_utf_8(tmp_path, name):
    path = video(tmp_path / name, SIZE, 1, codec="mpeg4", sound=None, metadata={"title": "Gr__e"})
    assert b"Gr__e" in path.read_bytes()
    path.write_bytes(path.read_bytes().replace(b"Gr__e", "Grüße".encode("cp1252")))
    assert len(frames_of(published(path).plain)) == 15


def test_a_copy_without_pictures_is_a_failure(tmp_path):
    with pytest.raises(ImageRefused):
        Workshop(tmp_path, clip(tmp_path / "a.avi")).copy()


@pytest.mark.parametrize(("head", "name"), [(b"OggS\0\2", "Ogg"), (b"\x06\x0e+4\2\5\1\1", "MXF")])
def test_other_videos_are_named_with_what_to_do(head, name):
    assert probe.sniff_video(head) is None
    assert name in probe.name_of(head) and "convert it to MP4" in probe.name_of(head)


# --- crops, turns and shapes ---------------------------------------------------------------------------
def framed(_):
    """Green from (8, 4) to (40, 44)."""
    picture = Image.new("RGB", SIZE, MAGENTA)
    picture.paste(GREEN, (8, 4, 40, 44))
    return picture


def with_aperture(path):
    """Add a `clap` box to the description of the pictures, at the end of a file of FFmpeg."""
    data = bytearray(path.read_bytes())
    box = struct.pack(">I4s8i", 40, b"clap", 28, 1, 36, 1, -8, 1, 0, 1)
    for kind in (b"moov", b"trak", b"mdia", b"minf", b"stbl", b"stsd", b"avc1"):
        at = data.rindex(kind) - 4
        (size,) = struct.unpack_from(">I", data, at)
        struct.pack_into(">I", data, at, size + len(box))
    path.write_bytes(data[: at + size] + box + data[at + size :])
    return path


@pytest.mark.parametrize(("name", "is_turned"), [("b.mov", False), ("b.mp4", True), ("b.mkv", False)])
def test_what_the_container_crops_is_not_published(tmp_path, name, is_turned):
    source = with_aperture(clip(tmp_path / "a.mov", draw=framed))
    with av.open(str(source)) as whole, av.open(str(tmp_path / name), "w") as out:
        copy = out.add_stream_from_template(whole.streams[0])
        if is_turned:
            copy.set_display_matrix(matrix(0, 1, -1, 0))
        for packet in whole.demux():
            if packet.dts is not None:
                packet.stream = copy
                out.mux(packet)
    shop = Workshop(tmp_path, tmp_path / name)
    made = shop.publish()
    for picture in (made.poster, frames_of(made.plain)[0][1].to_image()):
        assert picture.size == ((36, 28) if is_turned else (28, 36))
        assert all(is_near(colour, GREEN) for _, colour in picture.getcolors())
    with pytest.raises(ImageRefused):  # anybody may ask for the segments of a new video
        plan_segments(PlanSegments(*shop.original, 1000))


def test_turned_h264_is_published_without_a_matrix(tmp_path):
    made = published(video(tmp_path / "a.mp4", SIZE, 0.4, 10, turn=matrix(0, 1, -1, 0), sound=None))
    frame = frames_of(made.plain)[0][1]
    assert (frame.width, frame.height, frame.rotation) == (48, 64, 0)


@pytest.mark.parametrize(("name", "codec"), [("a.webm", "libvpx"), ("a.mkv", "libx264")])
def test_pictures_of_another_shape_get_bars(tmp_path, name, codec):
    with av.open(str(tmp_path / name), "w") as out:
        stream = out.add_stream(codec, rate=10)
        stream.codec_context.width, stream.codec_context.height = SIZE
        for part, size in enumerate((SIZE, (24, 48))):
            encoder = av.CodecContext.create(codec, "w")
            encoder.width, encoder.height, encoder.pix_fmt, encoder.time_base = (
                *size,
                "yuv420p",
                Fraction(1, 10),
            )
            frame = av.VideoFrame.from_image(Image.new("RGB", size, GREEN))
            frame.pts = 5 * part
            for packet in (*encoder.encode(frame), *encoder.encode(None)):
                packet.stream = stream
                out.mux(packet)
    first, last = (frame.to_image() for _, frame in frames_of(published(tmp_path / name).plain))
    assert first.size == last.size and is_near(first.getpixel((4, 24)), GREEN)
    assert is_near(last.getpixel((32, 24)), GREEN) and is_near(last.getpixel((4, 24)), (0, 0, 0))


# --- colours -------------------------------------------------------------------------------------------
@pytest.mark.parametrize(
    ("colours", "stored"), [((12, 13), (84, 167, 75)), ((9, 14), (109, 164, 77))], ids=["P3", "BT.2020"]
)
@pytest.mark.parametrize("codec", ["libx264", "mpeg4"])
def test_wide_colours_are_converted_or_declared(tmp_path, colours, stored, codec):
    picture = Image.new("RGB", SIZE, stored)
    made = published(clip(tmp_path / "a.mkv", draw=lambda _: picture, codec=codec, colours=colours))
    frame = frames_of(made.plain)[0][1]
    assert is_near(made.poster.getpixel((8, 8)), GREEN)
    assert frame.color_primaries == (colours[0] if made.facts.can_copy else 1)
    assert is_near(frame.to_image().getpixel((8, 8)), stored if made.facts.can_copy else GREEN)


# --- times ---------------------------------------------------------------------------------------------
@pytest.mark.slow
@pytest.mark.parametrize(
    ("name", "codec", "times", "end_ms", "sound_s"),
    [
        ("a.webm", "libvpx", SECOND, 9000, 0),
        ("a.mkv", "libx264", SECOND, 6500, 0),
        ("a.mp4", "libx264", [0], 100, 5),
        ("a.mp4", "libx264", [0, *range(2000, 3000, 100)], 3000, 0),
        ("a.mp4", "libx264", [*SECOND, 7300, 7400, 7500, 7600], 7700, 0),
        ("a.webm", "libvpx", [0, 200, *range(250, 2300, 50)], 2300, 0),
        ("a.webm", "libvpx", [0, 1990, 2000, 2700, 2710, 2720, 3999, 4100, 61_000], 62_000, 0),
    ],
)
def test_each_picture_lasts_until_the_next_one(tmp_path, name, codec, times, end_ms, sound_s):
    tracks = [("aac", "mono", (400,), sound_s, 0)] if sound_s else []
    made = published(clip(tmp_path / name, times, codec=codec, end_ms=end_ms, tracks=tracks))
    seconds = sound_s or end_ms / 1000
    assert read_index(made.pictures).seconds == pytest.approx(seconds, abs=0.03)
    shown = sorted(presented(made.pictures))
    assert shown[0] == 0 and max(after - at for at, after in pairwise([*shown, seconds])) <= 1.25
    for at, (in_plain, frame) in zip(shown, frames_of(made.plain), strict=True):
        assert in_plain == pytest.approx(at, abs=0.002)
        assert number_of(frame) == sum(one <= round(at * 1000) for one in times) - 1


@pytest.mark.slow
@pytest.mark.parametrize("name", ["a.webm", "a.mkv"])
def test_the_last_picture_of_a_file_that_was_cut_off_does_not_stay(tmp_path, name):
    path = video(tmp_path / name, SIZE, 8, 10, codec="libvpx", sound=None)
    path.write_bytes(path.read_bytes()[: path.stat().st_size // 2])
    assert read_index(published(path).pictures).seconds < 6


# --- sound ---------------------------------------------------------------------------------------------
ON, OFF = Disposition.default, 0


@pytest.mark.slow
@pytest.mark.parametrize(
    ("name", "tracks", "expected"),
    [
        ("a.mp4", [("stereo", (400, 400), OFF), ("stereo", (500, 600), ON)], [{500}, {600}]),
        ("a.mkv", [("stereo", (400, 400), OFF), ("stereo", (500, 600), ON)], [{500}, {600}]),
        ("a.mkv", [("stereo", (400, 500), ON), ("stereo", (600, 600), ON)], [{400}, {500}]),
        ("a.mov", [("FR", (400,), ON), ("FL", (500,), ON)], [{500}, {400}]),
        ("a.mov", [("FL", (400,), ON), ("FR", (500,), OFF), ("FC", (600,), OFF)], [{400, 600}, {500, 600}]),
        ("a.mov", [("stereo", (400, 500), ON), ("mono", (600,), ON)], [{400, 600}, {500, 600}]),
        ("a.mkv", [("4 channels", (400, 500, 600, 700), ON)], [{400, 600}, {500, 700}]),
        ("a.mov", [("UNSD+UNSD+UNSD", (400, 500, 600), ON)], [{400, 600}, {500}]),
    ],
)
def test_the_tracks_that_players_play_are_heard(tmp_path, name, tracks, expected):
    codec = "aac" if name == "a.mp4" else "pcm_s16le"
    path = clip(tmp_path / name, tracks=[(codec, layout, hertz, 1, flags) for layout, hertz, flags in tracks])
    assert heard(published(path)) == expected


@pytest.mark.slow
def test_sound_goes_on_when_its_channels_and_its_rate_change(tmp_path):
    parts = []
    for start, (layout, hertz, rate) in enumerate(
        [("stereo", (400, 500), 44_100), ("5.1", (600, 600, 600, 0, 600, 600), 48_000)]
    ):
        encoder = av.CodecContext.create("ac3", "w")
        encoder.sample_rate, encoder.layout, encoder.format = rate, layout, "fltp"
        parts += [*encoder.encode(tones(layout, hertz, 1, start)), *encoder.encode(None)]
    with av.open(str(clip(tmp_path / "a.mkv"))) as whole, av.open(str(tmp_path / "b.mkv"), "w") as out:
        copy, sound = out.add_stream_from_template(whole.streams[0]), out.add_stream("ac3", rate=44_100)
        for packet in whole.demux():
            if packet.size:
                packet.stream = copy
                out.mux(packet)
        for packet in parts[:28] + parts[29:]:
            packet.stream = sound
            out.mux(packet)
    made = published(tmp_path / "b.mkv")
    assert heard(made) == [{400}, {500}] and heard(made, 1.5) == [{600}, {600}]
