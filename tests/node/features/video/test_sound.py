"""Sound is heard at its pitch and level, whatever its channels, samples and tracks are."""

import io
from fractions import Fraction
from pathlib import Path
from tempfile import mkdtemp

import av
import numpy as np
import pytest
from av.stream import Disposition

from node.features.video.sound import Mixer
from tests.node.features.video.test_playback import post_video, upload
from tests.node.features.video.test_segments import LENGTH_S, early
from tests.node.features.video.worker_fixture import Workshop
from tests.node.node_fixture import running

HERTZ, LEVEL = 500, 0.25


def unlabelled(channels):
    return "+".join(["UNSD"] * channels)


def tone(layout, channel=-1, rate=48_000, seconds=1, level=LEVEL):
    """A frame whose other channels are silent."""
    samples = np.zeros((int(rate * seconds), av.AudioLayout(layout).nb_channels), np.float32)
    samples.T[channel] = level * np.sin(2 * np.pi * HERTZ * np.arange(len(samples)) / rate)
    frame = av.AudioFrame.from_ndarray(samples.reshape(1, -1), "flt", layout)
    frame.sample_rate, frame.time_base, frame.pts = rate, Fraction(1, rate), 0
    return frame


def recording(path, *frames, codec="pcm_f32le", options=None, pictures="libx264", change=None):
    """Write a track for each frame. `change` returns other bytes for a packet of the first, default one."""
    with av.open(str(path), "w", format="mpegts" if path.suffix == ".mts" else None) as out:
        video = out.add_stream(pictures, rate=10, width=64, height=48, gop_size=10)
        tracks = [out.add_stream(codec, frame.rate, options, layout=frame.layout) for frame in frames]
        tracks[0].disposition = Disposition.default
        packets = []
        for number in range(max(1, 10 * frames[0].samples // frames[0].rate)):
            picture = av.VideoFrame.from_ndarray(np.full((48, 64, 3), number, np.uint8))
            picture.pts = number
            packets += video.encode(picture)
        packets += video.encode(None)
        for track, frame in zip(tracks, frames, strict=True):
            for packet in (*track.encode(frame), *track.encode(None)):
                new = av.Packet(change(packet) if change and track is tracks[0] else bytes(packet))
                new.stream, new.time_base, new.duration = track, packet.time_base, packet.duration
                new.pts = new.dts = packet.pts
                new.is_keyframe = True
                packets.append(new)
        out.mux(sorted(packets, key=lambda packet: packet.dts * packet.time_base))
    return path


def levels(data, at=0.5):
    """The level of the tone in each channel of a file, at this second."""
    with av.open(io.BytesIO(data)) as container:
        frames = list(container.decode(audio=0))
    assert {(frame.rate, frame.layout.name) for frame in frames} == {(48_000, "stereo")}
    samples = np.hstack([frame.to_ndarray() for frame in frames])[:, int(at * 48_000) :][:, :4800]
    return list(np.abs(np.fft.rfft(samples))[:, HERTZ // 10] / 2400)


def sound_of(path):
    workshop = Workshop(path.parent, path)
    return workshop.copy(copies_video=False).sound.path.read_bytes()


def gains(left, right):
    return pytest.approx([left * LEVEL, right * LEVEL], abs=0.02)


def mixed(frame):
    mixer = Mixer([0], 0)
    return np.hstack([one.to_ndarray() for one in (*mixer.push(0, frame), *mixer.finish())])


@pytest.mark.parametrize("channels", [1, 2, 3, 4, 6, 8, 16, 32])
@pytest.mark.parametrize("name", ["a.mov", "a.mkv"])
def test_the_last_of_unlabelled_channels_is_heard(tmp_path, name, channels):
    expected = {1: (1, 1), 3: (1, 0), 6: (0, 0.71)}.get(channels, (0, 1))
    assert levels(sound_of(recording(tmp_path / name, tone(unlabelled(channels))))) == gains(*expected)


@pytest.mark.parametrize(
    "layout", ["6 channels", "UNK+UNK", "FL+UNSD", "FL+FL", "FR+FL", "2.1", "22.2", "downmix", "binaural"]
)
def test_no_channel_is_lost(layout):
    for channel in range(av.AudioLayout(layout).nb_channels):
        assert 0.49 < mixed(tone(layout, channel, seconds=0.1)).max() / LEVEL < 1.01


@pytest.mark.parametrize(
    ("layout", "channel", "expected"),
    [
        ("FR+FL", 0, (0, 1)),
        ("6 channels", 2, (0.71, 0.71)),
        ("ambisonic 1", 0, (1, 1)),
        ("ambisonic 3", 0, (1, 1)),
        ("ambisonic 1+stereo", 4, (1, 0)),
    ],
)
def test_channels_are_heard_on_their_side(layout, channel, expected):
    assert list(mixed(tone(layout, channel)).max(axis=1)) == gains(*expected)


def test_stereo_is_neither_changed_nor_delayed():
    frame = tone("stereo", level=0.99)
    assert np.allclose(mixed(frame), frame.to_ndarray().reshape(-1, 2).T, atol=1e-6)


def test_many_loud_channels_are_not_clipped():
    samples = mixed(tone("16 channels", slice(None), level=0.9))
    assert samples.max() <= 1 and samples.std() == pytest.approx(0.5**0.5, abs=0.03)


@pytest.mark.parametrize(
    ("name", "codec", "rate"),
    [
        ("a.avi", "pcm_u8", 11_127),
        ("a.avi", "pcm_s64le", 48_000),
        ("a.mov", "pcm_s16be", 4000),
        ("a.mov", "pcm_f64be", 47_952),
        ("a.mp4", "pcm_s24be", 96_000),
        ("a.mkv", "pcm_s32le", 192_000),
        ("a.mp4", "aac", 7350),
        ("a.mts", "aac", 22_050),
    ],
)
def test_all_samples_and_rates_are_heard(tmp_path, name, codec, rate):
    path = recording(tmp_path / name, tone("stereo", rate=rate), codec=codec, pictures="mpeg4")
    assert levels(sound_of(path)) == gains(0, 1)


def test_packets_of_one_sample_are_heard(tmp_path):
    path = recording(tmp_path / "a.avi", tone("16 channels", rate=4000))
    assert levels(sound_of(path)) == gains(0, 1)


def test_samples_that_are_no_numbers_are_silent(tmp_path):
    path = recording(
        tmp_path / "a.mov", tone("stereo"), change=lambda packet: b"\xff" * 8 + bytes(packet)[8:]
    )
    assert levels(sound_of(path)) == gains(0, 1)


@pytest.mark.parametrize("has_element", [False, True])
def test_aac_is_copied_unless_it_has_a_program_config_element(tmp_path, has_element):
    options = {"aac_pce": str(int(has_element))}
    path = recording(tmp_path / "a.mp4", tone("stereo", rate=44_100), codec="aac", options=options)
    with av.open(io.BytesIO(sound_of(path))) as container:
        assert container.streams.audio[0].codec_context.rate == (48_000 if has_element else 44_100)


def test_aac_whose_channels_change_is_encoded(tmp_path):
    with av.open(str(recording(tmp_path / "b.mp4", tone("stereo", seconds=2), codec="aac"))) as other:
        later = {packet.pts: bytes(packet) for packet in other.demux(audio=0) if (packet.pts or 0) > 48_000}
    first = tone("mono", seconds=2)
    path = recording(
        tmp_path / "a.mp4", first, codec="aac", change=lambda one: later.get(one.pts, bytes(one))
    )
    sound = sound_of(path)
    assert levels(sound) == gains(1, 1) and levels(sound, 1.5) == gains(0, 1)


@pytest.mark.slow
@pytest.mark.parametrize(("name", "tracks"), [("a.mov", 16), ("a.mp4", 4), ("a.mkv", 8), ("a.avi", 2)])
def test_the_last_microphone_of_a_camera_is_heard(tmp_path, name, tracks):
    silent = [tone("mono", level=0) for _ in range(tracks - 1)]
    assert levels(sound_of(recording(tmp_path / name, *silent, tone("mono")))) == gains(1, 1)


def garbage(packet):
    return b"\x5a" * packet.size


def garbage_after_start(packet):
    return bytes(packet) if packet.pts <= 1024 else garbage(packet)


@pytest.mark.parametrize("change", [garbage, garbage_after_start])
@pytest.mark.parametrize("name", ["a.mp4", "a.mkv", "a.mts"])
def test_a_track_that_cannot_be_decoded_gives_way(tmp_path, name, change):
    path = recording(tmp_path / name, tone("stereo", 0), tone("stereo"), codec="aac", change=change)
    assert levels(sound_of(path)) == gains(0, 1)


def test_pictures_play_if_no_sound_can_be_decoded(tmp_path):
    path = recording(tmp_path / "a.mp4", tone("stereo"), codec="aac", change=garbage)
    made = Workshop(tmp_path, path).publish()
    assert made.pictures and made.sound is None


@pytest.mark.slow
@pytest.mark.parametrize("name", ["a.mp4", "a.mkv"])
def test_lost_sound_is_noticed_before_a_video_is_published(tmp_path, name):
    def loses_sound(*frames, change):
        folder = Path(mkdtemp(dir=tmp_path))
        path = recording(folder / name, *frames, codec="aac", change=change)
        return Workshop(folder, path).inspect().loses_sound

    def damaged_start(packet):
        return garbage(packet) if packet.pts < 80_000 else bytes(packet)

    def damaged_here_and_there(packet):
        return garbage(packet) if packet.pts // 1024 % 10 == 5 else bytes(packet)

    assert loses_sound(tone("stereo"), change=garbage)
    assert loses_sound(tone("stereo", seconds=2), change=garbage_after_start)
    assert not loses_sound(tone("stereo"), change=damaged_here_and_there)
    assert not loses_sound(tone("stereo", seconds=0.02), change=None)
    assert not loses_sound(tone("stereo"), tone("stereo"), change=garbage)
    assert not loses_sound(tone("stereo", seconds=2), change=damaged_start)


@pytest.mark.slow
async def test_an_upload_whose_sound_has_no_decoder_is_refused_with_the_cause(tmp_path):
    path = recording(tmp_path / "a.mkv", tone("stereo"), codec="aac")
    path.write_bytes(path.read_bytes().replace(b"A_AAC", b"A_XYZ"))
    async with running(tmp_path / "node") as node:
        ada = await node.sign_up("ada")
        medium = await upload(ada, path)
        await node.settled()
        assert "sound that cannot be decoded" in (await ada.call("GET", f"/v1/media/{medium}"))["failure"]


@pytest.mark.slow
def test_early_segments_have_the_sound(tmp_path):
    path = recording(tmp_path / "a.mov", tone(unlabelled(2), rate=8000, seconds=LENGTH_S))
    (_, sound), _ = early(Workshop(tmp_path, path))
    assert [levels(sound, at) for at in (1, 5, 10)] == [gains(0, 1)] * 3


@pytest.mark.slow
async def test_a_node_serves_hevc_with_unlabelled_channels(tmp_path):
    path = recording(tmp_path / "a.mov", tone(unlabelled(2), rate=8000), pictures="libx265")
    async with running(tmp_path / "node") as node:
        ada = await node.sign_up("ada")
        video = (await post_video(ada, path))["media"][0]["video"]
        assert levels((await ada.ask("GET", video["mp4"])).content) == gains(0, 1)
