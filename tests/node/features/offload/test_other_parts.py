"""Standbys, layouts, workers, videos, checks and restores on sites with a bucket."""

import socket
from contextlib import nullcontext
from io import BytesIO

import pytest
import trio
from PIL import Image

from cluster.partition.keys import META_PARTITION
from node.features.offload import store as object_store
from node.features.offload.effects import NodeEffects
from node.features.offload.releaser import Releaser
from node.operations.backups.restore import restore
from node.operations.backups.sites import find_backup
from node.operations.maintenance.check import check
from storage.memory_rows import MemoryRows
from storage.part_list import PART_BYTES
from tests.buckets import error, running_moto
from tests.node.cluster_fixture import READY_S, Member, invited, ready, running_cluster
from tests.node.features.offload.test_offload import (
    AT_ONCE,
    as_old,
    files,
    names,
    path_of,
    store,  # noqa: F401  # a fixture
    sweep,
    until,
)
from tests.node.features.video.private_clips import box
from tests.node.features.video.sample_videos import video
from tests.node.features.video.test_backup import files_of
from tests.node.features.video.test_playback import post_video
from tests.node.membership.test_standby import PASSPHRASE as STANDBY_PASSPHRASE
from tests.node.membership.test_standby import promote
from tests.node.node_fixture import large_picture, picture, running
from tests.node.operations.admin.test_layout import applied, quick  # noqa: F401  # a fixture
from tests.node.operations.backups.test_backup import NOW, PASSPHRASE, back_up, silent
from tests.node.operations.backups.test_schedule import flags as schedule_flags
from tests.node.test_cluster import order, see

# ruff: noqa: F811  # the imported fixtures


async def status_when(member, condition):
    with trio.fail_after(READY_S):
        while not condition(await see(member, "status")):
            await trio.sleep(0.05)


@pytest.mark.proof
@pytest.mark.release
async def test_a_standby_copies_blobs_from_the_bucket_and_serves_them_without_it(
    tmp_path, store, monkeypatch
):
    monkeypatch.setattr("node.membership.standby_mirror.RETRY_S_MAX", 0.1)
    data = tmp_path / "s"
    async with running_cluster(tmp_path, "a", *store.flags, *AT_ONCE) as (a,):
        ada = await a.node.sign_up("ada")
        posts = [await ada.post_photo(large_picture(PART_BYTES + 1000))]
        await until(lambda: not a.blobs())
        store.fault = lambda request: error(403, "AccessDenied") if request.method == "GET" else None
        async with running(data, "cluster.standby=true", *store.flags, token=await invited(a)) as node:
            await ready(node)
            body = {"passphrase": STANDBY_PASSPHRASE}
            await a.node.admin.post("/v1/admin/cluster/standby-passphrase", json=body)
            await status_when(a, lambda it: it["standbys"][0]["blobs_missing"])
            assert (await see(a, "status"))["standbys"][0]["blob_age_s"] is None
            store.fault = lambda request: None
            posts.append(await ada.post_photo(picture((1, 2, 3))))
            await until(lambda: not a.blobs())
            count = len(names(store))
            await status_when(a, lambda it: it["standbys"][0]["blob_age_s"] is not None)
            await until(lambda: len(Member(node, data).blobs()) == count)
            urls = [path_of(it) for p in posts for it in (p["photo_url"], p["media"][0]["urls"]["original"])]
            photos = [(await a.node.http.get(url)).raise_for_status().content for url in urls]
    store.fault = lambda request: error(404, "NoSuchBucket")
    done = await promote(data)
    assert done.exit_code == 0 and "by ada" not in done.output, done.output
    for flags in ((*store.flags, *AT_ONCE), ()):
        async with running(data, *flags) as node:
            await ready(node)
            assert [(await node.http.get(url)).content for url in urls] == photos
    async with running(data) as node, running(tmp_path / "n", token=await invited(Member(node, data))) as new:
        await until(lambda: len(files(new)) == len(files(node)) == count)


@pytest.mark.proof
async def test_nodes_with_other_settings_serve_everything_and_can_be_drained(tmp_path, store, quick):
    async with running_cluster(tmp_path, "ab", *store.flags, *AT_ONCE) as (a, b):
        ada = await a.node.sign_up("ada")
        posts = [await ada.post_photo()]
        await until(lambda: not a.blobs() and not b.blobs())
        async with running(tmp_path / "c", token=await invited(a)) as node:
            await ready(node)
            c = Member(node, tmp_path / "c")
            posts.append(await ada.post_photo(picture((1, 2, 3))))
            for leaving in (b, c):
                name = (await see(leaving, "status"))["node_id"]
                await order(a, f"layout/nodes/{name}", code=204, leaving="drain")
            await applied(a)
            await status_when(a, lambda it: sum("is drained" in note for note in it["notes"]) == 2)
            await until(lambda: not a.blobs() and not b.blobs())
            for member in (a, b, c):
                for post in posts:
                    assert (await member.node.http.get(path_of(post["photo_url"]))).status_code == 200
    for member in (a, b, c):
        assert check(member.data, silent).damage == ()


