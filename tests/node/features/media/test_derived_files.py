"""Larger sizes and AVIF in a running node: made on request, once, and only for those who may see the post."""

import re
from io import BytesIO

import pytest
import trio
import trio.testing
from PIL import Image

from node.features.media import remake_actions, remaker
from node.features.media.derived_files import DerivedFiles
from node.features.media.derived_queue import Photo
from node.images import variant_specs
from storage.part_list import PART_BYTES
from tests.node.images.sample_images import EXIF_ORIENTATION, encode, photo
from tests.node.node_fixture import large_picture, picture, running

FORMATS = {"webp": "WEBP", "jpeg": "JPEG", "avif": "AVIF"}


@pytest.fixture(scope="module")
def large():
    return encode(photo(2_600, 400), "jpeg")


async def get(node, url):
    """Follow the redirect to a file; return it with the Cache-Control of the redirect."""
    first = await node.http.get(url)
    assert first.status_code == 302, first.text
    file = await node.http.get(first.headers["Location"])
    assert file.status_code == 200, file.text
    return Image.open(BytesIO(file.content)), first.headers["Cache-Control"]


async def get_exact(node, url, kind, caching="public, max-age=3600"):
    """Request a file until it was made: a busy machine may need long to start the worker."""
    with trio.fail_after(30):
        while (found := await get(node, url))[1] == "no-store":
            await trio.sleep(0.05)
    assert (found[0].format, found[1]) == (kind, caching)
    return found[0]


async def made(node):
    """The number of files that the node has made."""
    text = (await node.admin.get("/metrics")).text
    return float(re.search(r"^heliograph_media_derived_total (.+)$", text, re.MULTILINE)[1])


@pytest.mark.slow
async def test_the_first_request_makes_a_file_and_posts_then_name_it(tmp_path, large):
    async with running(tmp_path / "node") as node:
        ada = await node.sign_up("ada")
        post = await ada.post_photo(large)
        urls = post["media"][0]["urls"]
        for size, edge in (("xlarge", 2048), ("xxlarge", 2600)):
            for form, kind in FORMATS.items():
                assert (await get_exact(node, urls[size][form], kind)).size[0] == edge
        assert (await get_exact(node, urls["large"]["avif"], "AVIF")).size[0] == 1080
        assert await made(node) == 7
        now = (await ada.call("GET", f"/v1/posts/{post['id']}"))["media"][0]["urls"]
        direct = await node.http.get(now["xlarge"]["avif"])
        assert direct.status_code == 200 and direct.headers["Content-Type"] == "image/avif"
        assert "immutable" in direct.headers["Cache-Control"]


@pytest.mark.slow
async def test_a_small_photo_has_no_larger_sizes(tmp_path):
    async with running(tmp_path / "node") as node:
        ada = await node.sign_up("ada")
        post = await ada.post_photo(picture())
        urls = post["media"][0]["urls"]
        assert (urls["xlarge"], urls["xxlarge"]) == (None, None)
        base = f"/media/{post['id']}/{post['media'][0]['id']}"
        image, _ = await get(node, f"{base}/xxlarge.jpeg")
        assert image.size == (64, 48)
        assert urls["small"]["avif"] == urls["large"]["avif"]
        for wrong in ("huge.jpeg", "large.png", "large", "large.jpeg.exe", "..%2Flarge.jpeg"):
            assert (await node.http.get(f"{base}/{wrong}")).status_code == 404


@pytest.mark.slow
async def test_meanwhile_the_next_smaller_size_is_shown_uncached(tmp_path, large, monkeypatch):
    monkeypatch.setattr("node.features.posts.derived_api.MADE_WITHIN_S", 0.0)
    async with running(tmp_path / "node") as node:
        ada = await node.sign_up("ada")
        urls = (await ada.post_photo(large))["media"][0]["urls"]
        for size, form, kind in (("xlarge", "avif", "WEBP"), ("xxlarge", "jpeg", "JPEG")):
            image, caching = await get(node, urls[size][form])
            assert (image.size[0], image.format, caching) == (1080, kind, "no-store")


async def test_waits_for_files_that_are_never_made_are_forgotten(tmp_path):
    files = DerivedFiles(None, None, None, None, tmp_path, lambda: 0)
    photo = Photo(1, 2)
    async with trio.open_nursery() as nursery:
        nursery.start_soon(files.wait, photo, "large.avif", 60)
        await trio.testing.wait_all_tasks_blocked()
        await files.wait(photo, "large.avif", 0)
        assert len(files._waiters) == 1  # the other one still waits
        nursery.cancel_scope.cancel()
    assert not files._waiters


