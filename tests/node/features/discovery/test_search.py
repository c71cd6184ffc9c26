"""Search, hashtags and their moderation through the API of a real node."""

import pytest
import trio

from node.features.discovery import tag_views
from node.features.discovery.search import CORRECTIONS_MAX, ENOUGH
from tests.node.features.comments.test_audiences import say, set_audience
from tests.node.node_fixture import picture, running

WITHIN_S = 30.0  # less than LOOK_INTERVAL_S, after which the index finds unreported changes
CAPTIONS = {
    "Abend am Hafen von München #dusk": ("hafen", "Mün", "muenchen", "munchen", "#dusk", "hafne"),
    "東京タワーの夜景": ("東京", "タワー", "夜"),
    "พระอาทิตย์ตกที่ชายหาด": ("ชายหาด", "อาทิตย์"),
    "غُروب الشمس": ("غروب", "الشم"),
    "Закат над морем": ("закат", "МОР"),
    "İstanbul'da ılık bir akşam": ("istanbul", "ILIK", "aksam"),
    "Été à la plage": ("ete", "été"),
}


async def until(check):
    """Return the first true result of `check`, which the index needs a moment for."""
    with trio.fail_after(WITHIN_S):
        while not (found := await check()):
            await trio.sleep(0.03)
        return found


async def captions(user, text, **more):
    found = await user.call("GET", "/v1/search", params={"q": text, "kind": "posts", **more})
    return [post["caption"] for post in found["posts"]]


@pytest.mark.slow
async def test_search_in_all_scripts_and_for_whom(tmp_path):
    async with running(tmp_path / "node") as node:
        ada, eve, bob = [await node.sign_up(name) for name in ("ada", "eve.adams", "bob")]
        posts = {
            text: await ada.post_photo(picture((n, 9, 9)), caption=text) for n, text in enumerate(CAPTIONS)
        }
        for text, searches in CAPTIONS.items():
            for search in searches:
                found = await until(lambda search=search: captions(bob, search))
                assert text in found, search
        assert await captions(bob, "nothing at all") == []

        # people: names and usernames, a beginning, a typing error
        for search in ("eve", "adams", "eveadams", "@eve.adams", "adasm"):
            found = await bob.call("GET", "/v1/search/suggestions", params={"q": search})
            assert "eve.adams" in [user["username"] for user in found["people"]], search
        # comments and places, and all kinds at once
        first = posts["Été à la plage"]["id"]
        await ada.call("PATCH", f"/v1/posts/{first}", json={"location": "Saint-Malo"})
        await eve.call("POST", f"/v1/posts/{first}/comments", json={"text": "Magnifique lumière"})

        async def commented():
            return (await bob.call("GET", "/v1/search", params={"q": "lumiere"}))["comments"]

        assert [one["text"] for one in await until(commented)] == ["Magnifique lumière"]
        found = await bob.call("GET", "/v1/search", params={"q": "malo"})
        assert found["places"] == [{"name": "Saint-Malo", "post_count": 1}]
        assert [post["id"] for post in found["posts"]] == [first] and found["next_cursor"] is None

        # a private account is found by its followers, and by its exact name
        await eve.follow(ada)
        await ada.call("PATCH", "/v1/users/me", json={"private": True})
        assert await captions(bob, "hafen") == []
        assert await captions(eve, "hafen") == ["Abend am Hafen von München #dusk"]
        assert (await bob.call("GET", "/v1/search", params={"q": "lumiere"}))["comments"] == []

        async def counted():
            return not (await bob.call("GET", "/v1/search", params={"q": "dusk"}))["tags"]

        await until(counted)
        exact = await bob.call("GET", "/v1/search/suggestions", params={"q": "ada"})
        assert [user["username"] for user in exact["people"]] == ["ada", "eve.adams"]
        await ada.call("POST", f"/v1/users/{eve.id}/block")
        assert await captions(eve, "hafen") == []


