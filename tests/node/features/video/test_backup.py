"""Backups and scrubs have all files of a video: its original in parts, sizes, sound and captions."""

import json

import pytest
import trio

from node.operations.backups.restore import restore
from node.operations.backups.sites import find_backup
from node.operations.maintenance.check import check
from storage.part_list import PART_BYTES
from tests.node.features.video.private_clips import box
from tests.node.features.video.sample_videos import video
from tests.node.features.video.test_playback import CAPTIONS, post_video
from tests.node.features.video.test_private_data import downloads, urls_in
from tests.node.node_fixture import running
from tests.node.operations.backups.test_backup import NOW, PASSPHRASE, back_up, change, silent

REPAIRED_S = 60


async def files_of(node, post):
    """Everything that can be downloaded of the post, as its author sees it."""
    seen = await (await node.sign_in("ada")).call("GET", f"/v1/posts/{post['id']}")
    signed = await downloads(node.http, urls_in(seen["media"]))
    return {url.partition("?")[0]: data for url, data in signed.items() if b"#EXTM3U" not in data[:7]}


@pytest.mark.slow
async def test_a_video_survives_a_backup_and_damaged_files(tmp_path):
    clip = video(tmp_path / "clip.mp4", (160, 90), 2, 10)
    with clip.open("ab") as file:
        file.write(box(b"free", bytes(PART_BYTES)))  # more than one part
    data, backups = tmp_path / "node", tmp_path / "backups"
    async with running(data) as node:
        ada = await node.sign_up("ada")
        post = await post_video(ada, clip)
        await ada.call("PUT", f"/v1/media/{post['media'][0]['id']}/captions/en", content=CAPTIONS)
        before = await files_of(node, post)
        kinds = {url.rpartition(".")[2] for url in before}
        assert kinds >= {"mp4", "m4a", "vtt", "avif", "webp", "jpeg", "mpd"}
        assert clip.read_bytes() in before.values()
        await node.settled()
        assert (await back_up(node, backups))[-1]["missing_count"] == 0
        stored = list(data.glob("blobs/*/*/*"))
        for path in stored:
            path.chmod(0o600)
            change(path, path.stat().st_size // 2)
        assert (await node.admin.post("/v1/admin/cluster/scrub", json={})).json()["begun"] == 1
        with trio.fail_after(REPAIRED_S):
            while any(path.exists() for path in stored):
                await trio.sleep(0.05)
        body = {"backup": str(backups), "passphrase": PASSPHRASE}
        answer = await node.admin.post("/v1/admin/backups/restore-photos", json=body)
        result = json.loads(answer.text.splitlines()[-1])
        assert (result["restored"], result["missing_count"], result["failed"]) == (len(stored), 0, 0)
        assert await files_of(node, post) == before
    restore(find_backup(backups), tmp_path / "restored", PASSPHRASE, now=NOW, on_progress=silent)
    async with running(tmp_path / "restored") as node:
        assert await files_of(node, post) == before
    for folder in (data, tmp_path / "restored"):
        assert check(folder, silent).damage == ()
