"""A number agrees with the list that it stands for."""

import re

import pytest

from node.features.discovery import seen_counts
from tests.node.features.albums.test_uploads import new_album, send
from tests.node.features.discovery.test_search import until
from tests.node.features.member_groups.groups import new_group
from tests.node.features.stories.test_api import post_story
from tests.node.web.visitors import Visitor

pytestmark = pytest.mark.slow


async def page_of(node, name, path):
    async with Visitor(node) as browser:
        await browser.sign_in(name)
        return (await browser.get(path)).text


async def follow(user, other):
    await user.call("POST", "/v1/follows", json={"followed_id": other.id})


async def block(node, user, other):
    await user.call("POST", f"/v1/users/{other.id}/block")
    await node.settled()


async def test_hashtags_and_places(node, monkeypatch):
    ada, ben, cem, dan = [await node.sign_up(name) for name in ("ada", "ben", "cem", "dan")]
    await follow(ben, ada)
    await ada.call("PATCH", "/v1/users/me", json={"private": True})
    for audience in ("everyone", "everyone", "followers", "close_friends", "me"):
        await ada.post_photo(caption="#secret #heron", location="Kiel", audience=audience)
    for user in (cem, dan):
        await user.post_photo(caption="#heron", location="Kiel")
    await block(node, ben, dan)

    async def numbers(user):
        lists = [await user.call("GET", f"/v1/{path}/posts") for path in ("tags/heron", "places/Kiel")]
        tags, places = [await user.call("GET", "/v1/search", params={"q": q}) for q in ("heron", "kiel")]
        named = await user.call("GET", "/v1/tags/heron"), *tags["tags"], *places["places"]
        return [*(len(listed["posts"]) for listed in lists), *(each["post_count"] for each in named)]

    for user, expected in ((ada, [7, 6, 7, 7, 6]), (ben, [4] * 5), (cem, [2] * 5)):

        async def agree(user=user, expected=expected):
            return await numbers(user) == expected

        await until(agree)
    assert "3 posts" in await page_of(node, "ben", "/tags/secret")
    assert (await node.http.get("/v1/tags/secret")).json()["post_count"] == 0
    monkeypatch.setattr(seen_counts, "EXAMINED_MAX", 2)
    assert not re.search(r"\d posts?\b", await page_of(node, "ben", "/tags/secret"))


async def test_saved_posts_and_collections(node):
    ada, ben = await node.sign_up("ada"), await node.sign_up("ben")
    post = (await ada.post_photo())["id"]
    collection = await ben.call("POST", "/v1/saved/collections", json={"name": "Birds"})
    await ben.call("PUT", f"/v1/posts/{post}/save", json={"collection_id": collection["id"]})
    for audience, count in (("me", 0), ("everyone", 1)):
        await ada.call("PATCH", f"/v1/posts/{post}", json={"audience": audience})
        await node.settled()
        listed = await ben.call("GET", "/v1/saved/collections")
        assert listed["saved_count"] == listed["collections"][0]["post_count"] == count
        assert (await page_of(node, "ben", "/saved")).count(f'<span class="count">{count}</span>') == 2


async def test_likes_comments_followers_and_viewers(node):
    ada, ben, cem = [await node.sign_up(name) for name in ("ada", "ben", "cem")]
    post = await ada.post_photo(audience="followers")
    path = f"/v1/posts/{post['id']}"
    await follow(ben, ada), await follow(ada, ben), await node.settled()
    await ben.call("POST", f"{path}/like")
    await ada.call("POST", f"{path}/comments", json={"text": "for followers"})
    await ada.call("PATCH", path, json={"audience": "everyone"})
    for user in (ada, ben):
        await user.call("POST", f"{path}/comments", json={"text": "for all"})
    album = await new_album(ada)
    await ada.call("POST", f"{album}/photos", json={"post_ids": [post["id"]]})
    story = await post_story(ada)
    await ben.call("PUT", f"/v1/stories/{story['id']}/view")
    await block(node, cem, ben)

    for user, likes, comments in ((ada, 1, 3), (cem, 0, 1)):
        assert len((await user.call("GET", f"{path}/likes"))["users"]) == likes
        assert len((await user.call("GET", f"{path}/comments"))["comments"]) == comments
        slide = await user.call("GET", f"{album}/photos/{post['media'][0]['id']}")
        for view in (await user.call("GET", path), slide["photo"]):
            assert (view["like_count"], view["comment_count"]) == (likes, comments)
        status = await user.call("GET", f"/api/v1/statuses/{post['id']}")
        assert (status["favourites_count"], status["replies_count"]) == (likes, comments)
        profile = await user.call("GET", f"/v1/users/{ada.id}")
        assert profile["follower_count"] == profile["following_count"] == likes
        assert (await user.call("GET", f"/api/v1/accounts/{ada.id}"))["followers_count"] == likes
    page = await page_of(node, "cem", f"/p/{post['id']}")
    assert '"0 likes"' in page and '"1 comment"' in page
    assert "<strong data-followers>0<" in await page_of(node, "cem", "/@ada")
    assert (await ada.call("GET", f"/v1/stories/{story['id']}"))["view_count"] == 1
    await node.admin.post(f"/v1/admin/accounts/{ben.id}/suspend", json={}), await node.settled()
    assert (await ada.call("GET", f"/v1/stories/{story['id']}"))["view_count"] == 0


async def test_the_photos_of_an_album(node):
    ada, ben, cem = [await node.sign_up(name) for name in ("ada", "ben", "cem")]
    album = await new_album(ada, open=True)
    _, own = await send(ben, album, 1), await send(ada, album, 2)
    await block(node, cem, ben)
    for user, count in ((ada, 2), (cem, 1)):
        photos = (await user.call("GET", f"{album}/photos"))["photos"]
        assert [photo["position"] for photo in photos] == [1, 2][:count]
        for view in (await user.call("GET", album), *(await user.call("GET", "/v1/albums"))["albums"]):
            assert view["photo_count"] == count
    assert "· 1 photo" in await page_of(node, "cem", album.removeprefix("/v1"))
    assert "1 of 1" in await page_of(node, "cem", f"{album.removeprefix('/v1')}/{own['id']}")


async def test_the_members_of_a_group(node):
    ada, ben, cem = [await node.sign_up(name) for name in ("ada", "ben", "cem")]
    group = await new_group(node, ada, ben, cem)
    await block(node, cem, ben)
    assert [(await user.call("GET", group.path))["member_count"] for user in (ada, cem)] == [3, 2]
    assert "3 members" not in await page_of(node, "cem", f"/groups/{group.id}/members")