@pytest.mark.slow
async def test_pages_of_results_are_full_whatever_is_hidden(tmp_path, monkeypatch):
    async with running(tmp_path / "node") as node:
        ada, eve, bob = [await node.sign_up(name) for name in ("ada", "eve", "bob")]
        for n in range(7):
            await ada.post_photo(picture((n, 0, 0)), caption=f"shown {n} sunset #sun")
            await eve.post_photo(picture((n, 0, 1)), caption=f"hidden {n} sunset #sun")
        await until(lambda: captions(bob, "hidden 6"))
        await eve.call("POST", f"/v1/users/{bob.id}/block")

        async def read(path, **more):
            """Return all captions, and the sizes of the pages."""
            seen, sizes, cursor = [], [], {}
            while cursor is not None:
                page = await bob.call("GET", path, params={**more, "limit": 3, **cursor})
                sizes.append(len(page["posts"]))
                seen += [post["caption"] for post in page["posts"]]
                cursor = {"cursor": page["next_cursor"]} if page["next_cursor"] else None
            return seen, sizes

        shown = [f"shown {6 - n} sunset #sun" for n in range(7)]
        assert await read("/v1/search", q="sunset", kind="posts") == (shown, [3, 3, 1])
        assert await read("/v1/tags/sun/posts") == (shown, [3, 3, 1])
        monkeypatch.setattr(tag_views, "SPARE", 0)
        monkeypatch.setattr(tag_views, "READ_MAX", 2)
        seen, sizes = await read("/v1/tags/sun/posts")
        assert seen == shown and max(sizes) == 2, "a request reads a limited number of posts"


@pytest.mark.slow
async def test_hashtags_are_followed_and_moderated(tmp_path):
    async with running(tmp_path / "node") as node:
        ada, bob, mod = [await node.sign_up(name) for name in ("ada", "bob", "mod")]
        await node.admin.post(f"/v1/admin/accounts/{mod.id}/role", json={"role": "moderator"})
        liked = await ada.post_photo(picture((1, 0, 0)), caption="#Dusk over #Berlin")
        newer = await ada.post_photo(picture((2, 0, 0)), caption="#dusk again, #berlin")
        await bob.call("POST", f"/v1/posts/{liked['id']}/like")

        async def most_liked():
            found = await bob.call("GET", "/v1/tags/dusk/posts?sort=most_liked")
            return [post["id"] for post in found["posts"]] == [liked["id"], newer["id"]]

        await until(most_liked)
        newest = await bob.call("GET", "/v1/tags/DUSK/posts")
        assert [post["id"] for post in newest["posts"]] == [newer["id"], liked["id"]]
        found = await bob.call("GET", "/v1/tags/dusk")
        assert found["post_count"] == 2 and [one["name"] for one in found["related"]] == ["berlin"]

        await bob.call("POST", "/v1/tags/dusk/follow")
        await bob.call("POST", "/v1/tags/dusk/follow")
        assert (await bob.call("GET", "/v1/tags"))["tags"] == ["dusk"]
        assert (await bob.call("GET", "/v1/tags/dusk"))["followed_by_me"]

        said = {"text": "more #dusk, please"}
        await bob.call("POST", f"/v1/posts/{liked['id']}/comments", json=said)

        async def suggested():
            found = await bob.call("GET", "/v1/search/suggestions", params={"q": "dus"})
            return [one["name"] for one in found["tags"]]

        assert await suggested() == ["dusk"]
        await mod.call("POST", "/v1/admin/tags", json={"tag": "dusk", "rule": "quiet"})
        assert await suggested() == []
        await mod.call("POST", "/v1/admin/tags", json={"tag": "#Dusk", "rule": "sensitive"})
        assert (await bob.call("GET", "/v1/tags/dusk"))["sensitive"]
        covered = await bob.call("GET", "/v1/search", params={"q": "berlin"})
        assert [post["sensitive"] for post in covered["posts"]] == [True, True]
        assert [post["sensitive"] for post in await bob.feed()] == [True, True]
        refused = await bob.ask("POST", "/v1/admin/tags", json={"tag": "x", "rule": "banned"})
        assert refused.status_code == 403
        refused = await mod.ask("POST", "/v1/admin/tags", json={"tag": "two words", "rule": "banned"})
        assert refused.json()["code"] == "invalid_field"
        await mod.call("POST", "/v1/admin/tags", json={"tag": "dusk", "rule": "banned"})
        assert (await bob.ask("GET", "/v1/tags/dusk")).status_code == 404
        assert (await bob.call("GET", "/v1/search", params={"q": "dusk"}))["tags"] == []
        for text in ("#dus", "dsuk"):
            found = await bob.call("GET", "/v1/search", params={"q": text})
            assert not (found["posts"] or found["comments"] or found["tags"]), text
        assert await captions(bob, "again") == ["#dusk again, #berlin"]
        assert [one["tag"] for one in (await mod.call("GET", "/v1/admin/tags"))["rules"]] == ["dusk"]
        await mod.call("POST", "/v1/admin/tags", json={"tag": "dusk", "rule": None})
        await bob.call("DELETE", "/v1/tags/dusk/follow")
        assert (await bob.call("GET", "/v1/tags"))["tags"] == []


