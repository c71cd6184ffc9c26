"""Stories over HTTP: posting, who has some, views, reactions, highlights, and what strangers get."""

import pytest
import trio

from node.features.stories import seen_stories
from node.social import story_rows, visibility
from tests.node.features.answers import problem
from tests.node.features.wall_clock import LATER_S, advance_clock
from tests.node.node_fixture import picture

READY_S = 20


async def uploaded(user, data=None):
    data = data or picture((7, 8, 9), size=(600, 900))
    promise = await user.call(
        "POST", "/v1/media/upload", json={"content_type": "image/jpeg", "size": len(data), "alt": "A hill"}
    )
    await user.call("PUT", promise["upload_url"], content=data)
    return promise["media_id"]


async def post_story(user, **more):
    body = {"media_id": await uploaded(user, more.pop("data", None)), **more}
    story = await user.call("POST", "/v1/stories", json=body)
    with trio.fail_after(READY_S):
        while story["upload_status"] != "complete":
            await trio.sleep(0.02)
            story = await user.call("GET", f"/v1/stories/{story['id']}")
    return story


async def authors(user):
    found = (await user.call("GET", "/v1/stories"))["authors"]
    return [(one["user"]["username"], one["seen"]) for one in found]


@pytest.mark.slow
async def test_a_story_is_seen_by_followers_for_its_time(node):
    ada, bob, eve = [await node.sign_up(name) for name in ("ada", "bob", "eve")]
    await bob.follow(ada)
    story = await post_story(ada, caption="Up here #no")
    path = f"/v1/stories/{story['id']}"
    assert (story["audience"], story["seen"], story["view_count"]) == ("followers", True, 0)
    assert (
        await authors(ada) == [("ada", True)]
        and await authors(bob) == [("ada", False)]
        and not await authors(eve)
    )
    (seen,) = (await bob.call("GET", f"/v1/users/{ada.id}/stories"))["stories"]
    assert (seen["caption"], seen["media"]["alt"], seen["view_count"]) == ("Up here #no", "A hill", None)
    for url in (seen["media"]["urls"]["medium"]["webp"], seen["media"]["urls"]["large"]["jpeg"]):
        answer = await node.http.get(url)
        assert answer.status_code == 200 and answer.headers["Cache-Control"] == "private, no-store"
        assert (await node.http.get(url.partition("?")[0])).status_code == 404
    assert (await node.http.get(seen["media"]["urls"]["thumbnail"]["avif"])).status_code == 302
    for _ in range(2):
        await bob.call("PUT", f"{path}/view")
    await bob.call("PUT", f"{path}/reaction", json={"reaction": "👏"})
    assert await authors(bob) == [("ada", True)]
    (viewer,) = (await ada.call("GET", f"{path}/viewers"))["viewers"]
    assert (viewer["user"]["username"], viewer["reaction"]) == ("bob", "👏")
    for method, end, more in (
        ("GET", "", {}), ("GET", "/viewers", {}), ("DELETE", "", {}),
        ("PUT", "/reaction", {"json": {"reaction": "👏"}}),
    ):  # fmt: skip
        problem(await eve.ask(method, path + end, **more), 404, "not_found")
    problem(await bob.ask("GET", f"{path}/viewers"), 404, "not_found")
    problem(await node.http.get(path), 401, "unauthenticated")
    problem(await bob.ask("GET", f"/v1/posts/{story['id']}"), 404, "not_found")
    problem(await bob.ask("PUT", f"{path}/reaction", json={"reaction": "<script>"}), 422, "invalid_field")
    await bob.call("PUT", f"{path}/reaction", json={"reaction": "\u2764"})  # as some keyboards write a heart
    sent = await bob.call(
        "POST", f"/v1/users/{ada.id}/messages", json={"text": "Wow", "story_id": story["id"]}
    )
    assert (sent["attachment"]["user"]["username"], sent["attachment"]["text"]) == ("ada", "Up here #no")
    await ada.call("DELETE", path)
    messages = f"/v1/conversations/{sent['conversation_id']}/messages"
    (kept,) = (await ada.call("GET", messages))["messages"]
    assert (kept["text"], kept["attachment"]["user"], kept["attachment"]["text"]) == ("Wow", None, "")
    problem(await bob.ask("GET", path), 404, "not_found")
    assert not await authors(bob)
    await node.settled()
    assert (await node.http.get(seen["media"]["urls"]["medium"]["webp"])).status_code == 404