@pytest.mark.slow
async def test_nothing_is_made_for_those_who_may_not_see_the_post(tmp_path, large):
    async with running(tmp_path / "node") as node:
        ada, eve = await node.sign_up("ada"), await node.sign_up("eve")
        await ada.call("PATCH", "/v1/users/me", json={"private": True})
        url = (await ada.post_photo(large))["media"][0]["urls"]["xlarge"]["webp"]
        bare = url.partition("?")[0]
        for other in (bare, bare.replace("xlarge", "large"), f"{url}x", url.replace("viewer=", "viewer=1")):
            assert (await node.http.get(other)).status_code == 404
        assert (await eve.ask("GET", bare)).status_code == 404
        assert await made(node) == 0
        made_for_ada = await get_exact(node, url, "WEBP", "private, no-store")  # by the signature in the URL
        assert made_for_ada.size[0] == 2048
        answer = await ada.ask("GET", bare)  # signed in
        assert (answer.status_code, answer.headers["Cache-Control"]) == (302, "private, no-store")
        assert "signature=" in answer.headers["Location"]
        await eve.follow(ada)
        assert (await eve.ask("GET", bare)).status_code == 404
        await ada.call("POST", f"/v1/follow-requests/{eve.id}/accept")
        assert (await eve.ask("GET", bare)).status_code == 302


@pytest.mark.slow
async def test_an_offered_original_can_be_downloaded_without_private_data(tmp_path):
    exif = Image.Exif()
    exif[0x010F] = "Secret Camera"
    exif[EXIF_ORIENTATION] = 6
    exif.get_ifd(0x8825)[1] = "N"
    data = encode(photo(300, 200), "jpeg", exif=exif.tobytes())
    async with running(tmp_path / "node") as node:
        ada = await node.sign_up("ada")
        post = await ada.post_photo(data)
        url = f"/media/{post['id']}/{post['media'][0]['id']}/original"
        assert (await node.http.get(url)).status_code == (await ada.ask("GET", url)).status_code == 404
        await ada.call("PATCH", f"/v1/posts/{post['id']}", json={"original_download": True})
        seen = (await node.http.get(f"/v1/posts/{post['id']}")).json()
        assert seen["media"][0]["urls"]["original"] == url
        answer = await node.http.get(url)
        assert answer.headers["Content-Disposition"] == f'attachment; filename="ada-{post["id"]}.jpg"'
        assert (answer.status_code, answer.headers["Cache-Control"]) == (200, "private, no-store")
        assert b"Secret" in data and b"Secret" not in answer.content
        one, other = Image.open(BytesIO(data)), Image.open(BytesIO(answer.content))
        assert one.tobytes() == other.tobytes() and other.getexif()[EXIF_ORIENTATION] == 6
        await ada.call("PATCH", f"/v1/posts/{post['id']}", json={"original_download": False})
        assert (await node.http.get(url)).status_code == 404


@pytest.mark.slow
async def test_a_large_original_is_stored_and_sent_in_parts(tmp_path):
    data = large_picture(PART_BYTES + 5_000)  # most of it in comments, which are removed
    noise = encode(Image.effect_noise((4_000, 3_000), 90).convert("RGB"), "jpeg", quality=98)
    assert len(noise) > PART_BYTES
    async with running(tmp_path / "node") as node:
        ada = await node.sign_up("ada")
        for original, expected in ((data, picture()), (noise, noise)):
            post = await ada.post_photo(original)
            await ada.call("PATCH", f"/v1/posts/{post['id']}", json={"original_download": True})
            answer = await node.http.get(f"/media/{post['id']}/{post['media'][0]['id']}/original")
            assert answer.status_code == 200, answer.text
            shown = [Image.open(BytesIO(one)).tobytes() for one in (answer.content, expected)]
            assert shown[0] == shown[1]


NEXT_SETTINGS = variant_specs.ENCODING_SETTINGS + 1
FIRST_SETTINGS = 1  # with other colours of HDR photos


@pytest.mark.slow
async def test_photos_of_the_last_release_are_made_again(tmp_path, monkeypatch):
    monkeypatch.setattr(variant_specs, "ENCODING_SETTINGS", FIRST_SETTINGS)
    async with running(tmp_path / "node") as node:
        ada = await node.sign_up("ada")
        await ada.post_photo(picture())
        monkeypatch.undo()
        path = "/v1/admin/media/remake"
        assert (await node.admin.post(path, json={})).status_code == 202
        with trio.fail_after(60):
            while (found := (await node.admin.get(path)).json())["state"] == "running":
                await trio.sleep(0.05)
        assert (found["made"], found["failed"]) == (1, 0)


