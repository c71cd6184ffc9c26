"""Statuses, timelines and media, as apps use them."""

import re
from fractions import Fraction
from io import BytesIO

import av
import pytest
import trio
from PIL import Image

from node.features.mastodon import status_ids
from node.features.mastodon.posting import NewStatus
from tests.node.node_fixture import picture

STATUSES, HOME = "/api/v1/statuses", "/api/v1/timelines/home"
FIELDS = {
    str: "id uri created_at content visibility spoiler_text",
    bool: "sensitive favourited reblogged bookmarked muted",
    int: "replies_count reblogs_count favourites_count",
    list: "media_attachments mentions tags emojis",
    dict: "account",
}


def checked(status):
    assert all(type(status[name]) is kind for kind, names in FIELDS.items() for name in names.split())
    assert re.fullmatch(r"[-\d]{10}T[:\d]{8}\.\d{3}Z", status["created_at"])
    return status


async def upload(user, data=None, **form):
    return await user.call("POST", "/api/v1/media", files={"file": data or picture()}, data=form)


async def post(user, **form):
    return await user.call("POST", STATUSES, data={"media_ids[]": (await upload(user))["id"], **form})


async def ids(user, path, **query):
    return [checked(status)["id"] for status in await user.call("GET", path, params=query)]


@pytest.mark.slow
async def test_a_status_from_its_upload_to_its_deletion(node):
    ada, bob = await node.sign_up("ada"), await node.sign_up("bob")
    await bob.follow(ada)
    photo = await upload(ada, picture(size=(2400, 1200)), description="Red", focus="0.5,-0.2")
    assert (photo["description"], photo["meta"]["focus"]) == ("Red", {"x": 0.5, "y": -0.2})
    new = {"status": "Hi", "spoiler_text": "Food", "media_ids": [photo["id"]], "visibility": "private"}
    once = {"json": new, "headers": {"Idempotency-Key": "a"}}
    status = checked(await ada.call("POST", STATUSES, **once))
    assert (await ada.call("POST", STATUSES, **once))["id"] == status["id"]
    assert (status["content"], status["spoiler_text"], status["sensitive"]) == ("<p>Hi</p>", "Food", True)
    path = f"{STATUSES}/{status['id']}"
    change = {"status": "Ho", "spoiler_text": "", "sensitive": False, "visibility": "public"}
    for refused in ({"visibility": "direct"}, {"media_ids": []}):
        assert (await ada.ask("PUT", path, json=change | refused)).status_code == 422
    edited = await ada.call("PUT", path, json=change)
    assert (edited["visibility"], edited["sensitive"]) == ("private", False) and edited["edited_at"]
    assert (await ada.call("GET", f"{path}/source"))["text"] == "Ho"
    await node.settled()
    shown = (await bob.call("GET", HOME))[0]["media_attachments"][0]
    for url, size in ((shown["url"], (2048, 1024)), (shown["preview_url"], (640, 320))):
        assert Image.open(BytesIO((await node.http.get(url)).content)).size == size
    assert Image.open(BytesIO((await node.http.get(status["account"]["header"])).content)).size == (1, 1)
    assert (await node.http.get(shown["url"].replace(bob.id, ada.id))).status_code == 404
    await bob.call("DELETE", f"/v1/follows/{ada.id}")
    assert (await node.http.get(shown["url"])).status_code == 404
    assert (await ada.call("DELETE", path))["text"] == "Ho"
    assert (await ada.ask("GET", path)).status_code == 404


def test_a_retry_has_the_fingerprint_that_nodes_of_level_10_compute():
    assert NewStatus(status="Hi").fingerprint() == (
        b'{"status":"Hi","spoiler_text":null,"sensitive":null,"media_ids":[],"media_attributes":[],'
        b'"poll":null,"in_reply_to_id":"","visibility":"","scheduled_at":"","local_only":false}'
    )