@pytest.mark.slow
async def test_posts_with_followed_hashtags_are_in_the_feed(tmp_path):
    async with running(tmp_path / "node") as node:
        ada, bob, eve = [await node.sign_up(name) for name in ("ada", "bob", "eve")]
        await bob.follow(eve)
        await bob.call("POST", "/v1/tags/dusk/follow")
        expected = []
        for n in range(6):
            await ada.post_photo(picture((n, 0, 0)), caption=f"tagged {n} #dusk")
            await eve.post_photo(picture((n, 0, 1)), caption=f"followed {n} #dusk")
            expected += [f"tagged {n} #dusk", f"followed {n} #dusk"]
        await ada.post_photo(picture((9, 0, 0)), caption="without a hashtag")
        await bob.post_photo(picture((9, 0, 1)), caption="mine")
        expected = ["mine", *reversed(expected)]

        async def complete():
            return [post["caption"] for post in await bob.feed()] == expected[:10]

        await until(complete)
        first = await bob.feed()
        reasons = {post["caption"].split()[0]: post.get("reason") for post in first}
        assert reasons == {"mine": None, "followed": None, "tagged": {"type": "hashtag", "hashtag": "dusk"}}
        seen, cursor = [], ""
        while cursor is not None:
            page = await bob.call("GET", f"/v1/feed?limit=4{cursor and '&cursor='}{cursor}")
            seen += [post["caption"] for post in page["posts"]]
            cursor = page["next_cursor"]
        assert seen == expected
        assert all("reason" not in post for post in await eve.feed())

        await ada.call("PATCH", "/v1/users/me", json={"private": True})
        assert [post["user"]["username"] for post in await bob.feed()] == ["bob"] + ["eve"] * 6
        await ada.call("PATCH", "/v1/users/me", json={"private": False})
        await bob.call("DELETE", "/v1/tags/dusk/follow")
        assert len(await bob.feed()) == 7


@pytest.mark.slow
async def test_withheld_comments_do_not_decide_about_corrections(node):
    ada, eve = await node.sign_up("ada"), await node.sign_up("eve")
    post = await ada.post_photo(audience="me")
    await say(ada, post, "numbat")
    await set_audience(ada, post, "everyone")
    for text in ["numbet wombal"] + ["numbat wombel"] * (ENOUGH - 1):
        await say(eve, post, text)

    async def texts(user, word):
        page = await user.call("GET", "/v1/search", params={"q": word, "kind": "comments"})
        return [comment["text"] for comment in page["comments"]]

    async def is_indexed():
        return len(await texts(eve, "wombel")) == ENOUGH

    await until(is_indexed)
    assert await texts(eve, "numbat") == await texts(eve, "wombel")
    assert set(await texts(ada, "numbat")) == {"numbat", "numbat wombel"}


async def captions_found(user, word):
    page = await user.call("GET", "/v1/search", params={"q": word, "kind": "posts"})
    return {post["caption"] for post in page["posts"]}


@pytest.mark.slow
async def test_hidden_posts_neither_prevent_nor_displace_corrections(node):
    ada, eve = await node.sign_up("ada"), await node.sign_up("eve")
    await eve.call("POST", "/v1/follows", json={"followed_id": ada.id})
    public = [f"numba{letter}" for letter in "uvwxyz"]
    assert len(public) == CORRECTIONS_MAX
    for caption in public:
        await eve.post_photo(caption=caption)
    await ada.post_photo(caption="numbet", audience="followers")
    for _ in range(ENOUGH):
        await ada.post_photo(caption="numbat numbab", audience="me")
    await ada.post_photo(caption="last")
    await until(lambda: captions_found(eve, "last"))
    assert await captions_found(eve, "numbat") == {*public, "numbet"}
    assert await captions_found(eve, "numbaq ") == {*public}


@pytest.mark.slow
async def test_a_hidden_place_does_not_prevent_a_correction(node):
    ada, eve = await node.sign_up("ada"), await node.sign_up("eve")
    await ada.call("POST", f"/api/v1/accounts/{eve.id}/block")
    await ada.post_photo(location="Numbat", caption="hidden")
    await eve.post_photo(location="Numbet", caption="visible")
    await until(lambda: captions_found(ada, "hidden"))
    await until(lambda: captions_found(eve, "visible"))
    page = await eve.call("GET", "/v1/search", params={"q": "numbat", "kind": "places"})
    assert [place["name"] for place in page["places"]] == ["Numbet"]