@pytest.mark.slow
async def test_old_photos_are_made_again(tmp_path, monkeypatch):
    monkeypatch.setattr(remaker, "REST", 0.0)
    async with running(tmp_path / "node") as node:
        people = [await node.sign_up(name) for name in ("ada", "bob")]
        posts = [await person.post_photo(picture((number, 90, 90))) for number, person in enumerate(people)]
        path = "/v1/admin/media/remake"
        assert (await node.admin.get(path)).json()["state"] == "none"

        async def remake(**wanted):
            begun = await node.admin.post(path, json=wanted)
            assert begun.status_code == 202, begun.text
            with trio.fail_after(60):
                while (found := (await node.admin.get(path)).json())["state"] == "running":
                    await trio.sleep(0.05)
            assert found["state"] == "complete" and found["partitions"] == found["partitions_done"]
            return found["made"], found["failed"]

        assert await remake() == (0, 0), "they were just made with the present settings"
        monkeypatch.setattr(remake_actions, "ENCODING_SETTINGS", NEXT_SETTINGS)
        monkeypatch.setattr(variant_specs, "ENCODING_SETTINGS", NEXT_SETTINGS)
        assert await remake(username="bob") == (1, 0)
        assert await remake(since="2999-01-01") == (0, 0)
        assert await remake() == (1, 0)
        assert await remake() == (0, 0)
        for post in posts:
            again = (await node.http.get(f"/v1/posts/{post['id']}")).json()
            assert (await node.http.get(again["photo_url"])).status_code == 200
        for wrong, code in (({"since": "yesterday"}, 422), ({"username": "nobody"}, 404)):
            assert (await node.admin.post(path, json=wrong)).status_code == code
        assert (await node.admin.post(f"{path}/stop", json={})).json()["state"] == "complete"


@pytest.mark.slow
async def test_new_posts_get_avif_files_while_the_node_is_idle(tmp_path, monkeypatch):
    monkeypatch.setattr("node.features.media.derived_queue.POST_DELAY_S", 0.0)
    monkeypatch.setattr("node.features.media.derived_files.IDLE_INTERVAL_S", 0.05)
    load = [9.0]
    monkeypatch.setattr("node.features.media.derived_files.os.getloadavg", lambda: (load[0], 0, 0))
    async with running(tmp_path / "node") as node:
        ada = await node.sign_up("ada")
        post = await ada.post_photo(picture(size=(700, 500)))
        await trio.sleep(0.3)
        assert await made(node) == 0
        load[0] = 0.0
        with trio.fail_after(60):
            while await made(node) < 3:
                await trio.sleep(0.05)
        urls = (await ada.call("GET", f"/v1/posts/{post['id']}"))["media"][0]["urls"]
        assert all(len(urls[size]["avif"]) > 64 for size in ("small", "medium", "large"))


@pytest.mark.slow
async def test_a_focal_point_does_not_wait_for_a_remake(tmp_path, monkeypatch):
    monkeypatch.setattr(remaker, "REST", 1e6)  # a minute after each photo, as after a long video
    async with running(tmp_path / "node") as node:
        ada = await node.sign_up("ada")
        posts = [await ada.post_photo(encode(photo(600 + number, 300), "jpeg")) for number in range(3)]
        monkeypatch.setattr(remake_actions, "ENCODING_SETTINGS", NEXT_SETTINGS)
        monkeypatch.setattr(variant_specs, "ENCODING_SETTINGS", NEXT_SETTINGS)
        assert (await node.admin.post("/v1/admin/media/remake", json={})).status_code == 202
        await trio.sleep(1)  # the first photo is made
        (medium,) = posts[1]["media"]
        thumbnail = medium["urls"]["thumbnail"]["jpeg"].partition("?")[0]
        await ada.call("PATCH", f"/v1/media/{medium['id']}", json={"focus": {"x": 5, "y": 50}})
        with trio.fail_after(30):
            while thumbnail in (await ada.ask("GET", f"/v1/posts/{posts[1]['id']}")).text:
                await trio.sleep(0.1)


@pytest.mark.slow
async def test_a_remake_continues_after_a_restart(tmp_path, monkeypatch):
    path = "/v1/admin/media/remake"
    async with running(tmp_path / "node") as node:
        ada = await node.sign_up("ada")
        for number in range(3):
            await ada.post_photo(picture((number, 90, 90)))
        monkeypatch.setattr(remake_actions, "ENCODING_SETTINGS", NEXT_SETTINGS)
        monkeypatch.setattr(variant_specs, "ENCODING_SETTINGS", NEXT_SETTINGS)
        monkeypatch.setattr(remaker, "REST", 1e6)  # after the first photo, nothing happens before the restart
        assert (await node.admin.post(path, json={})).status_code == 202
    monkeypatch.setattr(remaker, "REST", 0.0)
    async with running(tmp_path / "node") as node:
        with trio.fail_after(60):
            while (found := (await node.admin.get(path)).json())["state"] != "complete":
                await trio.sleep(0.05)
        assert 2 <= found["made"] <= 3 and not found["failed"]
