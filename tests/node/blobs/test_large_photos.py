"""Photos of more than 8 MiB are stored as parts, and behave like all others."""

import pytest
import trio
from blake3 import blake3

from cluster.clock import now_ms
from node.blobs import gc
from node.blobs.receiver import UploadReceiver
from node.operations.backups.backup_format import backups_in
from node.operations.backups.restore import restore
from node.operations.backups.verification import verify
from node.operations.maintenance.check import check
from storage.part_list import PART_BYTES
from tests.node.blobs.test_cluster_media import session_at
from tests.node.cluster_fixture import running_cluster
from tests.node.node_fixture import large_picture, running
from tests.node.operations.backups.test_backup import NOW, PASSPHRASE, back_up, silent

SIZE = 2 * PART_BYTES + 1000
DAY_MS = 25 * 3600 * 1000


def stored(data):
    """Return the sizes of all stored blobs by hash."""
    return {path.name.partition(".")[0]: path.stat().st_size for path in data.glob("blobs/*/*/*")}


def parts_of(photo):
    pieces = [photo[at : at + PART_BYTES] for at in range(0, len(photo), PART_BYTES)]
    return {blake3(piece).hexdigest(): len(piece) for piece in pieces}


def original_of(post):
    return post["media"][0]["urls"]["original"]


async def download(node, url, **headers):
    answer = await node.http.get(url, headers=headers)
    assert answer.status_code in (200, 206), answer.text
    return answer.content


@pytest.mark.slow
async def test_a_large_photo_is_stored_as_parts_and_served_in_ranges(tmp_path):
    photo = large_picture(SIZE)
    async with running(tmp_path / "node") as node:
        ada = await node.sign_up("ada")
        post = await ada.post_photo(photo)
        assert parts_of(photo).items() <= stored(node.data).items()
        assert max(stored(node.data).values()) == PART_BYTES
        url = original_of(post)
        assert await download(node, url) == photo
        edge = PART_BYTES
        for first, last in ((0, 0), (edge - 1, edge), (edge, 2 * edge - 1), (5, SIZE - 1), (SIZE - 7, SIZE)):
            assert await download(node, url, Range=f"bytes={first}-{last}") == photo[first : last + 1]
        assert await download(node, url, Range="bytes=-1005") == photo[-1005:]
        head = await node.http.head(url)
        assert (head.headers["content-length"], head.content) == (str(SIZE), b"")
        beyond = await node.http.get(url, headers={"Range": f"bytes={SIZE}-"})
        assert beyond.status_code == 416 and beyond.headers["content-range"] == f"bytes */{SIZE}"
        unsigned = await node.http.get(url.partition("?")[0])
        assert unsigned.status_code == 404
        for part in parts_of(photo):
            assert (await node.http.get(f"/media/{part}.jpg")).status_code == 404


async def test_a_photo_of_8_mib_is_a_single_file(tmp_path):
    photo = large_picture(PART_BYTES)
    async with running(tmp_path / "node") as node:
        ada = await node.sign_up("ada")
        post = await ada.post_photo(photo)
        assert stored(node.data)[blake3(photo).hexdigest()] == PART_BYTES
        assert await download(node, original_of(post)) == photo


@pytest.mark.slow
async def test_an_upload_url_accepts_a_large_photo_again(tmp_path):
    photo = large_picture(SIZE)
    async with running(tmp_path / "node") as node:
        ada = await node.sign_up("ada")
        wanted = {"content_type": "image/jpeg", "size": len(photo)}
        promised = await ada.call("POST", "/v1/posts", json=wanted)
        path = "/v1/" + promised["upload_url"].partition("/v1/")[2]
        for _ in range(2):
            put = await node.http.put(path, content=photo)
            assert put.status_code == 200, put.text
            assert put.json()["blake3"] == blake3(photo).hexdigest()
        other = await node.http.put(path, content=large_picture(SIZE, seed=2))
        assert other.json()["code"] == "upload_mismatch"


