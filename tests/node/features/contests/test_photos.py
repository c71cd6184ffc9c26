"""The private uploads of entries, and the files that contests make of them."""

import random
from io import BytesIO

import pytest
from PIL import Image

from node.images import derived
from node.images.derived import SRGB_PROFILE, make_derived
from node.images.variant_specs import contest_file_name
from node.images.web_colours import P3_PROFILE
from node.social.entry_photos import LOCKED
from node.social.records import PhotoEdit
from storage.part_list import PART_BYTES
from tests.buckets import error
from tests.node.features.contests.clubs import enter, send_entry
from tests.node.features.contests.entrants import CREATOR, club, credited, entries_of, moderate, uploads_of
from tests.node.features.imports.test_moves import at_terminal, processed, typed
from tests.node.features.offload.test_offload import AT_ONCE, files, store, until  # noqa: F401
from tests.node.images.test_colours import PQ, as_hdr, deep_heic, difference, scene
from tests.node.node_fixture import large_picture, picture, running
from tests.node.web.visitors import Visitor


def fitted(folder, data):
    (folder / "source").write_bytes(data)
    names = (contest_file_name(480, 320),)
    return (
        make_derived(folder / "source", folder, names, edit=PhotoEdit(credits=True)).made[0].path.read_bytes()
    )


def saved(image, form):
    image.save(file := BytesIO(), form)
    return file.getvalue()


@pytest.mark.parametrize(
    ("size", "orientation", "expected"),
    [
        ((2000, 1000), 1, (480, 240)),
        ((2000, 1000), 6, (160, 320)),
        ((60, 40), 1, (60, 40)),
        ((2000, 1), 1, (480, 1)),
    ],
)
def test_a_file_fits_the_box_upright_and_without_metadata(tmp_path, size, orientation, expected):
    data = fitted(tmp_path, credited(size=size, orientation=orientation, comment=CREATOR))
    image = Image.open(BytesIO(data))
    assert image.size == expected and CREATOR.encode() not in data
    assert [name for name, _ in image.applist] == ["APP0", "APP2"]


def test_colours_become_srgb(tmp_path):
    for data, expected in (
        (credited((200, 100, 50), icc_profile=P3_PROFILE), (215, 93, 31)),
        (saved(Image.new("CMYK", (8, 8), (0, 255, 255, 0)), "JPEG"), (255, 0, 0)),
        (saved(Image.new("LA", (8, 8)), "PNG"), (255, 255, 255)),
    ):
        image = Image.open(BytesIO(fitted(tmp_path, data)))
        assert image.getpixel((4, 4)) == pytest.approx(expected, abs=3)
        assert image.info["icc_profile"] == SRGB_PROFILE


@pytest.mark.slow
def test_an_hdr_photo_looks_like_its_sdr_version(tmp_path):
    data = fitted(tmp_path, deep_heic(as_hdr(scene(), "pq"), scene().size, **PQ))
    assert difference(Image.open(BytesIO(data)), scene()) < 5


