"""What apps learn about the site is true, and within the ranges that they can handle."""

from io import BytesIO

import av
import pytest
import trio
from PIL import Image

from cluster.clock import now_s
from node.features.mastodon import instance_views
from node.features.mastodon.attachments import NO_PICTURE, NO_POST, attachment
from node.features.video import inspection
from node.images import decode, probe
from node.social.records import PostMedia, ShownMore
from tests.node.features.mastodon.test_people import API, TIME, has_types, ids, indexed
from tests.node.node_fixture import POLL_S, SETTLED_TIMEOUT_S, picture, running

DAY_S = 86400


async def instances(node):
    return [(await node.http.get(f"/api/{version}/instance")).json() for version in ("v1", "v2")]


def numbers_in(value):
    if isinstance(value, dict | list):
        return [
            n for part in (value.values() if isinstance(value, dict) else value) for n in numbers_in(part)
        ]
    return [value] if type(value) is int else []


def animation(form, frame_ms=100, size=(65, 49)):
    first, *others = (Image.new("RGB", size, (80 * number, 90, 40)) for number in range(3))
    first.save(file := BytesIO(), form, save_all=True, append_images=others, duration=frame_ms)
    return file.getvalue()


async def processed(user, data, version="v2", **form):
    upload = await user.call("POST", f"/api/{version}/media", files={"file": data}, data=form)
    with trio.fail_after(SETTLED_TIMEOUT_S):
        while upload["url"] is None:
            await trio.sleep(POLL_S)
            upload = await user.call("GET", f"{API}/media/{upload['id']}")
    return upload


@pytest.mark.parametrize(
    ("setting", "limits"),
    [(None, (256 << 20, 2**31 - 1)), (8 << 30, (512 << 20, 2**31 - 1)), (1 << 20, (1 << 20, 1 << 20))],
)
async def test_limits_fit_into_32_bits(tmp_path, setting, limits):
    flags = [f"media.{kind}_bytes_max={setting}" for kind in ("photo", "video") if setting]
    async with running(tmp_path / "node", *flags) as node:
        for instance in await instances(node):
            assert all(0 <= number < 2**31 for number in numbers_in(instance))
            media, polls = (instance["configuration"][name] for name in ("media_attachments", "polls"))
            assert (media["image_size_limit"], media["video_size_limit"]) == limits
            assert min(numbers_in(media)) > 0 and "image/heif" in media["supported_mime_types"]
            assert polls["max_options"] == 0 < polls["min_expiration"] <= DAY_S <= polls["max_expiration"]


def test_limits_are_those_of_the_workers():
    assert instance_views.IMAGE_PIXELS_MAX == decode.DEEP_PIXELS_MAX
    assert instance_views.VIDEO_PIXELS_MAX == inspection.PIXELS_MAX
    assert all(map(probe.declared, instance_views.OTHER_IMAGE_TYPES))


def test_an_unprocessed_video_has_a_preview():
    fields = dict.fromkeys(PostMedia.__struct_fields__) | {"media": 1, "type": "video/mp4"}
    shown = attachment(None, "", NO_POST, 2, PostMedia(**fields), ShownMore())
    assert (shown.type, shown.url, shown.preview_url) == ("video", None, NO_PICTURE)


@pytest.mark.slow
async def test_animations_are_loops(node):
    ada = await node.sign_up("ada")
    for data, version, visibility, focus in (
        (animation("GIF"), "v2", "public", ""),
        (animation("PNG", size=(1500, 701)), "v1", "private", ""),
        (animation("WEBP"), "v2", "public", "0.5,0.5"),
    ):
        upload = await processed(ada, data, version, focus=focus)
        new = {"media_ids": [upload["id"]], "visibility": visibility}
        status = await ada.call("POST", f"{API}/statuses", json=new)
        await node.settled()
        for shown in (upload, *status["media_attachments"]):
            assert (shown["type"], shown["meta"]["duration"]) == ("gifv", 0.3)
            file, preview = [await node.http.get(shown[name]) for name in ("url", "preview_url")]
            assert [got.headers["content-type"] for got in (file, preview)] == ["video/mp4", "image/jpeg"]
            with av.open(BytesIO(file.content)) as video:
                sizes = [f"{frame.width}x{frame.height}" for frame in video.decode(video=0)]
            assert sizes == 3 * [shown["meta"]["original"]["size"]]
            assert (await node.http.get(shown["url"], headers={"Range": "bytes=0-1"})).status_code == 206
    for data in (animation("GIF", frame_ms=30_000), picture(form="GIF")):
        still = await processed(ada, data)
        assert still["type"] == "image"
        assert (await node.http.get(still["url"])).headers["content-type"] == "image/jpeg"


