"""`heliograph media jobs` and `heliograph media remake`, for videos, while a node works on them."""

import pytest
import trio

from node.features.media import remaker
from node.features.video import recipes, remake, views
from node.features.video.tasks import VideoTasks
from tests.cli.operator.test_operator import heliograph, result
from tests.node.features.video.sample_videos import video
from tests.node.features.video.test_playback import playlists, post_video
from tests.node.node_fixture import running


@pytest.mark.slow
async def test_an_old_video_is_made_again_while_its_old_files_are_shown(tmp_path, monkeypatch):
    copy, may_end, is_begun = VideoTasks.copy_streams, trio.Event(), trio.Event()

    async def copy_later(*arguments, **options):
        is_begun.set()
        await may_end.wait()
        return await copy(*arguments, **options)

    data = tmp_path / "node"

    async def ask(*words):
        return await trio.to_thread.run_sync(lambda: result("media", *words, "--data", data))

    async with running(data) as node:
        ada = await node.sign_up("ada")
        post = await post_video(ada, video(tmp_path / "clip.mp4", (160, 90), 1, 10))
        (medium,) = post["media"]
        assert await ask("jobs") == []
        assert "already" not in (await ask("remake"))["state"]
        while (found := await ask("remake", "--status"))["state"] == "running":
            await trio.sleep(0.1)
        assert found["made"] == 0, "this video has the present settings"

        for module in (remake, remaker):
            monkeypatch.setattr(module, "VIDEO_SETTINGS", recipes.VIDEO_SETTINGS + 1)
        monkeypatch.setattr(remaker, "REST", 0.0)
        monkeypatch.setattr(VideoTasks, "copy_streams", copy_later)
        assert (await ask("remake", "--user", "ada"))["state"] == "running"
        with trio.fail_after(60):
            await is_begun.wait()
        (job,) = await ask("jobs")
        assert (job["media_id"], job["state"], job["making"]) == (medium["id"], "running", "sound and 90p")
        table = await trio.to_thread.run_sync(heliograph, "media", "jobs", "--data", data)
        assert "sound and 90p" in table.stdout and "ada" in table.stdout
        assert "incomplete" not in table.stderr
        with monkeypatch.context() as lowered:
            lowered.setattr(views, "JOBS_MAX", 0)
            table = await trio.to_thread.run_sync(heliograph, "media", "jobs", "--data", data)
        assert "the list is incomplete" in table.stderr
        seen = (await ada.call("GET", f"/v1/posts/{post['id']}"))["media"][0]["video"]
        assert seen == medium["video"]
        await playlists(node.http, seen["hls"])
        assert (await ask("remake", "--stop"))["state"] == "stopped"

        may_end.set()  # what was begun is finished
        with trio.fail_after(60):
            while await ask("jobs"):
                await trio.sleep(0.1)
        await ask("remake")
        with trio.fail_after(60):
            while (found := await ask("remake", "--status"))["state"] == "running":
                await trio.sleep(0.1)
        assert (found["made"], found["failed"]) == (0, 0), "the video is up to date"
        seen = (await ada.call("GET", f"/v1/posts/{post['id']}"))["media"][0]["video"]
        assert seen["progress"] is None and seen["failure"] is None
        await playlists(node.http, seen["hls"])
