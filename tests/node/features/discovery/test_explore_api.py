"""Explore, trends and the ranked feed as clients use them."""

import pytest
import trio

from node.features.discovery.trend_watch import TrendWatch
from tests.node.features.answers import problem
from tests.node.node_fixture import picture

WITHIN_S = 15.0  # until the index has followed, on a busy machine


async def until(ask, is_there):
    """Return the first response with which `is_there` is content."""
    with trio.fail_after(WITHIN_S):
        while not is_there(found := await ask()):
            await trio.sleep(0.05)
    return found


def authors(page):
    return {one["user"]["username"] for one in page["posts"]}


async def all_pages(user, path):
    found, cursor = [], ""
    while cursor is not None:
        page = await user.call("GET", f"{path}&limit=2{cursor and f'&cursor={cursor}'}")
        found += page["posts"]
        cursor = page["next_cursor"]
    return found


@pytest.mark.slow
async def test_explore_shows_photos_of_strangers_with_a_reason(node):
    ada, bob, cleo, dan, eve = [await node.sign_up(name) for name in ("ada", "bob", "cleo", "dan", "eve")]
    for number, person in enumerate((bob, cleo, dan, eve)):
        for shade in range(2):
            post = await person.post_photo(picture((number * 50, shade, 9)), caption="#dusk")
    new = await until(lambda: ada.call("GET", "/v1/explore"), lambda page: len(page["posts"]) == 8)
    assert {one["reason"]["type"] for one in new["posts"]} == {"newcomer"}
    assert len({one["user"]["id"] for one in new["posts"][:4]}) == 4  # not a series by one author

    await ada.follow(bob)
    await bob.call("POST", f"/v1/posts/{post['id']}/like")
    await dan.call("PATCH", "/v1/users/me", json={"private": True})
    await ada.call("POST", f"/v1/users/{cleo.id}/block")

    def is_liked(page):
        return page["posts"] and page["posts"][0]["reason"] == {"type": "friends", "friends": 1}

    found = await until(lambda: ada.call("GET", "/v1/explore"), is_liked)
    assert authors(found) == {"eve"}
    assert found["posts"][0]["post"]["id"] == post["id"]
    people = (await ada.call("GET", "/v1/explore/people"))["people"]
    assert [(one["user"]["username"], len(one["posts"])) for one in people] == [("eve", 2)]

    assert authors(await node_call(node, "/v1/explore")) == {"bob", "cleo", "eve"}
    assert (await node_call(node, "/v1/explore/people"))["people"]


async def node_call(node, path):
    answer = await node.http.get(path)
    assert answer.status_code == 200, answer.text
    return answer.json()


@pytest.mark.slow
async def test_the_ranked_feed_explains_itself_and_is_remembered(node):
    ada, bob, cleo = [await node.sign_up(name) for name in ("ada", "bob", "cleo")]
    for other in bob, cleo:
        await ada.follow(other)
    first = await bob.post_photo(picture((1, 2, 3)), caption="#sea")
    posts = [first] + [await cleo.post_photo(picture((9, 9, shade)), caption="#sea") for shade in range(4)]
    await ada.call("POST", f"/v1/posts/{first['id']}/like")
    ranked = await all_pages(ada, "/v1/feed?order=ranked")
    assert ranked[0]["id"] == first["id"]
    assert sorted(post["id"] for post in ranked) == sorted(post["id"] for post in posts)
    why = await ada.call("GET", f"/v1/feed/{first['id']}/reasons")
    assert (why["position"], why["likes"]) == (1, 1)
    assert why["closeness_s"] > 3600
    problem(await bob.ask("GET", f"/v1/feed/{posts[1]['id']}/reasons"), 404, "not_found")  # not followed

    # Posts with followed hashtags are ranked, too.
    moon = await (await node.sign_up("eve")).post_photo(picture((7, 7, 7)), caption="#moon")
    await ada.call("POST", "/v1/tags/moon/follow")

    def moons(posts):
        return [post["reason"] for post in posts if post["id"] == moon["id"]]

    ranked = await until(lambda: all_pages(ada, "/v1/feed?order=ranked"), moons)
    assert moons(ranked) == [{"type": "hashtag", "hashtag": "moon"}]
    assert (await ada.call("GET", f"/v1/feed/{moon['id']}/reasons"))["position"]

    assert await ada.call("GET", "/v1/feed/order") == {"order": "newest"}
    await ada.call("PUT", "/v1/feed/order", json={"order": "ranked"})
    assert await ada.call("GET", "/v1/feed/order") == {"order": "ranked"}
    assert (await ada.feed())[0]["id"] == moon["id"]  # without the parameter, nothing changes
    problem(await ada.ask("PUT", "/v1/feed/order", json={"order": "best"}), 422, "invalid_field")
    problem(await ada.ask("GET", "/v1/feed?order=ranked&cursor=x"), 400, "invalid_cursor")

    trends = await until(lambda: cleo.call("GET", "/v1/trends?period=day"), lambda page: page["posts"])
    assert [post["id"] for post in trends["posts"]] == [first["id"]]


@pytest.mark.slow
async def test_a_hashtag_leaves_the_trends_at_once_when_its_posts_are_hidden(node, monkeypatch):
    ada, bob, cleo = [await node.sign_up(name) for name in ("ada", "bob", "cleo")]
    tags, posts = ["narrowed", "edited", "deleted", "suspended", "private"], {}
    await ada.call("POST", f"/v1/posts/{(await cleo.post_photo(caption='#' + ' #'.join(tags)))['id']}/like")
    for number, tag in enumerate(tags):
        author = await node.sign_up(f"of_{tag}")
        post = await author.post_photo(picture((number * 50, 0, 9)), caption=f"#{tag}")
        posts[tag] = author, f"/v1/posts/{post['id']}"
        await bob.call("POST", f"{posts[tag][1]}/like")

    async def trending():
        answers = [(await ask("GET", "/v1/trends")).json() for ask in (ada.ask, node.http.request)]
        for_apps = (await node.http.get("/api/v1/trends/tags")).json()
        return [{tag["name"] for tag in tags} for tags in (*(one["hashtags"] for one in answers), for_apps)]

    async def keep_trends(_watch):
        pass

    await until(trending, lambda found: found == [set(tags)] * 3)
    monkeypatch.setattr(TrendWatch, "refresh", keep_trends)
    changes = [
        lambda author, post: author.call("PATCH", post, json={"audience": "followers"}),
        lambda author, post: author.call("PATCH", post, json={"caption": "Dusk"}),
        lambda author, post: author.call("DELETE", post),
        lambda author, _: node.admin.post(f"/v1/admin/accounts/{author.id}/suspend"),
        lambda author, _: author.call("PATCH", "/v1/users/me", json={"private": True}),
    ]
    for done, (tag, change) in enumerate(zip(tags, changes, strict=True), 1):
        await change(*posts[tag])
        assert await trending() == [set(tags[done:])] * 3, tag