async def test_many_views_are_one_command(node, monkeypatch):
    sent = []
    people = [await node.sign_up(f"viewer{number}") for number in range(6)]
    ada = await node.sign_up("ada")
    for one in people:
        await one.follow(ada)
    story = await post_story(ada)
    command = seen_stories.SeeStories
    monkeypatch.setattr(seen_stories, "SeeStories", lambda views: sent.append(len(views)) or command(views))
    async with trio.open_nursery() as nursery:
        for one in people:
            nursery.start_soon(one.call, "PUT", f"/v1/stories/{story['id']}/view")
    assert sum(sent) == 6 and len(sent) <= 3
    assert (await ada.call("GET", f"/v1/stories/{story['id']}"))["view_count"] == 6


@pytest.mark.slow
async def test_highlights_are_on_the_profile_in_order(node, monkeypatch):
    monkeypatch.setattr(story_rows, "STORY_MS", LATER_S * 1000)
    ada, bob = await node.sign_up("ada"), await node.sign_up("bob")
    await bob.follow(ada)
    first, second = await post_story(ada), await post_story(ada, audience="close_friends")
    ids = [
        (await ada.call("POST", "/v1/highlights", json={"title": title, "story_ids": [story["id"]]}))["id"]
        for title, story in (("Hills", first), ("Secret", second))
    ]
    await ada.call("PUT", "/v1/highlights", json={"highlight_ids": ids[::-1]})
    path = f"/v1/users/{ada.id}/highlights"
    assert [one["title"] for one in (await ada.call("GET", path))["highlights"]] == ["Secret", "Hills"]
    assert [one["title"] for one in (await bob.call("GET", path))["highlights"]] == ["Hills"]
    advance_clock(monkeypatch, LATER_S)
    with trio.fail_after(READY_S):
        while (await bob.call("GET", f"/v1/users/{ada.id}/stories"))["stories"]:
            await trio.sleep(0.2)
    (kept,) = (await bob.call("GET", f"{path}/{ids[0]}"))["stories"]
    assert (
        kept["expires_at"] is None
        and (await node.http.get(kept["media"]["urls"]["small"]["jpeg"])).status_code == 200
    )
    problem(await bob.ask("GET", f"{path}/{ids[1]}"), 404, "not_found")
    await ada.call("DELETE", f"/v1/highlights/{ids[0]}")
    problem(await bob.ask("GET", f"/v1/stories/{first['id']}"), 404, "not_found")


async def test_bad_stories_are_refused(node):
    ada, bob = await node.sign_up("ada"), await node.sign_up("bob")
    theirs = await uploaded(bob)
    for body in ({"media_id": theirs}, {"media_id": "x"}, {"media_id": theirs, "audience": "everyone"}):
        problem(await ada.ask("POST", "/v1/stories", json=body), 422, "invalid_field")
    problem(
        await ada.ask("POST", "/v1/highlights", json={"title": "x", "story_ids": ["1"]}), 422, "invalid_field"
    )
    assert not await authors(ada)


@pytest.mark.slow
async def test_a_profile_page_reads_one_story_of_each_highlight(node, monkeypatch):
    ada, bob = await node.sign_up("ada"), await node.sign_up("bob")
    await bob.follow(ada)
    media = [await ada.upload(picture((number, 0, 0))) for number in range(6)]
    ids = [(await ada.call("POST", "/v1/stories", json={"media_id": medium}))["id"] for medium in media]
    await node.settled()
    await ada.call("POST", "/v1/highlights", json={"title": "All", "story_ids": ids, "cover_id": ids[2]})
    read, story_of = [], visibility.story_of
    monkeypatch.setattr(visibility, "story_of", lambda post: read.append(post) or story_of(post))
    monkeypatch.setattr("node.features.home.pages.find_author_views", lambda *_: ())  # the stories of today
    assert "All" in (await bob.ask("GET", "/@ada")).text and len(read) < len(ids)
    [highlight] = (await bob.call("GET", f"/v1/users/{ada.id}/highlights"))["highlights"]
    assert highlight["story_ids"] == ids
