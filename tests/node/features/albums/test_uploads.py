"""Uploads to albums: their limits, their order, and files that cannot be used."""

import pytest
import trio

from cluster.members import meta_rows
from node.features.albums import upload_actions, upload_turns
from node.features.library import album_actions, album_api
from node.features.media.job_runner import JobRunner
from node.features.media.origin_commands import NAME_MAX
from tests.node.node_fixture import large_picture, picture, running
from tests.node.web.visitors import Visitor, csrf_of

CUT_SHORT = picture(size=(640, 480), form="PNG")[:300]
VIDEO = b"\0\0\0\x18ftypisom\0\0\0\0isommp41" + bytes(100)


async def new_album(user, **fields):
    return f"/v1/albums/{(await user.call('POST', '/v1/albums', json={'title': 'Walk', **fields}))['id']}"


async def send(user, album, file, name="photo.jpg", status=201, **fields):
    """`file` is the content, or the number of a photo."""
    content = picture(size=(20 + file, 20)) if isinstance(file, int) else file
    answer = await user.ask("POST", f"{album}/uploads", files={"photo": (name, content)}, data=fields)
    assert answer.status_code == status, answer.text
    return answer.json()


async def ids(user, album):
    return [photo["id"] for photo in (await user.call("GET", f"{album}/photos"))["photos"]]


@pytest.fixture
def held_workers(monkeypatch):
    """Keep the workers of albums from starting until this event is set."""
    release, process = trio.Event(), JobRunner._process

    async def held(runner, pool, *arguments, **options):
        if pool is runner.album_pool:
            await release.wait()
        return await process(runner, pool, *arguments, **options)

    monkeypatch.setattr(JobRunner, "_process", held)
    return release


@pytest.mark.slow
@pytest.mark.parametrize("order", ["oldest_first", "newest_first"])
async def test_a_batch_keeps_its_order_and_notifies_once(node, order):
    ada, ben = await node.sign_up("ada"), await node.sign_up("ben")
    album, sent, news = await new_album(ada, open=True, order=order), {}, []
    for index in (2, 0, 3, 0, 1):
        sent[index] = (await send(ben, album, index, batch="a", index=index))["id"]
        later = (await send(ada, album, 9, batch="a", index=1))["id"]
        await node.settled()
        news.append((await ada.call("GET", "/v1/notifications"))["notifications"])
    batch = [sent[index] for index in range(4)]
    assert await ids(ada, album) == ([*batch, later] if order == "oldest_first" else [later, *batch])
    assert len(news[0]) == 1 and news[0] == news[-1]
    await send(ben, album, 5, status=422, index="²")


@pytest.mark.slow
async def test_only_the_quota_and_the_limits_of_albums_count(tmp_path):
    limits = ("limits.uploads_count=1", "limits.writes_count=2", "limits.album_uploads_count=20")
    async with running(tmp_path / "node", *limits, "media.account_bytes_max=25000") as node:
        ada, ben = await node.sign_up("ada"), await node.sign_up("ben")
        album = await new_album(ada)
        for seed in (1, 2, 1):
            photo = await send(ada, album, large_picture(10_000, seed=seed), caption="#Lake with @ben")
        assert photo["caption"] == "#Lake with @ben"
        assert (await send(ada, album, large_picture(10_000, seed=3), status=403))["code"] == "quota_reached"
        for _ in range(2):
            assert "cut short" in (await send(ada, album, CUT_SHORT, status=422))["detail"]
        await send(ada, album, CUT_SHORT, status=429)
        await ada.post_photo(large_picture(4900))
        await ada.follow(ben)
        await node.settled()
        assert (await ada.call("GET", album))["photo_count"] == 2
        assert "mention" in [
            row["type"] for row in (await ben.call("GET", "/v1/notifications"))["notifications"]
        ]


@pytest.mark.slow
async def test_slow_workers_hold_back_no_post_and_a_late_failure_leaves_nothing(
    tmp_path, held_workers, monkeypatch
):
    monkeypatch.setattr(upload_actions, "WAIT_S_MAX", 0.01)
    async with running(tmp_path / "node", "media.workers=1") as node:
        ada = await node.sign_up("ada")
        album = await new_album(ada)
        broken = await send(ada, album, CUT_SHORT)
        good = [(await send(ada, album, number))["id"] for number in range(9)]
        assert "still being processed" in (await send(ada, album, 10, status=429))["detail"]
        await ada.post_photo()
        held_workers.set()
        with trio.fail_after(60):
            while (await ada.call("GET", album))["photo_count"] > len(good):
                await trio.sleep(0.1)
        assert await ids(ada, album) == good
        assert (await ada.ask("GET", f"/v1/posts/{broken['post_id']}")).status_code == 404