def test_a_noisy_file_needs_no_parts(tmp_path, monkeypatch):
    monkeypatch.setattr(derived, "PART_BYTES", PART_BYTES // 256)  # as much for each pixel as at 4096 × 4096
    noise = Image.frombytes("RGB", (256, 256), random.Random(1).randbytes(3 * 256 * 256))
    assert len(fitted(tmp_path, saved(noise, "PNG"))) <= derived.PART_BYTES


@pytest.mark.slow
async def test_a_copy_keeps_crop_and_cover_and_outlives_its_post(node):
    host, ada, contest = await club(node)
    post = await ada.post_photo()
    crop = {"x": 0, "y": 0, "width": 0.5, "height": 1}
    await ada.call("PUT", f"/v1/media/{post['media'][0]['id']}/edit", json={"crop": crop})
    await moderate(node, "sensitive", post["id"])
    body = {"title": "Copy", "post_id": post["id"]}
    assert (await host.ask("POST", f"{contest}/entries", json=body)).status_code == 403
    assert (await ada.ask("POST", f"{contest}/entries", json=body | {"media_id": "1"})).status_code == 422
    entry = await ada.call("POST", f"{contest}/entries", json=body)
    assert entry["sensitive"] and (await send_entry(ada, contest, "File", picture())).status_code == 409
    await moderate(node, "hide", post["id"])
    assert "withhold" in (await ada.ask("POST", f"{contest}/entries", json=body)).text
    await ada.call("DELETE", f"/v1/posts/{post['id']}")
    for url in (entry["photo_url"], entry["thumbnail_url"]):
        answer = await host.ask("GET", url)
        assert Image.open(BytesIO(answer.content)).size == (32, 48) and "last-modified" not in answer.headers
        assert (
            await host.ask("GET", url, headers={"If-None-Match": answer.headers["etag"]})
        ).status_code == 304
        assert (await node.http.get(url)).status_code == 401


@pytest.mark.slow
async def test_the_post_is_locked_until_the_contest_is_deleted(node):
    host, ada, contest = await club(node)
    await enter(ada, contest, "Rain")
    [post], album = await uploads_of(ada), await ada.call("POST", "/v1/albums", json={"title": "Trip"})
    path, media_id = f"/v1/posts/{post['id']}", post["media"][0]["id"]
    uses = (
        ("PATCH", path, {"audience": "everyone"}),
        ("PATCH", path, {"caption": "@host"}),
        ("PUT", f"{path}/people", {"people": [{"user_id": host.id, "media_id": media_id, "x": 1, "y": 1}]}),
        ("PUT", f"/v1/media/{media_id}/edit", {"rotate": 90}),
        ("POST", "/v1/posts", {"media_ids": [media_id]}),
        ("POST", "/v1/stories", {"media_id": media_id}),
        ("PATCH", "/v1/users/me", {"avatar_media_id": media_id}),
        ("POST", "/v1/guest-links", {"post_id": post["id"]}),
        ("POST", f"/v1/albums/{album['id']}/photos", {"post_ids": [post["id"]]}),
    )
    for method, target, body in uses:
        assert LOCKED in (await ada.ask(method, target, json=body)).text, target
    assert not await uploads_of(ada, unused="true")
    await host.call("DELETE", contest)
    assert await uploads_of(ada, unused="true")
    for method, target, body in uses:
        await ada.call(method, target, json=body)


@pytest.mark.slow
async def test_deleting_the_post_withdraws_the_entry_and_spares_an_album(node):
    _, ada, contest = await club(node, entry_limit=1)
    await enter(ada, contest, "Rain", picture())
    [post], album = await uploads_of(ada), await ada.call("POST", "/v1/albums", json={"title": "Trip"})
    await ada.call("POST", f"/v1/albums/{album['id']}/uploads", files={"photo": ("a.jpg", picture())})
    async with Visitor(node) as browser:
        await browser.sign_in("ada")
        assert "Deleting it withdraws the entry" in (await browser.get(f"/p/{post['id']}")).text
    await ada.call("DELETE", f"/v1/posts/{post['id']}")
    assert len(await uploads_of(ada)) == 1 and not await entries_of(ada, contest)
    await enter(ada, contest, "Rain", picture())


@pytest.mark.slow
async def test_an_archive_restores_an_entry_as_a_private_upload(node, tmp_path):
    host, ada, contest = await club(node)
    await enter(ada, contest, "Rain")
    await typed(await at_terminal(ada, tmp_path / "old"), "export", "--output", tmp_path / "ada.zip")
    for user in (ada, host):
        await typed(await at_terminal(user, tmp_path / user.name), "import", tmp_path / "ada.zip")
        await processed(user)
        assert [post["audience"] for post in await uploads_of(user)] == ["me"]
    assert len(await entries_of(ada, contest)) == 1


@pytest.mark.slow
async def test_a_large_original_in_a_bucket_is_copied_and_its_files_made_on_demand(
    tmp_path, store, monkeypatch  # noqa: F811
):  # fmt: skip
    monkeypatch.setattr("node.features.contests.entry_actions.request_files", lambda *_: True)
    async with running(tmp_path / "node", *store.flags, *AT_ONCE) as node:
        host, ada, contest = await club(node)
        post = await ada.post_photo(photo := large_picture(PART_BYTES + 1000))
        await until(lambda: not files(node))
        entry = await ada.call("POST", f"{contest}/entries", json={"title": "Copy", "post_id": post["id"]})
        assert "already entered" in (await send_entry(ada, contest, "File", photo)).text
        for _ in range(2):
            assert SRGB_PROFILE in (await host.ask("GET", entry["photo_url"])).content
            await until(lambda: not files(node))
        await node.http.get(post["media"][0]["urls"]["original"])  # takes its place in the cache
        store.fault = lambda request: error(403, "AccessDenied")
        assert "this entry cannot be read now" in (await host.ask("GET", entry["photo_url"])).text
