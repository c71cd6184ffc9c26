"""The feed of the site, places and Atom feeds show each reader only what that reader may see."""

from xml.etree.ElementTree import fromstring

from tests.node.features.answers import problem
from tests.node.features.discovery.test_search import until
from tests.node.node_fixture import picture

ATOM = {"": "http://www.w3.org/2005/Atom"}


async def test_lists_and_feeds_follow_audiences_blocks_and_deletions(node):
    ada, bob, eve = [await node.sign_up(name) for name in ("ada", "bob", "eve")]
    await bob.follow(ada)
    first = await ada.post_photo(picture((1, 1, 1)), caption="<b>Dusk</b> #isar", location="Isar, München")
    some = await ada.post_photo(
        picture((2, 2, 2)), caption="#isar", location="isar munchen", audience="followers"
    )
    await bob.post_photo(picture((4, 4, 4)), audience="me")  # like an upload to an album
    other = await bob.post_photo(picture((3, 3, 3)), location="Bonn")

    async def ids(user, path):
        listed, query = [], {"limit": 1}
        while True:
            page = await user.call("GET", path, params=query)
            listed += [post["id"] for post in page["posts"]]
            if page["next_cursor"] is None:
                return listed
            query["cursor"] = page["next_cursor"]

    async def entries(path):
        answer = await bob.ask("GET", path)
        assert answer.headers["content-type"].startswith("application/atom+xml"), answer.text
        again = await bob.ask("GET", path, headers={"If-None-Match": answer.headers["etag"]})
        assert again.status_code == 304
        return fromstring(answer.content).findall("entry", ATOM)

    async def is_indexed():
        return len(await ids(bob, "/v1/community")) == 3

    await until(is_indexed)
    place = "/v1/places/ISAR München/posts"
    assert await ids(bob, "/v1/community") == [other["id"], some["id"], first["id"]]
    assert await ids(eve, "/v1/community") == [other["id"], first["id"]]
    assert await ids(bob, place) == [some["id"], first["id"]]
    for path in ("/community", "/places/Isar,%20M%C3%BCnchen"):
        page = (await node.http.get(path)).text
        assert first["id"] in page and some["id"] not in page
    for path in ("/@ada/feed.atom", "/tags/isar/feed.atom"):
        (entry,) = await entries(path)
        assert entry.findtext("title", namespaces=ATOM) == "<b>Dusk</b> #isar"
        content = entry.findtext("content", namespaces=ATOM)
        assert "&lt;b&gt;" in content and f'src="{node.url}/media/' in content

    await ada.call("POST", f"/v1/users/{eve.id}/block")
    await bob.call("DELETE", f"/v1/posts/{other['id']}")
    assert await ids(eve, "/v1/community") == await ids(eve, place) == []
    await ada.call("PATCH", "/v1/users/me", json={"private": True})
    problem(await bob.ask("GET", "/@ada/feed.atom"), 404, "not_found")
    assert await entries("/tags/isar/feed.atom") == []
    assert (await node.admin.post("/v1/admin/site", json={"readers": "members"})).status_code == 200
    problem(await bob.ask("GET", "/@bob/feed.atom"), 404, "not_found")
    problem(await node.http.get("/v1/community"), 401, "unauthenticated")
