"""Videos are compared with lists of forbidden pictures: as files, and by frames from all of their length."""

from hashlib import md5

import av
import pytest
from PIL import Image

from node.features.video.inspection import inspect
from node.features.video.jobs import InspectVideo
from node.images.hash_index import build
from node.images.list_matching import perceptual_hashes
from tests.node.features.video.worker_fixture import Workshop
from tests.node.images.sample_images import photo

SIZE = (320, 240)
SCENES = 6  # of two seconds each


def film(path):
    """Write a video whose scenes show different photos. Returns these."""
    scenes = [photo(*SIZE, seed) for seed in range(SCENES)]
    with av.open(str(path), "w") as container:
        stream = container.add_stream("libx264", rate=5, options={"g": "10", "preset": "ultrafast"})
        context = stream.codec_context
        context.width, context.height, context.pix_fmt = *SIZE, "yuv420p"
        for number in range(SCENES * 10):
            container.mux(stream.encode(av.VideoFrame.from_image(scenes[number // 10])))
        container.mux(stream.encode())
    return scenes


def inspected(workshop, tmp_path, **digests):
    path = tmp_path / "list.index"
    path.write_bytes(b"".join(build(digests)))
    found = inspect(InspectVideo(*workshop.original, lists=(path,)))
    path.unlink()
    return found.listed


@pytest.fixture
def filmed(tmp_path):
    path = tmp_path / "film.mp4"
    return film(path), path.read_bytes(), Workshop(tmp_path, path, part_bytes=20_000)


@pytest.mark.slow
def test_each_scene_of_a_video_is_compared(filmed, tmp_path):
    scenes, _, workshop = filmed
    for scene in (scenes[0], scenes[-1].transpose(Image.Transpose.FLIP_LEFT_RIGHT)):
        [listed, *_] = perceptual_hashes(scene)
        found = inspected(workshop, tmp_path, pdq=listed)
        assert found.match and found.match.hash == listed.hex() and not found.failures
    other = perceptual_hashes(photo(*SIZE, 99))[0]
    assert inspected(workshop, tmp_path, pdq=other).match is None


@pytest.mark.slow
def test_the_same_file_is_found(filmed, tmp_path):
    _, data, workshop = filmed
    found = inspected(workshop, tmp_path, md5=md5(data).digest(), pdq=perceptual_hashes(photo(*SIZE, 99))[0])
    assert found.match and found.match.kind == "md5"


def test_a_list_that_cannot_be_read_keeps_no_video_from_being_published(filmed, tmp_path):
    _, _, workshop = filmed
    (tmp_path / "damaged").write_bytes(b"HGHASH01" + bytes(100))
    lists = tmp_path / "damaged", tmp_path / "missing"
    found = inspect(InspectVideo(*workshop.original, lists=lists))
    assert found.listed.match is None and found.listed.failures == 2 and found.poster.variants
