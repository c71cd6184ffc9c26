"""Dates, licences, facts, drafts and changes of albums through the API."""

from datetime import UTC, datetime, timedelta

import pytest
import trio
from structlog.testing import capture_logs

from tests.node.features.albums.test_uploads import new_album, send
from tests.node.features.answers import problem
from tests.node.features.wall_clock import LATER_S, advance_clock
from tests.node.images.sample_images import encode, photo
from tests.node.images.test_photo_facts import tags

CAMERA = tags(x010F="Canon", x0110="Canon EOS R5", x829D=2.8, x8827=400, x9003="2024:05:17 18:30:05")


async def uploaded(user, seed=1):
    data = encode(photo(300, 200, seed), "jpeg", exif=CAMERA)
    promise = await user.call(
        "POST", "/v1/media/upload", json={"content_type": "image/jpeg", "size": len(data)}
    )
    await user.ask("PUT", promise["upload_url"], content=data)
    with trio.fail_after(30):
        while (await user.call("GET", f"/v1/media/{promise['media_id']}"))["state"] != "ready":
            await trio.sleep(0.05)
    return promise["media_id"]


@pytest.mark.slow
async def test_a_post_with_all_options(node):
    ada, bob = await node.sign_up("ada"), await node.sign_up("bob")
    medium = await uploaded(ada)
    wanted = {"date": "1954-07", "license": "CC-BY-4.0", "show_facts": ["camera"], "original_download": True}
    post = await ada.call("POST", "/v1/posts", json={"media_ids": [medium], **wanted})
    seen = await bob.call("GET", f"/v1/posts/{post['id']}")
    assert {name: seen[name] for name in ("date", "show_facts", "original_download", "draft")} == {
        "date": "1954-07", "show_facts": ["camera"], "original_download": True, "draft": False,
    }  # fmt: skip
    assert seen["license"]["url"] == "https://creativecommons.org/licenses/by/4.0/"
    facts = seen["media"][0]["facts"]
    assert facts["camera"] == "Canon EOS R5"
    assert facts["iso"] is facts["taken"] is None
    own = await ada.call("GET", f"/v1/media/{medium}")
    assert (own["facts"]["iso"], own["facts"]["aperture"], own["facts"]["taken"]) == (
        400,
        2.8,
        "2024-05-17T18:30:05",
    )
    assert (await bob.ask("GET", f"/v1/media/{medium}")).status_code == 404
    changed = await ada.call("PATCH", f"/v1/posts/{post['id']}", json={"date": None, "show_facts": []})
    assert (changed["date"], changed["media"][0]["facts"]) == (None, None)
    for body in (
        {"date": "soon"},
        {"license": "mine"},
        {"show_facts": ["place"]},
        {"publish_at": "2020-01-01T00:00:00Z"},
    ):
        answer = await ada.ask("PATCH", f"/v1/posts/{post['id']}", json=body)
        assert answer.status_code in (409, 422), answer.text


@pytest.mark.slow
async def test_a_description_reaches_drafts_and_scheduled_posts_but_no_published_ones(node):
    ada = await node.sign_up("ada")
    medium = await uploaded(ada)

    async def posted(**options):
        post = await ada.call("POST", "/v1/posts", json={"media_ids": [medium], **options})
        return f"/v1/posts/{post['id']}"

    async def alts(*paths):
        return [(await ada.call("GET", path))["media"][0]["alt"] for path in paths]

    published = await posted()
    assert (await ada.call("PATCH", f"/v1/media/{medium}", json={"alt": "Red"}))["alt"] == "Red"
    draft, scheduled = await posted(draft=True), await posted(publish_at="2099-01-01T00:00:00Z")
    assert await alts(published, draft, scheduled) == ["", "Red", "Red"]
    await ada.call("PATCH", f"/v1/media/{medium}", json={"alt": "Blue"}, headers={"Idempotency-Key": "blue"})
    assert await alts(published, draft, scheduled) == ["", "Blue", "Blue"]


@pytest.mark.slow
async def test_an_album_upload_is_described_by_an_edit_of_its_post(node):
    ada = await node.sign_up("ada")
    album = await new_album(ada)
    medium = (await send(ada, album, 1, alt="Red"))["id"]
    await node.settled()
    await ada.call("PATCH", f"/v1/media/{medium}", json={"alt": "Green"})
    [shown] = (await ada.call("GET", f"{album}/photos"))["photos"]
    assert shown["alt"] == "Red"
    await ada.call("PATCH", f"/v1/posts/{shown['post_id']}", json={"alts": {medium: "Blue"}})
    await node.settled()
    assert (await ada.call("GET", f"{album}/photos"))["photos"][0]["alt"] == "Blue"


@pytest.mark.slow
async def test_the_focal_point_of_a_photo(node):
    ada = await node.sign_up("ada")
    medium = await uploaded(ada)
    post = await ada.call("POST", "/v1/posts", json={"media_ids": [medium]})
    await ada.call("PATCH", f"/v1/media/{medium}", json={"focus": {"x": 10, "y": 90}})
    seen = await ada.call("GET", f"/v1/posts/{post['id']}")
    assert seen["media"][0]["focus"] == {"x": 10, "y": 90}
    thumbnail = post["media"][0]["urls"]["thumbnail"]["jpeg"].partition("?")[0]
    with trio.fail_after(30):  # the thumbnail is made again around this point
        while thumbnail in (await ada.ask("GET", f"/v1/posts/{post['id']}")).text:
            await trio.sleep(0.1)
    assert (
        await ada.ask("PATCH", f"/v1/media/{medium}", json={"focus": {"x": 101, "y": 0}})
    ).status_code == 422