@pytest.mark.slow
async def test_a_file_is_added_although_its_request_is_cancelled(node, monkeypatch):
    scope = trio.CancelScope()

    async def cancel(*_):
        scope.cancel()
        await trio.sleep_forever()

    async def upload(*arguments):
        with scope:
            await album_actions.upload_photo(*arguments)
        raise upload_actions.Problem("too_slow")

    monkeypatch.setattr(upload_actions, "wait_for_variants", cancel)
    monkeypatch.setattr(album_api, "upload_photo", upload)
    ada = await node.sign_up("ada")
    album = await new_album(ada)
    await send(ada, album, 1, status=408)
    assert len(await ids(ada, album)) == 1


async def test_uploaders_take_turns(autojump_clock):
    turns, served = upload_turns.UploadTurns(workers=1), []

    async def upload(user):
        with turns.request(user):
            async with turns.turn(user):
                served.append(user)
                await trio.sleep(1)

    async with trio.open_nursery() as nursery:
        for user in (1, 2, 3) * upload_turns.REQUESTS_MAX:
            nursery.start_soon(upload, user)
        await trio.sleep(0.5)
        with pytest.raises(upload_turns.Problem):
            await upload(1)
        await upload(4)
    assert served.index(4) < 8


@pytest.mark.slow
async def test_the_form_names_each_unusable_file_with_its_cause(tmp_path):
    async with running(tmp_path / "node", "media.photo_bytes_max=2000000") as node, Visitor(node) as browser:
        page = (await new_album(await node.sign_up("ada"))).removeprefix("/v1")
        await browser.sign_in("ada")
        causes = {
            CUT_SHORT: "The file is damaged", b"": "The file is empty", VIDEO: "The file is damaged",
            b"notes": "This file isn’t a supported photo", bytes(4_000_000): "The file is larger than 2 MB",
        }  # fmt: skip
        files = [("photo", (f"{number}.jpg", content)) for number, content in enumerate([*causes, picture()])]
        csrf = csrf_of((await browser.get(f"{page}/add")).text, f"{page}/upload")
        html = (await browser.http.post(f"{page}/upload", data={"csrf": csrf}, files=files)).text
        for number, cause in enumerate(causes.values()):
            assert f"{number}.jpg: {cause}" in html
        assert "1 photo was added" in html


@pytest.mark.slow
async def test_the_form_skips_sidecars_and_hidden_files(node):
    ada = await node.sign_up("ada")
    album = await new_album(ada)
    page = album.removeprefix("/v1")
    names = ("._1.JPG", "1.XMP", "1.THM", "1.jpg.json", "Thumbs.db", "card/.Trashes/2.jpg")
    others = [("photo", (name, picture(size=(30, 30)))) for name in names * 10]
    async with Visitor(node) as browser:
        await browser.sign_in("ada")
        data = {"csrf": csrf_of((await browser.get(f"{page}/add")).text, f"{page}/upload")}
        answer = await browser.http.post(f"{page}/upload", data=data, files=others)
        assert "60 files were skipped" in answer.text
        files = [*others, ("photo", ("1.JPG", picture()))]
        assert (await browser.http.post(f"{page}/upload", data=data, files=files)).status_code == 303
    assert len(await ids(ada, album)) == 1


def test_names_lose_folders_and_invisible_characters():
    assert upload_actions.clean_name("C:\\photos/\u202eA\u0308\0\n 1.jpg") == "Ä 1.jpg"
    assert len(upload_actions.clean_name("x" * 999)) == NAME_MAX


@pytest.mark.slow
async def test_uploads_work_below_level_11(tmp_path, monkeypatch):
    monkeypatch.setattr(meta_rows, "supported_level", lambda _: 10)
    async with running(tmp_path / "node") as node:
        ada = await node.sign_up("ada")
        album = await new_album(ada)
        sent = [(await send(ada, album, index, batch="a", index=index))["id"] for index in (1, 0)]
        await send(ada, album, CUT_SHORT, status=422)
        await send(ada, album, 3, status=409, caption="Lake")
        assert (await ada.ask("POST", f"{album}/sort", json={"by": "name"})).status_code == 409
        assert await ids(ada, album) == sent