@pytest.mark.slow
async def test_videos_are_served_and_workers_read_originals_from_the_bucket(tmp_path, store):
    clip = video(tmp_path / "clip.mp4", (160, 90), 1, 10)
    with clip.open("ab") as file:
        file.write(box(b"free", bytes(PART_BYTES)))
    async with running(tmp_path / "node", *store.flags, *AT_ONCE) as node:
        ada = await node.sign_up("ada")
        post, photo = await post_video(ada, clip), await ada.post_photo(picture(size=(1200, 8)))
        await until(lambda: not files(node))
        served = await files_of(node, post)
        assert clip.read_bytes() in served.values()
        for url in (url for url in served if url.endswith(".mp4") and served[url] != clip.read_bytes()):
            part = await node.http.get(url, headers={"Range": "bytes=100-199"})
            assert (part.status_code, part.content) == (206, served[url][100:200])
        read = []
        store.fault = lambda request: read.append(request.path)
        larger = await node.http.get(photo["media"][0]["urls"]["xlarge"]["jpeg"], follow_redirects=True)
        assert Image.open(BytesIO(larger.content)).width == 1200
        assert any("/originals/" in path for path in read)
        await until(lambda: not files(node))
    assert check(tmp_path / "node", silent).damage == ()


@pytest.mark.slow
async def test_a_silent_bucket_delays_neither_readers_nor_posts_nor_the_stop(tmp_path, store, monkeypatch):
    monkeypatch.setattr(object_store, "READ_TIMEOUT_S", 0.2)
    silence_s = 90  # only a node that waits for the bucket takes so long
    monkeypatch.setattr("node.buckets.client.SILENCE_TIMEOUT_S", silence_s)
    async with running(tmp_path / "node", *store.flags, *AT_ONCE) as node:
        url = path_of((await (await node.sign_up("ada")).post_photo())["photo_url"])
        await until(lambda: not files(node))
    with socket.create_server(("127.0.0.1", 0), backlog=100) as server:
        mute = f"http://127.0.0.1:{server.getsockname()[1]}/photos"
        flags = (f"storage.bucket_url={mute}", schedule_flags(tmp_path)[1], f"backup.destination={mute}")
        with trio.fail_after(silence_s) as scope:  # so no request has ended by itself
            async with running(tmp_path / "node", *store.flags, *AT_ONCE, *flags) as node:
                assert (await node.http.get(url)).status_code == 503
                post = await (await node.sign_in("ada")).post_photo(picture((1, 2, 3)))
                assert (await node.http.get(path_of(post["photo_url"]))).status_code == 200
                with trio.move_on_after(0.5):
                    await back_up(node, mute)
        assert trio.current_time() < scope.deadline


@pytest.mark.slow
async def test_rows_that_a_snapshot_hides_do_not_make_objects_unused(tmp_path, store, monkeypatch):
    def only_meta_rows(effects):
        rows, start = MemoryRows(), META_PARTITION.to_bytes(2, "big")
        with read(effects) as real:
            rows.write({bytes(key): bytes(value) for key, value in real.scan(start, start + b"\xff")})
        return nullcontext(rows)

    async with running(tmp_path / "node", *store.flags, *AT_ONCE) as node:
        await (await node.sign_up("ada")).post_photo()
        await until(lambda: not files(node))
        before, read = names(store), NodeEffects.read
        monkeypatch.setattr(NodeEffects, "read", only_meta_rows)
        assert (await sweep(node))["listed"] == len(before) and names(store) == before


@pytest.mark.proof
@pytest.mark.release
async def test_an_early_adoption_deletes_no_last_copy(tmp_path, store, monkeypatch):
    """The restored rows name objects that the original site has deleted since."""
    with running_moto(tmp_path / "other") as other:
        moving = (*other.flags, *as_old(store), *AT_ONCE)
        async with running(tmp_path / "node", *store.flags, *AT_ONCE) as node:
            url = path_of((await (await node.sign_up("ada")).post_photo())["photo_url"])
            await until(lambda: not files(node))
            await back_up(node, tmp_path / "backups")
        async with running(tmp_path / "node", *moving):
            await until(lambda: not names(store))
        moved, backup = names(other), find_backup(tmp_path / "backups")
        restore(backup, tmp_path / "rows", PASSPHRASE, now=NOW, on_progress=silent, with_photos=False)
        async with running(tmp_path / "rows", *moving) as node:
            await sweep(node, adopt=True)
            assert names(other) == moved
    restore(backup, tmp_path / "copy", PASSPHRASE, now=NOW, on_progress=silent)
    with monkeypatch.context() as patch:  # on a large site, both take a while
        patch.setattr(Releaser, "check_all", lambda _: trio.sleep_forever())
        patch.setattr(NodeEffects, "listing", lambda *_: trio.sleep(0))
        async with running(tmp_path / "copy", *store.flags, *AT_ONCE) as node:
            await node.admin.post("/v1/admin/storage/sweep", json={"adopt": True})
    async with running(tmp_path / "copy", *store.flags, *AT_ONCE) as node:
        await until(lambda: not files(node))
        assert (await node.http.get(url)).status_code == 200