@pytest.mark.slow
async def test_hashtags_and_numbers_count_public_posts(node):
    ada, bob, eve = [await node.sign_up(name) for name in ("ada", "bob", "eve")]
    for author in (ada, ada, bob):
        post = await author.post_photo(caption="#lake")
        await eve.call("POST", f"/v1/posts/{post['id']}/like")
    await eve.post_photo(caption="#lake", audience="followers")
    await node.settled()
    await indexed(eve, 3)
    with trio.fail_after(2 * SETTLED_TIMEOUT_S):
        while not (tags := await eve.call("GET", f"{API}/trends/tags")):
            await trio.sleep(POLL_S)
    tags += [await eve.call("POST", f"{API}/tags/lake/follow"), await eve.call("GET", f"{API}/tags/lake")]
    tags += await eve.call("GET", f"{API}/followed_tags")
    for text in ("lake", f"{node.url}/tags/lake"):
        tags += (await eve.call("GET", "/api/v2/search", params={"q": text}))["hashtags"]
    assert len(tags) == 6
    for history in (tag["history"] for tag in tags):
        has_types(history[0], day=str, uses=str, accounts=str)
        today = int(history[0]["day"])
        assert today % DAY_S == 0 and 0 <= now_s() - today < DAY_S + 60
        assert [int(day["day"]) for day in history] == [today - age * DAY_S for age in range(7)]
        assert sum(int(day["uses"]) for day in history) == 3
        assert all(day["accounts"] == "2" for day in history if day["uses"] == "3")  # unless midnight passed
    assert [day["uses"] for day in (await eve.call("GET", f"{API}/tags/sea"))["history"]] == 7 * ["0"]
    old, new = await instances(node)
    assert old["stats"] == {"user_count": 3, "status_count": 3, "domain_count": 0}
    assert new["usage"]["users"]["active_month"] == 2


async def test_announcements_are_for_members(node):
    ada, path = await node.sign_up("ada"), f"{API}/announcements"
    sent = await node.admin.post("/v1/admin/announcements", json={"title": "<Fair>", "text": "Ask @ada"})
    [shown] = await ada.call("GET", path)
    has_types(shown, all_day=bool, tags=list, emojis=list, reactions=list, statuses=list)
    assert shown["id"] == sent.json()["id"] and "&lt;Fair&gt;" in shown["content"] and not shown["read"]
    assert ids(shown["mentions"]) == [ada.id] and TIME.fullmatch(shown["updated_at"])
    assert (await node.http.get(path)).json() == []
    assert (await ada.ask("PUT", f"{path}/{shown['id']}/reactions/x")).status_code == 422
    await ada.call("POST", f"{path}/{shown['id']}/dismiss")
    assert (await ada.call("GET", path))[0]["read"]
    assert await ada.call("GET", f"{path}?with_dismissed=false") == []


@pytest.mark.slow
async def test_texts_and_conditions_of_sign_up(node):
    assert (await node.http.get(f"{API}/instance/privacy_policy")).status_code == 404
    texts = {"privacy": "No <ads>", "terms": "Be fair", "legal-notice": "By Ada", "minimum-age": "16"}
    for name, text in texts.items():
        (await node.admin.post(f"/v1/admin/site/texts/{name}", json={"text": text})).raise_for_status()
    await node.admin.post("/v1/admin/site", json={"welcome": "Hello", "invitations_each": 2})
    for path, content in {
        "privacy_policy": "<p>No &lt;ads&gt;</p>",
        "terms_of_service": "<p>Be fair</p>",
        "extended_description": "<p>Hello</p><p>By Ada</p>",
    }.items():
        assert (await node.http.get(f"{API}/instance/{path}")).json()["content"] == content
    old, new = await instances(node)
    assert new["registrations"]["min_age"] == 16 and old["invites_enabled"]
    for url in (new["configuration"]["urls"]["terms_of_service"], new["registrations"]["url"]):
        assert (await node.http.get(url)).status_code == 200
    await node.admin.post("/v1/admin/site", json={"sign_up": "closed"})
    old, new = await instances(node)
    assert not (old["invites_enabled"] or old["registrations"] or new["registrations"]["enabled"])


async def test_familiar_followers_are_hidden_with_all_followers(node):
    ada, bob, eve = [await node.sign_up(name) for name in ("ada", "bob", "eve")]
    await ada.follow(bob)
    await bob.follow(eve)
    await node.settled()
    path = f"{API}/accounts/familiar_followers?id[]={eve.id}&id[]={2**63 - 2}"
    assert [ids(entry["accounts"]) for entry in await ada.call("GET", path)] == [[bob.id], []]
    await eve.call("PATCH", f"{API}/accounts/update_credentials", json={"locked": True})
    assert [entry["accounts"] for entry in await ada.call("GET", path)] == [[], []]