@pytest.mark.slow
async def test_photos_of_a_post_are_changed(node):
    ada = await node.sign_up("ada")
    one, two, three = [await uploaded(ada, seed) for seed in (1, 2, 3)]
    post = await ada.call("POST", "/v1/posts", json={"media_ids": [one, two]})
    changed = await ada.call("PATCH", f"/v1/posts/{post['id']}", json={"media_ids": [three, one]})
    assert [medium["id"] for medium in changed["media"]] == [three, one]
    assert (await ada.ask("GET", f"/v1/library/{two}")).status_code == 404


@pytest.mark.slow
async def test_drafts_and_scheduled_posts(node, monkeypatch):
    ada, bob = await node.sign_up("ada"), await node.sign_up("bob")
    medium = await uploaded(ada)
    draft = await ada.call("POST", "/v1/posts", json={"media_ids": [medium], "draft": True})
    soon = (datetime.now(UTC) + timedelta(seconds=LATER_S)).isoformat()
    timed = await ada.call("POST", "/v1/posts", json={"media_ids": [medium], "publish_at": soon})
    assert timed["publish_at"] is not None
    never = {"media_ids": [medium], "publish_at": "9999-12-31T23:59:59-12:00"}
    problem(await ada.ask("POST", "/v1/posts", json=never), 422, "invalid_field")
    listed = await ada.call("GET", "/v1/drafts")
    assert [post["id"] for post in listed["posts"]] == [timed["id"], draft["id"]]
    assert (await bob.ask("GET", f"/v1/posts/{draft['id']}")).status_code == 404
    assert (await ada.call("GET", f"/v1/users/{ada.id}/photos"))["photos"] == []
    published = await ada.call("PATCH", f"/v1/posts/{draft['id']}", json={"draft": False})
    assert published["published_at"]
    assert (await bob.call("GET", f"/v1/posts/{draft['id']}"))["draft"] is False
    advance_clock(monkeypatch, LATER_S - 3)  # the node waits for the rest by itself
    await bob.follow(ada)  # after a write, it reads the clock again
    with trio.fail_after(30):
        while (await bob.ask("GET", f"/v1/posts/{timed['id']}")).status_code == 404:
            await trio.sleep(0.2)
    photos = (await bob.call("GET", f"/v1/users/{ada.id}/photos"))["photos"]
    assert [post["id"] for post in photos] == [timed["id"], draft["id"]]


@pytest.mark.slow
async def test_scheduled_posts_wait_while_a_partition_has_too_many_messages(node, monkeypatch):
    monkeypatch.setattr("node.runtime.leader_tasks.IDLE_S_MAX", 0.1)
    ada = await node.sign_up("ada")
    soon = (datetime.now(UTC) + timedelta(seconds=LATER_S)).isoformat()
    medium = await uploaded(ada)
    post = await ada.call("POST", "/v1/posts", json={"media_ids": [medium], "publish_at": soon})
    with trio.fail_after(60), capture_logs() as logs:
        with monkeypatch.context() as full:
            full.setattr("cluster.partition.apply.OUTBOX_ROWS_MAX", -1)
            advance_clock(monkeypatch, LATER_S)
            while not any(entry["event"] == "command_postponed" for entry in logs):
                await trio.sleep(0.05)
        while not any(entry["event"] == "scheduled_posts_published" for entry in logs):
            await trio.sleep(0.05)
    assert (await ada.call("GET", f"/v1/posts/{post['id']}"))["published_at"]


@pytest.mark.slow
async def test_preferences_for_new_posts(node):
    ada = await node.sign_up("ada")
    others = {"audience": "everyone", "downloads": "posts", "keep_credits": False, "search_engines": True}
    others["embedding"] = True
    others["file_texts"] = False
    nothing = {"license": "all-rights-reserved", "show_facts": [], "original_download": False}
    assert await ada.call("GET", "/v1/users/me/preferences") == {**nothing, **others}
    wanted = {"license": "CC0-1.0", "show_facts": ["iso", "lens"], "original_download": True}
    assert await ada.call("PATCH", "/v1/users/me/preferences", json=wanted) == {
        **wanted,
        "show_facts": ["lens", "iso"],
        **others,
    }
    form = {
        "files": {"photo": ("a.jpg", encode(photo(60, 40), "jpeg"))},
        "data": {"date": "1999", "license": "CC-BY-4.0"},
    }
    made = (await ada.call("POST", "/v1/photos", **form))["post"]
    assert (made["license"]["id"], made["date"], made["original_download"]) == ("CC-BY-4.0", "1999", True)
    bad = {**form, "data": {"draft": "perhaps"}}
    assert (await ada.ask("POST", "/v1/photos", **bad)).status_code == 422