@pytest.mark.slow
async def test_replies_and_reactions_widen_no_audience(node):
    ada, bob = await node.sign_up("ada"), await node.sign_up("bob")
    status = await post(ada)
    path, reply = f"{STATUSES}/{status['id']}", {"status": "Nice", "in_reply_to_id": status["id"]}
    photo = {"media_ids": [(await upload(bob))["id"]]}
    for refused in (
        {"status": "text"}, {**reply, "visibility": "private"}, {**reply, "visibility": "direct"},
        {**photo, "visibility": "unlisted"}, {**photo, "poll": {"options": ["a"]}}, {**reply, **photo},
    ):  # fmt: skip
        answer = await bob.ask("POST", STATUSES, json=refused)
        assert answer.status_code == 422 and answer.json()["error"].endswith(".")
    direct = await bob.call("POST", STATUSES, json={**reply, "status": "@ada psst", "visibility": "direct"})
    assert checked(direct)["visibility"] == "direct"
    first = checked(await bob.call("POST", STATUSES, json=reply))
    second = await ada.call("POST", STATUSES, json={"status": "Thanks", "in_reply_to_id": first["id"]})
    assert (await ada.call("GET", f"{path}/context"))["descendants"][1:] == [second]
    above = (await ada.call("GET", f"{STATUSES}/{second['id']}/context"))["ancestors"]
    assert [one["id"] for one in above] == [status["id"], first["id"]]
    for verb, flag in (("favourite", "favourited"), ("bookmark", "bookmarked")):
        assert (await bob.call("POST", f"{path}/{verb}"))[flag]
        await node.settled()
        assert await ids(bob, f"/api/v1/{verb}s") == [status["id"]]
        assert not (await bob.call("POST", f"{path}/un{verb}"))[flag]
    repost = checked(await bob.call("POST", f"{path}/reblog"))
    assert repost["reblog"]["reblogged"] and repost["reblog"]["reblogs_count"] == 1
    await node.settled()
    assert await ids(bob, HOME) == [repost["id"]]
    assert await ids(ada, f"/api/v1/accounts/{bob.id}/statuses") == [repost["id"], first["id"]]
    assert [one["id"] for one in await ada.call("GET", f"{path}/reblogged_by")] == [bob.id]
    assert (await bob.call("POST", f"{STATUSES}/{repost['id']}/unreblog"))["reblogs_count"] == 0
    assert (await ada.call("POST", f"{path}/pin"))["pinned"]
    assert await ids(bob, f"/api/v1/accounts/{ada.id}/statuses", pinned="true") == [status["id"]]


@pytest.mark.slow
async def test_a_private_post_keeps_a_narrower_default_audience(node):
    ada, bob = await node.sign_up("ada"), await node.sign_up("bob")
    await bob.follow(ada)
    await ada.call("PATCH", "/v1/users/me/preferences", json={"audience": "me"})
    usual = (await ada.call("GET", "/api/v1/preferences"))["posting:default:visibility"]
    status = await post(ada, visibility=usual)
    assert (await bob.ask("GET", f"{STATUSES}/{status['id']}")).status_code == 404


@pytest.mark.slow
async def test_the_photo_of_a_reported_message_ends_with_the_message(node):
    ada, bob = await node.sign_up("ada"), await node.sign_up("bob")
    await bob.follow(ada)
    sent = await post(ada, status="@bob look", visibility="direct")
    url = sent["media_attachments"][0]["preview_url"]
    assert (await node.http.get(url)).status_code == 200
    conversation = sent["url"].rpartition("/")[2]
    report = {"kind": "message", "id": sent["id"], "conversation_id": conversation, "category": "spam"}
    await bob.call("POST", "/v1/reports", json=report)
    await node.settled()
    await ada.call("DELETE", f"/v1/conversations/{conversation}/messages/{sent['id']}")
    await node.settled()
    assert (await node.http.get(url)).status_code == 404


@pytest.mark.slow
async def test_uploads_and_scheduled_posts_are_changed_only_by_their_owner(node):
    ada, bob = await node.sign_up("ada"), await node.sign_up("bob")
    photo = await ada.call("POST", "/api/v2/media", files={"file": picture()})
    path = f"/api/v1/media/{photo['id']}"
    await ada.call("PUT", path, data={"description": "Red", "focus": "0.5,0"})
    shown = await ada.call("GET", path)
    assert (shown["description"], shown["meta"]["focus"]["x"]) == ("Red", 0.5) and shown["url"]
    new = {"media_ids": [photo["id"]], "scheduled_at": "2099-01-01T00:00:00Z"}
    planned = f"/api/v1/scheduled_statuses/{(await ada.call('POST', STATUSES, json=new))['id']}"
    later = {"scheduled_at": "2099-02-01T00:00:00.000Z"}
    assert (await ada.call("PUT", planned, json=later))["scheduled_at"] == later["scheduled_at"]
    for method, address in (("GET", path), ("PUT", path), ("GET", planned), ("PUT", planned)):
        assert (await bob.ask(method, address, params=later)).status_code == 404


@pytest.mark.slow
async def test_changes_of_a_scheduled_status_are_kept_or_refused(node):
    ada = await node.sign_up("ada")
    planned = await post(ada, status="Old", scheduled_at="2099-01-01T00:00:00Z")
    path, photo = f"/api/v1/scheduled_statuses/{planned['id']}", planned["media_attachments"][0]["id"]
    await ada.call("PUT", f"/api/v1/media/{photo}", data={"description": "Red", "focus": "0.5,0"})
    [shown] = (await ada.call("GET", path))["media_attachments"]
    assert (shown["description"], shown["meta"]["focus"]["x"]) == ("Red", 0.5)
    change = {"status": "New", "media_attributes": [{"id": photo, "description": "Blue", "focus": "1,0"}]}
    changed = await ada.call("PUT", path, json=change | {"scheduled_at": "2099-02-01T00:00:00Z"})
    [shown] = changed["media_attachments"]
    assert (shown["description"], shown["meta"]["focus"]["x"]) == ("Blue", 1)
    assert (changed["params"]["text"], changed["scheduled_at"][:7]) == ("New", "2099-02")
    for refused in ({"visibility": "private"}, {"in_reply_to_id": "5", "status": "Reply"}):
        assert (await ada.ask("PUT", path, json=refused)).status_code == 422
    kept = await ada.call("PUT", path, json={"in_reply_to_id": None, "scheduled_at": "2099-03-01T00:00:00Z"})
    assert kept["params"]["text"] == "New"


