"""What a video can do wrong, and what happens then."""

from types import SimpleNamespace

import pytest
import trio

from node.blobs.receiver import TooLarge
from node.features.media import job_runner
from node.features.video import recipes, runner, tasks
from node.features.video.brake import AWAITED, Brake
from node.features.video.commands import FAILURE
from node.features.video.control_video import CONTROL_SIZE, FRAMES, good_video
from node.features.video.schedule import WHOLE_STEP, Task
from node.images.variant_specs import ImageRefused
from node.images.worker_pool import WorkerDied, WorkerHindered, open_pool
from node.social.media import VIDEO_SECONDS_MAX
from node.social.records import VideoStep
from storage.part_list import PART_BYTES, PARTS_MAX
from tests.node.features.video.sample_videos import video
from tests.node.features.video.test_playback import complete, post_video, upload
from tests.node.features.video.worker_fixture import Workshop, frames_of
from tests.node.node_fixture import running

STEP = VideoStep("sizes", ((640, 360),), 3, 6)
HOURS_6 = VIDEO_SECONDS_MAX // recipes.PIECE_S


@pytest.mark.parametrize("pieces", [1, 500, HOURS_6])
def test_every_size_fits_into_a_blob(pieces):
    kbit_s = min(recipes.SIZES[1080].kbit_s_max, recipes.kbit_s_max(pieces))
    # Each piece may begin with a full buffer of two seconds.
    assert pieces * (recipes.PIECE_S + 2) * kbit_s * 125 <= PARTS_MAX * PART_BYTES


def test_a_size_that_is_too_large_ends_the_encoding_at_once():
    command = runner.failure(Task(7, 0, WHOLE_STEP), STEP, TooLarge("9 GB"))
    assert (command.tries_max, command.again) == (1, False)


@pytest.mark.slow
async def test_a_node_survives_files_that_are_too_large(tmp_path, monkeypatch):
    monkeypatch.setattr(tasks, "FILE_BYTES_MAX", 1000)
    async with running(tmp_path / "node") as node:
        ada = await node.sign_up("ada")
        post = await post_video(ada, video(tmp_path / "clip.mp4", (64, 36), 2, 10, codec="mpeg4"))
        (medium,) = post["media"]
        assert medium["video"]["failure"] == FAILURE and medium["video"]["hls"] is None
        assert medium["urls"]["small"]["avif"] is None
        monkeypatch.undo()
        (job,) = (await node.admin.get("/v1/admin/media/jobs")).json()["jobs"]
        assert (job["media_id"], job["state"]) == (medium["id"], "failed") and "1000" in job["reason"]
        await retry(node, medium["id"])
        found = (await complete(ada, post["id"]))["media"][0]["video"]
        assert found["hls"] and found["failure"] is None


@pytest.mark.slow
async def test_a_video_can_be_played_if_its_preview_stops_the_worker(tmp_path, monkeypatch):
    async def stop(*_):
        raise WorkerDied("killed by signal 11")

    monkeypatch.setattr(tasks.VideoTasks, "make_preview", stop)
    async with running(tmp_path / "node") as node:
        ada = await node.sign_up("ada")
        post = await post_video(ada, video(tmp_path / "clip.avi", (64, 36), 1, 10, codec="mpeg4"))
        found = post["media"][0]["video"]
        assert found["hls"] and found["mp4"] and found["failure"] is None


async def retry(node, media_id):
    """Retry the only failed job, as an admin does."""
    (failed,) = (await node.admin.get("/v1/admin/media/failed")).json()["failed"]
    assert failed["media_id"] == media_id
    assert (await node.admin.post(f"/v1/admin/media/failed/{media_id}/retry")).status_code == 204


async def test_a_leader_without_the_codecs_explains_why_a_video_fails(tmp_path, monkeypatch):
    async with running(tmp_path / "node") as node:
        ada = await node.sign_up("ada")
        monkeypatch.setattr(job_runner, "video_support", SimpleNamespace(missing=lambda: "there is no av"))
        media_id = await upload(ada, video(tmp_path / "clip.mp4", (64, 36), 2, 10))
        post = await ada.call("POST", "/v1/posts", json={"media_ids": [media_id]})
        with trio.fail_after(60):
            while post["upload_status"] != "failed":
                await trio.sleep(0.1)
                post = await ada.call("GET", f"/v1/posts/{post['id']}")
        assert "there is no av" in post["failure"]
        monkeypatch.undo()
        await retry(node, media_id)
        assert (await node.admin.get("/v1/admin/media/failed")).json()["failed"] == []


@pytest.mark.slow
async def test_a_failure_counts_only_if_workers_can_encode_a_good_video(tmp_path, monkeypatch):
    async def refuse():
        raise ImageRefused("This video cannot be decoded.")

    async with open_pool(tasks.SHORT_POOL) as pool:
        short = Brake(pool, lambda: False, AWAITED)
        made = tasks.VideoTasks(None, None, short, short, tmp_path)
        with pytest.raises(ImageRefused):
            await made._checked(refuse)
        monkeypatch.setattr(tasks, "good_video", lambda: b"RIFF")
        with pytest.raises(WorkerHindered, match="good video"):
            await made._checked(refuse)


def test_workers_can_encode_the_good_video(tmp_path):
    path = tmp_path / "good.avi"
    path.write_bytes(good_video())
    (data,) = Workshop(tmp_path, path).encode(0, 1, CONTROL_SIZE)
    assert len(frames_of(tmp_path / "encoded.mp4", data)) == FRAMES
