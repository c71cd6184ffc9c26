"""What worker processes make of videos, as phones, cameras and programs write them."""

import math
import struct
from array import array
from fractions import Fraction
from itertools import pairwise, product

import av
import pytest
from PIL import Image, ImageChops, ImageStat

from node.features.video import recipes
from node.features.video.fragments import read_index
from node.images.variant_specs import ImageRefused
from tests.node.features.video.sample_videos import video
from tests.node.features.video.worker_fixture import Workshop, frames_of, joined, presented, scanned

ONE = 1 << 16  # 1 in a display matrix
RED = (220, 20, 20)


def matrix(a, b, c, d):
    return [a * ONE, b * ONE, 0, c * ONE, d * ONE, 0, 0, 0, 1 << 30]


MATRICES = [matrix(a, 0, 0, d) for a, d in product((1, -1), repeat=2)]
MATRICES += [matrix(0, b, c, 0) for b, c in product((1, -1), repeat=2)]


def is_red(picture, right, low):
    """Whether this corner of a picture is red."""
    width, height = picture.size
    pixel = picture.convert("RGB").getpixel(
        ((width - 1) * right * 9 // 10 + 2, (height - 1) * low * 9 // 10 + 2)
    )
    return all(abs(one - other) < 60 for one, other in zip(pixel, RED, strict=True))


@pytest.mark.parametrize("turn", MATRICES, ids=str)
def test_turned_and_mirrored_videos_are_shown_upright(tmp_path, turn):
    shop = Workshop(tmp_path, video(tmp_path / "a.mp4", (160, 90), 0.4, 10, turn=turn, sound=None))
    a, b, c, d = turn[0], turn[1], turn[3], turn[4]
    size = (90, 160) if not a else (160, 90)
    corner = (a + c < 0, b + d < 0)
    inspected = shop.inspect()
    assert (inspected.facts.width, inspected.facts.height) == size
    with Image.open(inspected.poster.variants[-1].path) as poster:
        assert poster.size == size
        assert [where for where in product((0, 1), repeat=2) if is_red(poster, *where)] == [corner]
    ((_, frame), *_) = frames_of(tmp_path / "encoded.mp4", joined(*shop.encode(0, 20, size)))
    assert (frame.width, frame.height) == size and is_red(frame.to_image(), *corner)


@pytest.mark.parametrize(
    ("name", "codec", "sound"),
    [
        ("a.mov", "libx265", "aac"),
        ("a.mkv", "libx264", "libopus"),
        ("a.webm", "libvpx-vp9", "libopus"),
        ("a.avi", "mpeg4", "libmp3lame"),
        ("a.3gp", "mpeg4", None),
    ],
)
def test_all_usual_formats_are_read(tmp_path, name, codec, sound):
    shop = Workshop(tmp_path, video(tmp_path / name, (160, 90), 1, 10, codec=codec, sound=sound), 3000)
    facts = shop.inspect().facts
    assert (facts.width, facts.height, facts.has_sound) == (160, 90, sound is not None)
    assert abs(facts.duration_ms - 1000) < 120
    assert len(frames_of(tmp_path / "v.mp4", joined(*shop.encode(0, 20, (160, 90))))) == 10
    files = shop.copy(copies_video=False)
    assert bool(files.sound.size) == facts.has_sound and not files.video.size


@pytest.mark.slow
@pytest.mark.parametrize("transfer", [16, 18], ids=["PQ", "HLG"])
def test_high_dynamic_range_becomes_ordinary_colours(tmp_path, transfer):
    clip = video(
        tmp_path / "a.mov", (160, 90), 0.4, 10, codec="libx265", pixels="yuv420p10le",
        colours=(9, transfer, 9), sound=None,
    )  # fmt: skip
    shop = Workshop(tmp_path, clip)
    inspected = shop.inspect()
    assert not inspected.facts.can_copy
    ((_, frame), *_) = frames_of(tmp_path / "v.mp4", joined(*shop.encode(0, 20, (160, 90))))
    assert (frame.color_primaries, frame.color_trc, frame.colorspace, frame.format.name) == (
        1,
        1,
        1,
        "yuv420p",
    )
    with Image.open(inspected.poster.variants[-1].path) as poster:
        brightest = poster.convert("L").getextrema()[1]
    assert brightest > 240  # without a conversion, white would be grey


def psnr(one, other):
    """The difference of two frames in decibels. From about 36 on, nobody sees it; 33 is usual for pictures as
    tiny and sharp as these."""
    difference = ImageChops.difference(one.to_image(), other.to_image())
    squares = ImageStat.Stat(difference).sum2
    mean = sum(squares) / (3 * one.width * one.height)
    return 10 * math.log10(255**2 / max(mean, 1e-6))


@pytest.mark.slow
def test_pieces_join_without_a_seam(tmp_path):
    """Around the joins, the pictures are those of an encoding in one piece."""
    shop = Workshop(tmp_path, video(tmp_path / "a.mp4", (160, 90), 10, 30, key_every_s=3, sound=None))
    sizes = (64, 36), (160, 90)
    whole = shop.encode(0, 20, *sizes)
    pieces = [shop.encode(at, at + 4, *sizes) for at in (0, 4, 8, 12)]
    assert pieces[3] == [b"", b""]
    for number, size in enumerate(sizes):
        data = joined(*[piece[number] for piece in pieces if piece[number]])
        found = frames_of(tmp_path / "joined.mp4", data)
        wanted = frames_of(tmp_path / "whole.mp4", joined(whole[number]))
        assert [at for at, _ in found] == pytest.approx([number / 30 for number in range(300)], abs=0.001)
        assert [at for at, _ in found] == [at for at, _ in wanted]
        assert (found[0][1].width, found[0][1].height) == size
        for join in (120, 240):
            near = [(found[at][1], wanted[at][1]) for at in range(join - 4, join + 4)]
            assert min(psnr(one, other) for one, other in near) > 33
            steps = [psnr(one, after) for (one, _), (after, _) in pairwise(near)]
            assert steps[3] > min(steps[:3] + steps[4:]) - 1, "the picture jumps"


def tone(path, seconds, codec):
    """Write a video with a steady tone."""
    with av.open(str(path), "w") as out:
        pictures, sound = out.add_stream("mpeg4", rate=1), out.add_stream(codec, rate=RATE)
        context = pictures.codec_context
        context.width, context.height, context.pix_fmt = 64, 36, "yuv420p"
        for number in range(seconds):
            frame = av.VideoFrame.from_image(Image.new("RGB", (64, 36), (number * 9, 90, 90)))
            frame.pts = number
            out.mux(pictures.encode(frame))
        out.mux(pictures.encode(None))
        length = sound.codec_context.frame_size or 1024
        for start in range(0, seconds * RATE, length):
            wave = (WAVE * (length // PERIOD + 2))[start % PERIOD :][:length]
            frame = av.AudioFrame(format="fltp", layout="stereo", samples=length)
            for plane in frame.planes:
                plane.update(wave.tobytes())
            frame.sample_rate, frame.time_base, frame.pts = RATE, Fraction(1, RATE), start
            out.mux(sound.encode(frame))
        out.mux(sound.encode(None))
    return path


RATE = 48_000
LOUD = 0.5
PERIOD = 100  # samples: 480 Hz
TURN = 2 * math.pi / PERIOD  # radians between two samples
WAVE = array("f", (LOUD * math.sin(TURN * at) for at in range(PERIOD)))


@pytest.mark.parametrize(
    ("name", "codec"),
    [("copied.mp4", "aac"), pytest.param("encoded.mkv", "libopus", marks=pytest.mark.slow)],
)
def test_sound_has_no_audible_join(tmp_path, name, codec):
    """The sound of a video with two pieces is one wave: a jump would bend it sharply."""
    shop = Workshop(tmp_path, tone(tmp_path / name, 22, codec))
    data = joined(shop.copy(copies_video=False).sound.path.read_bytes())
    assert len(read_index(data).fragments) == 6
    (tmp_path / "sound.mp4").write_bytes(data)
    wave = array("f")
    with av.open(str(tmp_path / "sound.mp4")) as container:
        for frame in container.decode(audio=0):
            wave.frombytes(bytes(frame.planes[0])[: 4 * frame.samples])
    assert len(wave) == pytest.approx(22 * RATE, abs=3000)
    sharpest = LOUD * TURN**2  # the second difference of this tone
    for second in (4, 8, 12, 16, 20):
        near = wave[second * RATE - 3000 : second * RATE + 3000]
        bends = (abs(a - 2 * b + c) for a, b, c in zip(near, near[1:], near[2:], strict=False))
        assert max(near) > 0.9 * LOUD and max(bends) < 3 * sharpest, second


def test_sixty_frames_per_second_become_thirty_across_pieces(tmp_path):
    shop = Workshop(tmp_path, video(tmp_path / "a.mp4", (64, 36), 6, 60, sound=None))
    pieces = [*shop.encode(0, 4, (64, 36)), *shop.encode(4, 8, (64, 36))]
    found = [at for at, _ in frames_of(tmp_path / "joined.mp4", joined(*pieces))]
    assert found == pytest.approx([number / 30 for number in range(180)], abs=0.001)


def test_a_variable_frame_rate_keeps_its_times(tmp_path):
    times = [0, 40, 80, 500, 540, 1700, 1740, 2900]
    shop = Workshop(tmp_path, video(tmp_path / "a.mp4", (64, 36), times=times, sound=None))
    found = frames_of(tmp_path / "v.mp4", joined(*shop.encode(0, 20, (64, 36))))
    repeated = [1000, 2000]
    assert [round(at * 1000) for at, _ in found] == sorted(times + repeated)


def test_slow_motion_is_encoded_and_has_a_poster(tmp_path):
    shop = Workshop(tmp_path, video(tmp_path / "a.mov", (64, 36), 1, 240))
    assert not shop.inspect().facts.can_copy
    assert len(frames_of(tmp_path / "v.mp4", joined(*shop.encode(0, 20, (64, 36))))) == 30


def test_pictures_that_need_earlier_ones_are_not_copied(tmp_path):
    open_groups = {"x264-params": "open-gop=1:bframes=3:keyint=15:scenecut=0", "preset": "veryfast"}
    clip = video(tmp_path / "a.mkv", (64, 36), 4, 15, options=open_groups, sound=None)
    assert not Workshop(tmp_path, clip).inspect().facts.can_copy


@pytest.mark.parametrize("late", ["sound", "video"])
def test_a_track_that_begins_late_is_in_time(tmp_path, late):
    """Browsers wait for both tracks, and ignore empty edits. The second picture shows the time of the first
    one, which is shown from the beginning."""
    clip = video(tmp_path / "a.mp4", (64, 36), 3, 10)
    with av.open(str(clip)) as whole, av.open(str(tmp_path / "b.mp4"), "w") as out:
        copies = [out.add_stream_from_template(stream) for stream in whole.streams]
        for packet in whole.demux():
            if packet.dts is not None:
                packet.stream = copies[packet.stream.index]
                if (packet.stream.type == "audio") == (late == "sound"):
                    delay = round(Fraction(7, 10) / packet.time_base)
                    packet.pts, packet.dts = packet.pts + delay, packet.dts + delay
                out.mux(packet)
    files = Workshop(tmp_path, tmp_path / "b.mp4").copy()
    shown, heard = (presented(file.path.read_bytes()) for file in (files.video, files.sound))
    assert min(shown) == 0 and -0.05 < heard[0] <= 0.05
    assert max(shown) == pytest.approx(2.9 + 0.7 * (late == "video"), abs=0.01)
    assert max(heard) == pytest.approx(3.0 + 0.7 * (late == "sound"), abs=0.05)


def test_a_recording_that_begins_between_key_frames_is_copied(tmp_path):
    clip = video(tmp_path / "a.mkv", (64, 36), 3, 10)
    with av.open(str(clip)) as whole, av.open(str(tmp_path / "b.mkv"), "w") as out:
        copies = [out.add_stream_from_template(stream) for stream in whole.streams]
        for packet in whole.demux():
            is_late = packet.stream.type == "audio" or (packet.pts or 0) > 400
            if packet.dts is not None and is_late:
                packet.stream = copies[packet.stream.index]
                out.mux(packet)
    shown = presented(Workshop(tmp_path, tmp_path / "b.mkv").copy().video.path.read_bytes())
    assert min(shown) == 0 and len(shown) == 20


def test_sound_that_was_cut_off_is_not_copied(tmp_path):
    """Editors keep it in the file, before the time at which the video begins."""
    clip = video(tmp_path / "a.mp4", (64, 36), 3, 10)
    with av.open(str(clip)) as whole, av.open(str(tmp_path / "b.mp4"), "w") as out:
        copies = [out.add_stream_from_template(stream) for stream in whole.streams]
        for packet in whole.demux():
            if packet.dts is not None:
                cut = round(1 / packet.time_base)
                packet.pts, packet.dts = packet.pts - cut, packet.dts - cut
                packet.stream = copies[packet.stream.index]
                out.mux(packet)
    files = Workshop(tmp_path, tmp_path / "b.mp4").copy(copies_video=False)
    heard = presented(files.sound.path.read_bytes())
    assert -0.11 < min(heard) <= 0 and max(heard) == pytest.approx(2, abs=0.05)


def test_interlaced_pictures_and_oblong_pixels(tmp_path):
    clip = video(
        tmp_path / "a.mkv", (180, 144), 0.4, 10, aspect=Fraction(16, 11), sound=None,
        options={"x264-params": "interlaced=1"},
    )  # fmt: skip
    shop = Workshop(tmp_path, clip)
    facts = shop.inspect().facts
    assert (facts.width, facts.height, facts.can_copy) == (262, 144, False)
    found = frames_of(tmp_path / "v.mp4", joined(*shop.encode(0, 20, (262, 144))))
    assert len(found) == 4 and not any(frame.interlaced_frame for _, frame in found)


def test_copied_streams_have_no_private_data(tmp_path):
    metadata = {
        "location": "+47.3769+008.5417/",
        "com.apple.quicktime.make": "Cameramaker",
        "comment": "mine",
    }
    clip = video(tmp_path / "a.mov", (160, 90), 9, 15, metadata=metadata,
                 container_options={"movflags": "use_metadata_tags"})  # fmt: skip
    private = (b"+47.37", b"Cameramaker", b"x264 - core")
    assert all(word in clip.read_bytes() for word in private)
    shop = Workshop(tmp_path, clip)
    assert shop.inspect().facts.can_copy
    files = shop.copy()
    for file in (files.video, files.sound):
        data = file.path.read_bytes()
        assert not any(word in data for word in (*private, b"mine"))
        spans = [(one.start / scanned(data).timescale, one.duration) for one in scanned(data).fragments]
        assert [round(start) for start, _ in spans] == [0, 4, 8]
    finished = joined(files.video.path.read_bytes())
    assert b"Lavf" not in finished and b"appl" not in finished  # a program, and a vendor of devices
    copied = frames_of(tmp_path / "v.mp4", finished)
    original = frames_of(clip)
    assert [at for at, _ in copied] == pytest.approx([at for at, _ in original], abs=0.001)


def test_copied_pictures_have_no_private_units(tmp_path):
    clip = video(tmp_path / "a.mp4", (64, 36), 2, 10, sound=None)
    kinds = (0, 6, 12, 24, 31)  # of H.264: left to applications, or for their data
    secret = b"".join(struct.pack(">IB", 7, kind) + b"Geheim" for kind in kinds)
    with av.open(str(clip)) as plain, av.open(str(tmp_path / "b.mp4"), "w") as out:
        copy = out.add_stream_from_template(plain.streams.video[0])
        for packet in plain.demux(video=0):
            if packet.dts is not None:
                private = av.Packet(secret + bytes(packet))
                private.pts, private.dts, private.time_base = packet.pts, packet.dts, packet.time_base
                private.is_keyframe, private.duration, private.stream = (
                    packet.is_keyframe,
                    packet.duration,
                    copy,
                )
                out.mux(private)
    assert (tmp_path / "b.mp4").read_bytes().count(b"Geheim") == 20 * len(kinds)
    data = Workshop(tmp_path, tmp_path / "b.mp4").copy().video.path.read_bytes()
    assert b"Geheim" not in data
    pictures, wanted = frames_of(tmp_path / "v.mp4", joined(data)), frames_of(clip)
    assert [one.to_image() for _, one in pictures] == [one.to_image() for _, one in wanted]


@pytest.mark.slow
def test_a_video_that_was_cut_off_is_shown_up_to_the_cut(tmp_path):
    clip = video(tmp_path / "a.mp4", (160, 90), 8, 15, container_options={"movflags": "faststart"})
    clip.write_bytes(clip.read_bytes()[: clip.stat().st_size * 6 // 10])
    shop = Workshop(tmp_path, clip)
    assert shop.inspect().facts.duration_ms == 8000
    copied = shop.copy()
    for data in (*shop.encode(0, 20, (160, 90)), copied.video.path.read_bytes()):
        assert 20 < len(frames_of(tmp_path / "v.mp4", joined(data))) < 100
    with av.open(str(copied.sound.path)) as container:
        assert len(list(container.decode(audio=0))) > 50, "players stop at a damaged packet"


def write(path, data):
    path.write_bytes(data)
    return path


def test_files_that_cannot_be_shown_are_refused(tmp_path):
    clip = video(tmp_path / "a.mp4", (160, 90), 1, 15)
    with av.open(str(clip)) as whole, av.open(str(tmp_path / "sound.mp4"), "w") as out:
        copy = out.add_stream_from_template(whole.streams.audio[0])
        for packet in whole.demux(audio=0):
            if packet.dts is not None:
                packet.stream = copy
                out.mux(packet)
    bad = {
        "cut off before its index": clip.read_bytes()[:-500],
        "a list of other files": b"ffconcat version 1.0\nfile a.mp4\n",
        "nothing": b"\0" * 5000,
        "only sound": (tmp_path / "sound.mp4").read_bytes(),
    }
    for number, (name, data) in enumerate(bad.items()):
        folder = tmp_path / str(number)
        folder.mkdir()
        with pytest.raises(ImageRefused):
            Workshop(folder, write(folder / "a.mp4", data)).inspect()
            pytest.fail(name)


# --- recipes -------------------------------------------------------------------------------------------
def kinds(make=recipes.steps, **facts):
    defaults = {"width": 1920, "height": 1080, "duration_ms": 10_000, "has_sound": True, "can_copy": False}
    found = make(recipes.VideoFacts(**(defaults | {"kbit_s": 17_000} | facts)))
    return [(step.kind, [min(size) for size in step.sizes], step.pieces) for step in found]


def test_the_steps_of_videos():
    first, preview, plain = ("first", [360], 4), ("preview", [], 1), ("plain", [], 1)
    sound, copy = ("streams", [], 1), ("streams", [1080], 1)
    assert kinds() == [sound, first, preview, ("sizes", [720], 1), plain, ("idle", [1080], 1)]
    assert kinds(can_copy=True) == [copy, preview, ("sizes", [360], 1), ("sizes", [720], 1)]
    assert kinds(can_copy=True, kbit_s=1000) == [copy, preview]
    long = [preview, ("sizes", [360, 720], 90), ("idle", [1080], 90)]
    assert kinds(duration_ms=1_800_000, has_sound=False) == long
    assert kinds(width=240, height=320, has_sound=False) == [("first", [240], 4), preview, plain]


def test_one_size_is_close_to_the_original():
    def sizes(height, **facts):
        found = kinds(width=2 * height, height=height, has_sound=False, **facts)
        return [(kind, edges[0]) for kind, edges, _ in found if edges]

    for height in (480, 540, 720, 800):
        assert sizes(height) == [("first", 360), ("sizes", min(height, 720))]
    assert sizes(400) == [("first", 360)]
    assert sizes(1076) == [("first", 360), ("sizes", 720), ("idle", 1076)]
    assert sizes(2160) == [("first", 360), ("sizes", 720), ("idle", 1080)]
    copied = [("streams", 2160), ("sizes", 360), ("sizes", 720), ("idle", 1080)]
    assert sizes(2160, can_copy=True, kbit_s=45_000) == copied
    assert sizes(2160, can_copy=True, kbit_s=8000) == copied[:3]


def test_the_steps_for_old_videos():
    facts = {"duration_ms": 30_000, "has_sound": False}
    again = [
        ("idle", [360], 2),
        ("preview", [], 1),
        ("idle", [720], 2),
        ("plain", [], 1),
        ("idle", [1080], 2),
    ]
    assert kinds(recipes.steps_again, **facts) == again


@pytest.mark.parametrize("duration_ms", [1, 1999, 2400, 2500, 4000, 20_000, 60_000])
def test_short_pieces_begin_with_the_segments_of_all_sizes(duration_ms):
    facts = recipes.VideoFacts(640, 360, duration_ms, False, False, 900)
    step = recipes.steps(facts)[0]
    spans = [recipes.span_ms(step, piece) for piece in range(step.pieces)]
    starts = [start for start, _ in spans]
    assert starts == [0, 2000, *range(4000, 60_000, 4000)][: len(starts)]
    assert [end for _, end in spans[:-1]] == starts[1:] and spans[-1][1] > duration_ms
    assert duration_ms - starts[-1] >= recipes.REST_MS_MIN or len(starts) == 1
    assert [recipes.segment_of(Fraction(start, 1000)) for start in starts] == list(range(len(starts)))