@pytest.mark.slow
async def test_a_description_reaches_a_draft_and_is_refused_for_a_published_photo(node):
    ada = await node.sign_up("ada")
    photo = (await upload(ada))["id"]
    draft = await ada.call("POST", "/v1/posts", json={"media_ids": [photo], "draft": True})
    await ada.call("PUT", f"/api/v1/media/{photo}", data={"description": "Red"})
    published = await ada.call("PATCH", f"/v1/posts/{draft['id']}", json={"draft": False})
    assert published["media"][0]["alt"] == "Red"
    await ada.call("PUT", f"/api/v1/media/{photo}", data={"description": "Red"})
    refusal = await ada.ask("PUT", f"/api/v1/media/{photo}", data={"description": "Blue"})
    assert refusal.is_client_error and "Edit its post" in refusal.text


@pytest.mark.slow
async def test_a_scheduled_post_appears_above_what_was_read(node, monkeypatch):
    ada = await node.sign_up("ada")
    planned = await post(ada, status="#later", scheduled_at="2099-01-01T00:00:00Z")
    assert await ada.call("GET", "/api/v1/scheduled_statuses") == [planned]
    first, second, third = [(await post(ada))["id"] for _ in range(3)]
    await ada.call("PATCH", f"/v1/posts/{planned['id']}", json={"draft": False})
    await ada.call("DELETE", f"{STATUSES}/{first}")
    (late,) = await ids(ada, HOME, min_id=third)
    with trio.fail_after(15):  # until the index has followed
        while await ids(ada, "/api/v1/timelines/tag/later") != [late]:
            await trio.sleep(0.05)
    for path in (HOME, "/api/v1/timelines/public", f"/api/v1/accounts/{ada.id}/statuses"):
        assert await ids(ada, path, min_id=first, limit=2) == [third, second]
        assert await ids(ada, path, since_id=first, limit=2) == [late, third]
        assert await ids(ada, path, max_id=third) == [second]
    links = (await ada.ask("GET", HOME, params={"limit": 1})).headers["Link"]
    start = f"<{node.url}{HOME}?limit=1"
    assert links == f'{start}&max_id={late}>; rel="next", {start}&min_id={late}>; rel="prev"'
    monkeypatch.setattr(status_ids, "SCANNED_MAX", 1)
    assert (await ada.call("GET", f"{STATUSES}/{late}"))["tags"][0]["name"] == "later"


def long_video(seconds, rate):
    file = BytesIO()
    with av.open(file, "w", format="mp4") as container:
        video = container.add_stream("libx264", rate, width=64, height=48, options={"g": "20"})
        sound = container.add_stream("aac", 8000, layout="mono")
        for number in range(seconds * rate):
            container.mux(
                video.encode(av.VideoFrame.from_image(Image.new("RGB", (64, 48), (number % 256, 0, 0))))
            )
        silence = av.AudioFrame("s16", "mono", seconds * 8000)
        silence.planes[0].update(bytes(silence.planes[0].buffer_size))
        silence.sample_rate, silence.pts, silence.time_base = 8000, 0, Fraction(1, 8000)
        container.mux([*video.encode(None), *sound.encode(silence), *sound.encode(None)])
    return file.getvalue()


@pytest.mark.slow
async def test_a_long_video_is_one_ordinary_file_with_sound(node):
    ada = await node.sign_up("ada")
    video = await upload(ada, long_video(62, 5))
    (shown,) = (await ada.call("POST", STATUSES, json={"media_ids": [video["id"]]}))["media_attachments"]
    whole = (await node.http.get(shown["url"])).content
    assert shown["type"] == "video" and b"moof" not in whole and whole.index(b"moov") < whole.index(b"mdat")
    assert (await node.http.get(shown["url"], headers={"Range": "bytes=100-9000"})).content == whole[100:9001]
    with av.open(BytesIO(whole)) as container:
        times = [frame.time for frame in container.decode(video=0)]
    assert times == pytest.approx([number / 5 for number in range(310)], abs=0.01)
    with av.open(BytesIO(whole)) as container:
        assert sum(frame.samples / frame.rate for frame in container.decode(audio=0)) == pytest.approx(
            62, abs=0.3
        )
