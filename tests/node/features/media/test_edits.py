"""Edits, rights, temporary uploads and more formats, through the API."""

import zipfile
from io import BytesIO

import msgspec
import pytest
import trio
from PIL import Image

from cluster.members import meta_rows
from node.features.archives.documents import read_posts
from node.features.imports.formats import heliograph
from node.features.media.derived_commands import AddDerived, ReplaceVariants
from node.features.media.edit_commands import UNUSED_MS, DiscardMedium, EditPhoto, MakeTemporary
from node.features.media.upload_commands import ExpireUploads
from node.images import probe
from node.social import media as media_rows
from node.social.records import MediaMore, PhotoEdit
from tests.node.features.answers import problem
from tests.node.images.test_deep_samples import FIELDS, stored, tiff_file
from tests.node.images.test_more_formats import XMP, animation, halves, raw_file, saved
from tests.node.node_fixture import running
from tests.node.social.social_fixture import refused
from tests.wheels import needs_wheels

LEFT = {"crop": {"x": 0, "y": 0, "width": 0.45, "height": 1}}


async def uploaded(user, data):
    """Return the medium once it is processed."""
    promise = await user.call("POST", "/v1/media/upload", json={"content_type": "", "size": len(data)})
    await user.call("PUT", promise["upload_url"], content=data)
    with trio.fail_after(60):
        while (medium := await user.call("GET", f"/v1/media/{promise['media_id']}"))["state"] == "stored":
            await trio.sleep(0.02)
    return medium


def has_red(data):
    return Image.open(BytesIO(data)).convert("RGB").getextrema()[0][1] > 100


async def files_of(user, post):
    """Return all files of a post's photo that the user gets, by their final URLs."""
    urls = (await user.call("GET", f"/v1/posts/{post}"))["media"][0]["urls"]
    files = {}
    for url in (urls.pop("original"), *(url for size in urls.values() if size for url in size.values())):
        with trio.fail_after(60):
            while (answer := await user.ask("GET", url)).headers["Cache-Control"] == "no-store":
                await trio.sleep(0.05)
        url = answer.headers.get("Location", url)
        answer = await user.ask("GET", url)
        assert answer.status_code == 200, url
        files[url] = answer.content
    return files


@pytest.mark.slow
@pytest.mark.parametrize("audience", ["everyone", "followers"])
async def test_what_was_cropped_away_is_never_served_to_others(node, audience):
    ada, bob = await node.sign_up("ada"), await node.sign_up("bob")
    await bob.follow(ada)
    data = saved(halves(2600, 200), "JPEG")
    medium = (await uploaded(ada, data))["id"]
    body = {"media_ids": [medium], "original_download": True, "audience": audience}
    post = await ada.call("POST", "/v1/posts", json=body)
    avatar = (await ada.call("PATCH", "/v1/users/me", json={"avatar_media_id": medium}))["avatar_url"]
    before = await files_of(bob, post["id"])
    assert all(map(has_red, before.values()))

    edit = f"/v1/media/{medium}/edit"
    for method, path in (("PUT", edit), ("GET", f"/v1/media/{medium}/unedited")):
        problem(await bob.ask(method, path, **({"json": LEFT} if method == "PUT" else {})), 404, "not_found")
    problem(await ada.ask("PUT", edit, json={"crop": {**LEFT["crop"], "x": 0.6}}), 422, "invalid_field")
    edited = await ada.call("PUT", edit, json=LEFT)
    assert (edited["width"], edited["height"], edited["edit"]["crop"]) == (1170, 200, LEFT["crop"])
    await node.settled()
    for url in (avatar, *before):
        answer = await bob.ask("GET", url)
        assert answer.status_code == 404 or ("/original" in url and not has_red(answer.content)), url
    seen = await bob.call("GET", f"/v1/posts/{post['id']}")
    assert seen["media"][0]["placeholder"] != post["media"][0]["placeholder"]
    bundle = zipfile.ZipFile(BytesIO((await bob.ask("GET", f"/v1/posts/{post['id']}/download")).content))
    files = [*(await files_of(bob, post["id"])).values(), *map(bundle.read, bundle.namelist())]
    assert not any(map(has_red, [*files, (await bob.ask("GET", seen["user"]["avatar_url"])).content]))

    assert has_red((await ada.ask("GET", f"/v1/media/{medium}/unedited")).content)
    assert (await ada.call("PUT", edit, json={}))["width"] == 2600


@pytest.mark.slow
@needs_wheels
async def test_animations_raw_files_descriptions_and_credits(node, monkeypatch):
    ada = await node.sign_up("ada")
    await ada.call("PATCH", "/v1/users/me/preferences", json={"keep_credits": True})
    files = (animation("GIF"), raw_file(probe.CR3), saved(halves(), "JPEG", xmp=XMP), saved(halves(), "JXL"))
    media = [await uploaded(ada, data) for data in files]
    assert [medium["animation"] for medium in media] == ["loop", None, None, None]
    assert (media[2]["description"]["title"], media[3]["state"]) == ("Field", "ready")
    problem(await ada.ask("PUT", f"/v1/media/{media[0]['id']}/edit", json=LEFT), 409, "conflict")
    body = {"media_ids": [medium["id"] for medium in media], "original_download": True}
    post = await ada.call("POST", "/v1/posts", json=body)
    await node.settled()
    loop, raw, described, _ = (await node.http.get(f"/v1/posts/{post['id']}")).json()["media"]
    assert (await node.http.get(loop["video"]["mp4"])).headers["Content-Type"] == "video/mp4"
    assert (await node.http.get(raw["urls"]["original"])).headers["Content-Type"] == "image/jpeg"
    assert (await ada.ask("GET", post["media"][1]["urls"]["original"])).content == files[1]
    assert b"Ours" in (await node.http.get(described["urls"]["large"]["webp"])).content
    monkeypatch.setattr("node.features.video.support.missing", lambda: "there is none")
    assert (await uploaded(ada, animation("WEBP")))["animation"] == "still"