@pytest.mark.slow
async def test_large_photos_from_before_the_upgrade_stay_files_and_are_shared(tmp_path, monkeypatch):
    """Also if the response to an upload was lost, and the client repeats it after the upgrade."""
    photo = large_picture(SIZE)
    async with running(tmp_path / "node") as node:
        ada = await node.sign_up("ada")
        with monkeypatch.context() as before:
            before.setattr(UploadReceiver, "_is_file", lambda *_: True)
            old = await ada.post_photo(photo)
            wanted = {"content_type": "image/jpeg", "size": len(photo)}
            promised = await ada.call("POST", "/v1/posts", json=wanted)
            path = "/v1/" + promised["upload_url"].partition("/v1/")[2]
            assert (await node.http.put(path, content=photo)).status_code == 200
        files = stored(node.data)
        assert files[blake3(photo).hexdigest()] == SIZE
        repeated = await node.http.put(path, content=photo)
        assert repeated.status_code == 200, repeated.text
        new = await ada.post_photo(photo)
        assert stored(node.data) == files
        for post in (old, new):
            assert await download(node, original_of(post), Range=f"bytes={PART_BYTES}-") == photo[PART_BYTES:]
    assert check(tmp_path / "node", silent).damage == ()


@pytest.mark.slow
async def test_deleted_large_photos_free_their_space(tmp_path, monkeypatch):
    monkeypatch.setattr(gc, "ROUND_INTERVAL_S", 0.2)
    monkeypatch.setattr(gc, "SHORT_ROUND_INTERVAL_S", 0.1)
    ahead = [0]
    for place in ("cluster.routing.router", "node.blobs.gc"):
        monkeypatch.setattr(f"{place}.now_ms", lambda: now_ms() + ahead[0])
    async with running(tmp_path / "node") as node:
        ada, bob = await node.sign_up("ada"), await node.sign_up("bob")
        photo = large_picture(SIZE)
        posts = [await user.post_photo(photo) for user in (ada, bob)]
        await ada.call("DELETE", f"/v1/posts/{posts[0]['id']}")
        for _ in range(3):
            ahead[0] += DAY_MS
            await trio.sleep(0.5)
        bob = await node.sign_in("bob")  # days have passed
        post = await bob.call("GET", f"/v1/posts/{posts[1]['id']}")
        assert await download(node, original_of(post)) == photo
        await bob.call("DELETE", f"/v1/posts/{posts[1]['id']}")
        with trio.fail_after(20):
            while stored(node.data):
                ahead[0] += DAY_MS
                await trio.sleep(0.3)
        await node.settled()
    report = check(tmp_path / "node", silent)
    assert (report.damage, report.blobs) == ((), 0)


@pytest.mark.slow
async def test_a_backup_has_the_parts_of_large_photos(tmp_path):
    photo = large_picture(SIZE)
    async with running(tmp_path / "node") as node:
        ada = await node.sign_up("ada")
        await ada.post_photo(photo)
        await node.settled()
        lines = await back_up(node, tmp_path / "backups")
        assert lines[-1]["missing_count"] == 0
    assert check(tmp_path / "node", silent).damage == ()
    (backup,) = backups_in(tmp_path / "backups")
    assert verify(backup, silent, PASSPHRASE).damage_count == 0
    restore(backup, tmp_path / "restored", PASSPHRASE, now=NOW, on_progress=silent)
    async with running(tmp_path / "restored") as node:
        ada = await node.sign_in("ada")
        (post,) = await ada.feed()
        assert await download(node, original_of(post)) == photo
    assert check(tmp_path / "restored", silent).damage == ()


@pytest.mark.slow
async def test_a_missing_part_is_damage(tmp_path):
    photo = large_picture(SIZE)
    async with running(tmp_path / "node") as node:
        ada = await node.sign_up("ada")
        await ada.post_photo(photo)
        await node.settled()
    part = next(iter(parts_of(photo)))
    (path,) = (tmp_path / "node").glob(f"blobs/*/*/{part}.*")
    path.unlink()
    (found,) = check(tmp_path / "node", silent).damage
    assert part in found and "missing" in found


@pytest.mark.slow
async def test_large_photos_in_a_cluster(tmp_path):
    photos = [large_picture(PART_BYTES + 1000, seed=seed) for seed in range(2)]
    parts = {part for photo in photos for part in parts_of(photo)}
    async with running_cluster(tmp_path, "ab") as (a, b):
        ada = await a.node.sign_up("ada")
        for member, photo in zip((a, b), photos, strict=True):
            await session_at(ada, member).post_photo(photo)
        for member in (a, b):
            await member.until(lambda member=member: parts <= member.blobs())
        lost = next(iter(parts_of(photos[0])))
        for path in b.files_of(lost):
            path.unlink()
        first, second = reversed(await session_at(ada, b).feed())
        assert await download(b.node, original_of(first)) == photos[0]
        assert len(b.files_of(lost)) == 1
        assert await download(a.node, original_of(second)) == photos[1]
