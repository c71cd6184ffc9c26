"""Photos in a bucket, on running nodes."""

import shutil

import pytest
import trio
from werkzeug.wrappers import Response

from node.features.offload import effects, mover, rules
from node.features.offload.ownership import OWNERS
from node.operations.backups.restore import restore
from node.operations.backups.sites import find_backup
from node.social import blob_references
from storage.part_list import PART_BYTES
from tests.buckets import error, running_moto
from tests.node.cluster_fixture import invited, ready, running_cluster
from tests.node.node_fixture import large_picture, picture, running
from tests.node.operations.backups.test_backup import NOW, PASSPHRASE, back_up, silent

pytestmark = pytest.mark.slow
AT_ONCE = ("storage.bucket_after_days=0", "storage.cache_bytes=1")


@pytest.fixture
def store(tmp_path, monkeypatch):
    monkeypatch.setattr(blob_references, "COLLECT_SOON_AFTER_MS", 0)
    monkeypatch.setattr(effects, "PAUSE_S_MAX", 0.2)
    for module in (mover, rules):  # for uploads and scans that a failure of the bucket has interrupted
        monkeypatch.setattr(module, "RETRY_MS", 200)
    with running_moto(tmp_path / "store") as store:
        yield store


def names(store, prefix=""):
    """Return the names of the objects, without the nodes' marks."""
    return {listed.name for listed in store.bucket().list(prefix) if not listed.name.startswith(OWNERS)}


def files(node):
    return list((node.data / "blobs").glob("*/*/*"))


async def until(condition):
    with trio.fail_after(10):
        while not await trio.to_thread.run_sync(condition):
            await trio.sleep(0.05)


async def sweep(node, **body):
    answer = await node.admin.post("/v1/admin/storage/sweep", json=body)
    assert answer.status_code == 200, answer.text
    return answer.json()


async def original(node, post, **request):
    return await node.http.get(post["media"][0]["urls"]["original"], **request)


def path_of(url):
    return url[url.index("/media/") :]


def as_old(store):
    return tuple(flag.replace("bucket_", "old_bucket_", 1) for flag in store.flags)


async def test_photos_move_are_served_healed_and_deleted(tmp_path, store):
    photo = large_picture(PART_BYTES + 1000)
    store.fault = lambda request: Response(b"wrong") if request.method == "GET" and not request.args else None
    async with running(tmp_path / "node", *store.flags, *AT_ONCE) as node:
        ada = await node.sign_up("ada")
        post = await ada.post_photo(photo)
        await until(lambda: names(store))
        assert (await original(node, post)).content == photo
        count = len(files(node))
        store.fault = lambda request: None
        await until(lambda: not files(node) and len(names(store)) == count)
        assert len(names(store, "originals/")) == 2
        assert not any(b"JFIF" in store.bucket().get(name, 1 << 20) for name in names(store, "pages/"))
        part = await original(node, post, headers={"Range": f"bytes={PART_BYTES - 5}-{PART_BYTES + 4}"})
        assert part.content == photo[PART_BYTES - 5 : PART_BYTES + 5]
        larger = await node.http.get(post["media"][0]["urls"]["thumbnail"]["webp"])
        assert larger.status_code == 200

        store.fault = lambda request: error(403, "AccessDenied")
        assert (await original(node, post)).status_code == 503
        store.fault = lambda request: None
        for name in names(store, "originals/"):
            store.bucket().delete(name)
        assert (await original(node, post)).status_code == 503
        again = await ada.post_photo(photo)
        await until(lambda: not files(node) and len(names(store)) == count)
        assert (await original(node, post)).content == photo

        orphan = min(names(store))
        store.bucket().put(orphan + "00", b"of another program")
        for deleted in (post, again):
            await ada.call("DELETE", f"/v1/posts/{deleted['id']}")
        await node.settled()
        with trio.fail_after(10):
            while (await sweep(node))["listed"]:
                await node.settled()
        store.bucket().put(orphan, b"a late upload")
        assert (await sweep(node))["deleted"] == 1
        assert names(store) == {orphan + "00"}