@pytest.mark.slow
async def test_authors_decide_about_downloads(node):
    ada, bob = await node.sign_up("ada"), await node.sign_up("bob")
    post = (await ada.post_photo(saved(halves(), "JPEG")))["id"]

    async def answers(user):
        paths = (f"/v1/users/{ada.id}/download", f"/v1/posts/{post}/download")
        return [(await user.ask("GET", path)).status_code for path in paths]

    assert await answers(bob) == [403, 200]
    for downloads, expected in (("profile", [200, 200]), ("offered", [403, 403])):
        await ada.call("PATCH", "/v1/users/me/preferences", json={"downloads": downloads})
        assert (await answers(bob), await answers(ada)) == (expected, [200, 200])


@pytest.mark.slow
async def test_uploads_that_nothing_shows_are_deleted(node):
    ada, bob = await node.sign_up("ada"), await node.sign_up("bob")
    media = [(await uploaded(ada, saved(halves(8 + number, 8), "PNG")))["id"] for number in range(21)]
    for medium in (media[0], media[20]):
        await ada.call("PUT", f"/v1/media/{medium}/temporary")
    problem(await ada.ask("POST", "/v1/posts", json={"media_ids": media[:21]}), 422, "invalid_field")
    assert len((await ada.call("POST", "/v1/posts", json={"media_ids": media[:20]}))["media"]) == 20
    problem(await ada.ask("DELETE", f"/v1/media/{media[0]}"), 409, "conflict")
    problem(await bob.ask("DELETE", f"/v1/media/{media[20]}"), 404, "not_found")
    await ada.call("DELETE", f"/v1/media/{media[20]}")
    problem(await ada.ask("GET", f"/v1/media/{media[20]}"), 404, "not_found")


def test_temporary_media_expire_unless_they_are_used(network, ann):
    posted, forgotten, discarded = media = [network.ready_medium(ann) for _ in range(3)]
    for medium in media:
        network.run(ann, MakeTemporary(ann, medium))
    network.album(ann, posted)
    network.run(ann, DiscardMedium(ann, discarded))
    network.now += UNUSED_MS + 1000
    network.run(ann, ExpireUploads())
    network.settle()
    network.check()
    assert network.medium(ann, posted).expires_ms == 0
    assert media_rows.get(network.rows, ann, forgotten) is None


def test_files_that_were_begun_before_an_edit_are_refused(network, ann):
    medium = network.ready_medium(ann)
    row = network.medium(ann, medium)
    network.run(ann, EditPhoto(ann, medium, PhotoEdit(turns=1), None, 3, 4, "", row.variants, None))
    refused("conflict", network.run, ann, AddDerived(ann, medium, row.original, ()))
    refused(
        "conflict",
        network.run,
        ann,
        ReplaceVariants(ann, medium, row.original, "", row.variants, MediaMore()),
    )
    network.run(ann, AddDerived(ann, medium, media_rows.source_of(network.medium(ann, medium)), ()))


def test_an_import_does_not_publish_what_was_cropped_away(network, ann):
    post = network.post(ann)
    medium = network.row(post).media[0]
    edit = PhotoEdit(crop=(0, 0, 5000, 5000))
    network.run(ann, EditPhoto(ann, medium.media, edit, None, 3, 4, "", medium.variants, None))
    ((archived, _),) = read_posts(network.rows, [post])
    (planned,) = heliograph.posts("", [msgspec.to_builtins(archived)])
    assert (planned.draft, planned.notes) == (True, ("not_cropped",))


@pytest.mark.slow
async def test_a_tiff_of_12_megapixels_with_16_bits_is_published_with_the_default_limits(node):
    ada = await node.sign_up("ada")
    data = tiff_file(stored(FIELDS).repeat(1500, 0).repeat(2000, 1), planar=True)
    assert len(data) > 72_000_000
    post = await ada.call("POST", "/v1/posts", json={"media_ids": [(await uploaded(ada, data))["id"]]})
    await node.settled()
    shown = Image.open(BytesIO((await ada.ask("GET", post["media"][0]["urls"]["large"]["jpeg"])).content))
    assert shown.getpixel((1000, 800)) == pytest.approx(tuple(FIELDS[1, 1]), abs=3)


@pytest.mark.slow
@pytest.mark.parametrize("level", [10, 11])
async def test_authors_learn_the_size_of_a_raw_files_preview(tmp_path, monkeypatch, level):
    monkeypatch.setattr(meta_rows, "supported_level", lambda _: level)
    async with running(tmp_path / "node") as node:
        ada = await node.sign_up("ada")
        files = (raw_file(probe.TIFF), raw_file(probe.RAF, 3000), saved(halves(), "TIFF"))
        media = [await uploaded(ada, data) for data in files]
        media[0] = await ada.call("PUT", f"/v1/media/{media[0]['id']}/edit", json=LEFT)
    previews = [{"width": 400, "height": 800, "small": True}, {"width": 1500, "height": 3000, "small": False}]
    assert [medium["raw_preview"] for medium in media] == ([*previews, None] if level == 11 else [None] * 3)
