"""The photos and videos of other servers."""

import hashlib
import io
from functools import cache

import av
import pytest
import trio
from PIL import Image

from node.features.checks.admin_api import HASHES
from node.features.federation.media.cache import FileCache
from tests.node.features.federation.peers import federating, set_mode


def photo(width=300, height=200):
    file = io.BytesIO()
    Image.linear_gradient("L").resize((width, height)).convert("RGB").save(file, "PNG")
    return file.getvalue()


@cache
def film():
    file = io.BytesIO()
    with av.open(file, "w", format="mp4") as container:
        stream = container.add_stream("libx264", rate=10, width=160, height=120)
        for number in range(20):
            frame = av.VideoFrame.from_image(Image.new("RGB", (160, 120), (10 * number, 90, 160)))
            container.mux(stream.encode(frame))
        container.mux(stream.encode())
    return file.getvalue()


async def posted(ada, sam, attachment, **fields):
    """Return the post that the followed actor sends."""
    await sam.send(ada.node, "Create", sam.note(attachment=[attachment], **fields))
    return (await ada.feed())[0]


async def followed(node, peer, **fields):
    ada, sam = await node.sign_up("ada"), peer.actor("sam", **fields)
    await sam.followed_by(ada)
    return ada, sam


def downloads(peer):
    return [path for path in peer.fetched() if path.startswith("/files/")]


@pytest.mark.slow
async def test_a_photo_is_fetched_once_measured_and_served_in_our_sizes(site):
    node, peer, _ = site
    ada, sam = await followed(node, peer, icon=peer.photo())
    post = await posted(ada, sam, peer.photo(photo(2400, 1200)))
    urls = post["media"][0]["urls"]
    assert downloads(peer) == []

    async def size_of(url, kind="JPEG"):
        response = await node.http.get(url, follow_redirects=True)
        assert response.status_code == 200, response.text
        picture = Image.open(io.BytesIO(response.content))
        assert picture.format == kind
        return picture.size

    async with trio.open_nursery() as nursery:
        for size in ("thumbnail", "small", "small", "large"):
            nursery.start_soon(size_of, urls[size]["jpeg"])
    (medium,) = (await ada.feed())[0]["media"]
    assert (medium["width"], medium["height"], bool(medium["placeholder"])) == (2400, 1200, True)
    assert await size_of(urls["medium"]["avif"], "WEBP") == (640, 320)
    assert await size_of(medium["urls"]["xxlarge"]["jpeg"]) == (2048, 1024)
    (status,) = (await node.http.get(f"/api/v1/accounts/{post['user']['id']}/statuses")).json()
    assert await size_of(status["media_attachments"][0]["url"]) == (2048, 1024)
    assert len(downloads(peer)) == 1
    assert await size_of(post["user"]["avatar_url"])

    await set_mode(node, "allow-list")
    assert (await node.http.get(urls["small"]["jpeg"])).status_code == 404


@pytest.mark.slow
async def test_restricted_files_need_a_reader_who_still_sees_the_post(site):
    node, peer, other = site
    ada, sam = await followed(node, peer)
    moved = peer.photo()
    peer.pages[moved["url"].removeprefix(peer.url)] = 302, {"Location": other.photo()["url"]}, b""
    post = await posted(ada, sam, moved, to=sam.followers)
    url = post["media"][0]["urls"]["small"]["webp"]
    assert (await node.http.get(url.partition("?")[0])).status_code == 404 and not downloads(peer)
    response = await node.http.get(url)
    assert (response.status_code, response.headers["cache-control"]) == (200, "private, no-store")
    await ada.ask("DELETE", f"/v1/follows/{post['user']['id']}")
    await node.settled()
    assert (await node.http.get(url)).status_code == 404


@pytest.mark.slow
async def test_failures_are_remembered_and_remote_bytes_are_not_served(tmp_path):
    async with federating(tmp_path, f"federation.media_cache_bytes={1 << 20}") as (node, peer):
        ada, sam = await followed(node, peer)
        cases = [(200, b"<svg/>", 404), (200, photo()[:60], 404), (200, photo() + bytes(1 << 19), 404)]
        for number, (status, body, expected) in enumerate([*cases, (410, b"", 404), (500, b"", 503)], 1):
            file = peer.photo()
            peer.pages[file["url"].removeprefix(peer.url)] = status, {}, body
            url = (await posted(ada, sam, file))["photo_url"]
            assert [(await node.http.get(url)).status_code for _ in range(2)] == [expected] * 2
            assert len(downloads(peer)) == number


@pytest.mark.slow
async def test_a_video_has_a_poster_and_ranges(site):
    node, peer, _ = site
    ada, sam = await followed(node, peer)
    post = await posted(ada, sam, peer.photo(film(), mediaType="video/mp4"))
    assert (await node.http.get(post["photo_url"])).headers["content-type"] == "image/jpeg"
    video = (await ada.feed())[0]["media"][0]["video"]
    assert video["duration_s"] > 0 and not video["has_sound"] and video["hls"] is None
    (status,) = (await node.http.get(f"/api/v1/accounts/{post['user']['id']}/statuses")).json()
    for url in (video["mp4"], status["media_attachments"][0]["url"]):
        response = await node.http.get(url, headers={"Range": "bytes=4-99"})
        assert (response.status_code, response.content) == (206, film()[4:100])
    assert len(downloads(peer)) == 1


@pytest.mark.slow
async def test_a_listed_picture_is_not_served_and_holds_its_post(site):
    node, peer, _ = site
    ada, sam = await followed(node, peer)
    listed = hashlib.sha256(photo()).hexdigest()
    response = await node.admin.post(f"{HASHES}?name=known&category=illegal&type=sha256", content=listed)
    assert response.status_code == 200, response.text
    with trio.fail_after(30):
        while not list((node.data / "cache" / "hash-lists").glob("*.index")):
            await trio.sleep(0.02)
    post = await posted(ada, sam, peer.photo(photo()))
    assert [(await node.http.get(post["photo_url"])).status_code for _ in range(2)] == [404, 404]
    await node.settled()
    assert await ada.feed() == []
    assert len((await node.admin.get("/v1/admin/cases")).json()["cases"]) == 1


async def test_the_cache_keeps_its_size_and_survives_a_restart(tmp_path):
    cache = FileCache(tmp_path / "files", 3 * 8192)
    await cache.load()
    for name in "abcd":
        (tmp_path / name).write_bytes(bytes(5000))
        await cache.add({name: tmp_path / name})
        cache.open("a").close()
    assert sorted(path.name for path in (tmp_path / "files").iterdir()) == ["a", "c", "d"]
    again = FileCache(tmp_path / "files", 3 * 8192)
    await again.load()
    (tmp_path / "files" / "c").unlink()
    with again.open("d") as file:
        assert (len(file.read()), again.open("c"), again.bytes) == (5000, None, 2 * 8192)