async def test_earlier_photos_move_to_a_bucket_to_another_and_back(tmp_path, store):
    data = tmp_path / "node"
    async with running(data) as node:
        post = await (await node.sign_up("ada")).post_photo()
        url, before = path_of(post["photo_url"]), {path.stem for path in files(node)}
    async with running(data, *store.flags) as node:
        assert (await sweep(node))["listed"] == 0  # they are too young
    async with running(data, *store.flags, "storage.bucket_after_days=0.00001") as node:
        await until(lambda: not files(node))
        lost = min(names(store, "pages/"))
        store.bucket().delete(lost)
        assert (await sweep(node))["missing"] == 1
        await until(lambda: len(names(store)) == len(before))  # from the cache
        with trio.fail_after(10):  # the rows must name the new object before the cache is deleted
            while (await sweep(node))["missing"]:
                pass
    shutil.rmtree(data / "cache")
    with running_moto(tmp_path / "other") as other:
        async with running(data, *other.flags, *as_old(store), *AT_ONCE) as node:
            await until(lambda: not names(store) and len(names(other)) == len(before))
            assert (await node.http.get(url)).status_code == 200
        async with running(data, *as_old(other)) as node:
            await until(lambda: not any(other.bucket().list()))
            assert {path.stem for path in files(node)} == before


async def test_a_restored_site_deletes_nothing_of_the_original_until_it_is_adopted(tmp_path, store):
    async with running(tmp_path / "node", *store.flags, *AT_ONCE) as node:
        post = await (await node.sign_up("ada")).post_photo()
        await until(lambda: not files(node))
        made = (await back_up(node, tmp_path / "backups"))[-1]
    earlier, url, backup = names(store), path_of(post["photo_url"]), find_backup(tmp_path / "backups")
    assert made["blobs"] == len(earlier)
    restore(backup, tmp_path / "plain", PASSPHRASE, now=NOW, on_progress=silent)
    async with running(tmp_path / "plain") as node:
        assert (await node.http.get(url)).status_code == 200 and len(files(node)) == len(earlier)
    restore(backup, tmp_path / "copy", PASSPHRASE, now=NOW, on_progress=silent, with_photos=False)
    async with running(tmp_path / "copy", *store.flags, *AT_ONCE) as node:
        assert (await node.http.get(url)).status_code == 200
        await (await node.sign_in("ada")).call("DELETE", f"/v1/posts/{post['id']}")
        await node.settled()
        assert (await sweep(node))["kept"] == len(earlier) and names(store) == earlier
        await sweep(node, adopt=True)
        assert not names(store)


async def test_all_members_release_their_copies_and_an_edge_node_reads_through_them(tmp_path, store):
    async with running_cluster(tmp_path, "abc", *store.flags, *AT_ONCE) as members:
        post = await (await members[0].node.sign_up("ada")).post_photo(picture())
        await until(lambda: not any(member.blobs() for member in members))
        url = path_of(post["photo_url"])
        for member in members:
            assert (await member.node.http.get(url)).status_code == 200
        async with running(tmp_path / "edge", "cluster.edge=true", token=await invited(members[0])) as edge:
            await ready(edge)
            assert (await edge.http.get(url)).status_code == 200


async def test_young_photos_move_when_space_gets_short(tmp_path, store):
    async with running(tmp_path / "node", *store.flags, f"storage.quota_bytes={24 << 20}") as node:
        ada = await node.sign_up("ada")
        photos = [large_picture(7 << 20, seed=seed) for seed in range(2)]
        posts = [await ada.post_photo(photo) for photo in photos]
        await until(lambda: sum(listed.size for listed in store.bucket().list()) > 7 << 20)
        assert [(await original(node, post)).content for post in posts] == photos
