"""Idle nodes encode pieces for others. A node that is killed (signal 9) meanwhile costs this piece only."""

from functools import partial

import pytest
import trio

from node.features.video.tasks import VideoTasks
from tests.cli.operator.test_operator import heliograph
from tests.crash.node_process import NodeProcess
from tests.node.cluster_fixture import invited, running_cluster
from tests.node.features.video.sample_videos import video
from tests.node.features.video.test_playback import complete, playlists, upload

PIECES = 5
USERS_MAX = 10  # each gets a random partition, and the third node leads a third of these
SERVING = 'heliograph_video_tasks{for="others"}'
# The other process pretends to be on another machine: nodes on the same one do not help each other. It
# has as many partitions as the nodes of this one, and never reports the piece that it has.
PLANTED = """
import trio
from node.features.video import runner
from node.features.video.tasks import VideoTasks
from tests.node.node_fixture import spread_blobs, PARTITIONS

spread_blobs(PARTITIONS)
runner.machine = lambda: "another one"
encode = VideoTasks.encode_piece

async def encode_and_wait(self, task, *more):
    await encode(self, task, *more)
    await trio.sleep_forever()

VideoTasks.encode_piece = encode_and_wait
"""


@pytest.mark.slow
async def test_only_the_piece_of_a_killed_node_is_repeated(tmp_path, monkeypatch):
    encode, encoded = VideoTasks.encode_piece, []

    async def noted(self, task, *more):
        encoded.append((str(task.medium.media), task.start_ms))
        return await encode(self, task, *more)

    monkeypatch.setattr(VideoTasks, "encode_piece", noted)
    clip = video(tmp_path / "clip.avi", (64, 36), 20 * PIECES, 2, codec="mpeg4", sound=None, key_every_s=5)
    (tmp_path / "planted.py").write_text(PLANTED)
    async with running_cluster(tmp_path, "ab") as (first, second):
        words = ("--join", await invited(first), "--cluster", "127.0.0.1:0")
        env = {"CRASH_PLANTED": str(tmp_path / "planted.py")}
        start = partial(NodeProcess, tmp_path / "c", words=words, env=env)
        with await trio.to_thread.run_sync(start) as third:
            status = partial(heliograph, "cluster", "status", "--data", tmp_path / "a")
            with trio.fail_after(60):
                while (await trio.to_thread.run_sync(status)).returncode:
                    await trio.sleep(0.1)
            for number in range(USERS_MAX):
                user = await first.node.sign_up(f"user{number}")
                made = await user.call("POST", "/v1/posts", json={"media_ids": [await upload(user, clip)]})
                if await is_serving(third):
                    break
                # The third node leads the work itself.
                await user.call("DELETE", f"/v1/posts/{made['id']}")
            else:
                pytest.fail("the third node encoded no piece for another one")
            third.kill()
        post = await complete(user, made["id"])
        (medium,) = post["media"]
        assert medium["video"]["failure"] is None
        for member in (first, second):
            _, found = await playlists(member.node.http, medium["video"]["hls"])
            assert [text.count("#EXTINF") for text in found.values()] == [5 * PIECES + 1]
        starts = [start_ms for media, start_ms in encoded if media == medium["id"]]
        assert sorted(starts) == [20_000 * piece for piece in range(PIECES)], "none is encoded twice"


async def is_serving(node):
    """Whether this process begins to encode a piece for another node."""
    with trio.move_on_after(10):
        while await trio.to_thread.run_sync(node.metric, SERVING) < 1:
            await trio.sleep(0.05)
        return True
    return False
