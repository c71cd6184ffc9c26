"""Nodes that index only some partitions answer as full nodes do."""

import pytest
import trio

from cluster.members import meta_rows
from node.features.discovery import feature, search, site_index, tag_posts
from node.features.discovery.index import DiscoveryIndex
from node.features.discovery.scope import Scope
from node.features.discovery.trend_watch import TrendWatch
from node.social import media
from node.social.feature_levels import Level
from tests.node.cluster_fixture import apply_layout, rows_moved, running_cluster
from tests.node.features.discovery.test_search import until
from tests.node.node_fixture import PARTITIONS, picture

NAMES = ("ada", "adam", "bob", "cleo", "dora", "emil")
PATHS = (
    *(f"/v1/search?q={text}" for text in ("harbour", "harbuor", "ad", "dusk", "lisb", "lovely")),
    *(f"/v1/search?q={text}&kind={kind}&limit=2" for text, kind in (("harb", "posts"), ("du", "tags"))),
    "/v1/search?q=walk&kind=albums&limit=2",
    "/v1/search/suggestions?q=d",
    "/v1/tags/dusk",
    "/v1/tags/dusk/posts?limit=2",
    "/v1/tags/dusk/posts?limit=2&sort=most_liked",
    "/v1/places/lisbon/posts?limit=2",
    "/v1/community?limit=4",
    "/v1/trends",
    "/v1/feed?limit=4",
)


def signed(user):
    return {"Authorization": f"Bearer {user.access_token}"}


async def indexed(member):
    """Return when the node's index has all that the node holds, and no other posts."""
    index, absent = member.services.get(DiscoveryIndex), member.services.engine.holdings.absent
    await member.until(lambda: index.complete() == set(range(PARTITIONS)) - absent)
    foreign = f"SELECT 1 FROM search_posts WHERE {Scope(absent).has('id')}"
    await until(lambda: index.read(lambda tables: not tables.execute(foreign).fetchall()))


async def answers(member, reader):
    """Return all pages of all lists, with their cursors."""
    await member.services.get(TrendWatch).refresh()
    pages = []
    for path in PATHS:
        cursor = ""
        while cursor is not None:
            response = await member.node.http.get(
                path + (cursor and f"&cursor={cursor}"), headers=signed(reader)
            )
            assert response.status_code == 200, (path, response.text)
            pages.append((path, response.json()))
            cursor = response.json().get("next_cursor")
    for path in ("/sitemap.xml?page=posts-1", "/sitemap.xml?page=people-1", "/tags/dusk/feed.atom"):
        response = await member.node.http.get(path)
        pages.append((path, response.status_code, response.text))
    explored = (await member.node.http.get("/v1/explore")).json()
    overview = (await member.node.admin.get("/v1/admin/overview")).json()
    return [*pages, explored, overview["people"], overview["posts"]]


@pytest.mark.proof
@pytest.mark.release
async def test_partial_nodes_answer_as_before(tmp_path, monkeypatch):
    for module, name in ((search, "POPULAR_MAX"), (tag_posts, "MOST_LIKED_OF"), (tag_posts, "RELATED_POSTS")):
        monkeypatch.setattr(module, name, 4)
    monkeypatch.setattr(search, "CANDIDATES_MAX", 5)
    monkeypatch.setattr(media, "SIGNED_STEP_S", 1 << 40)  # signed URLs would change at each quarter hour
    nodes, install = [], feature.install
    monkeypatch.setattr(feature, "install", lambda app: (nodes.append(app.node), install(app)))
    async with running_cluster(tmp_path, "abc") as members:
        a, b, c = members
        a.services, b.services, c.services = nodes
        users = [await a.node.sign_up(name) for name in NAMES]
        posts = []
        for number, user in enumerate(users):
            caption = f"Harbour {number} #dusk #dune{number % 3}"
            posts.append((await user.post_photo(picture((number, 9, 9)), caption=caption))["id"])
            await user.call("PATCH", f"/v1/posts/{posts[-1]}", json={"location": "Lisbon"})
            await user.call("POST", f"/v1/posts/{posts[0]}/comments", json={"text": f"Lovely {number}"})
            await user.call("POST", "/v1/albums", json={"title": f"Harbour walk {number}"})
            for post in posts[:-1]:
                await user.call("POST", f"/v1/posts/{post}/like")
        reader = users[0]
        await reader.follow(users[2])
        await reader.call("POST", "/v1/tags/dusk/follow")

        async def is_everywhere(count):
            tags = [(await member.node.http.get("/v1/tags/dusk")).json() for member in members]
            behind = [member.services.get(DiscoveryIndex).statistics().behind_s for member in members]
            return all(tag.get("post_count") == count for tag in tags) and not any(behind)

        await until(lambda: is_everywhere(len(posts)))
        before = [await answers(member, reader) for member in members]

        setting = {"name": "replication_factor", "value": "1"}  # each node then lacks a third
        assert (await a.node.admin.post("/v1/admin/cluster/settings", json=setting)).status_code < 300
        for rows in ("distributed", "everywhere", "distributed"):
            await apply_layout(a, rows)
            await rows_moved(members)
            for member in members:
                await member.until(
                    lambda m=member, r=rows: bool(m.services.engine.holdings.absent) == (r != "everywhere")
                )
                await indexed(member)
            for member, expected in zip(members, before, strict=True):
                assert await answers(member, reader) == expected

        # The numbers by partition follow changes.
        await users[1].call("PATCH", "/v1/users/me", json={"private": True})
        await users[3].call("PATCH", f"/v1/posts/{posts[3]}", json={"caption": "#dawn", "location": "Porto"})
        await until(lambda: is_everywhere(len(posts) - 2))
        places = (await b.node.http.get("/v1/search?q=lisbon")).json()["places"]
        assert places == [{"name": "Lisbon", "post_count": len(posts) - 2}]

        # The rows hide a hashtag that the indexes still have.
        async def finding_dawn():
            found = [
                await member.node.http.get("/v1/search?q=dawn", headers=signed(users[3]))
                for member in members
            ]
            return [bool(answer.json()["tags"]) for answer in found]

        assert all(await finding_dawn())
        monkeypatch.setattr(DiscoveryIndex, "_follow", lambda *_: False)
        await users[3].call("PATCH", f"/v1/posts/{posts[3]}", json={"audience": "followers"})

        async def is_hidden():
            return not any(await finding_dawn())

        await until(is_hidden)

        # A silent holder is replaced. Without any holder, nothing passes for a complete answer.
        monkeypatch.setattr(b.services.get(DiscoveryIndex), "read", lambda _: trio.sleep_forever())
        for member in (a, c):
            assert (await member.node.http.get("/v1/tags/dusk")).json()["post_count"] == len(posts) - 2
        for member in (b, c):
            monkeypatch.setattr(member.services.get(DiscoveryIndex), "complete", frozenset)
        for path in ("/v1/search?q=harbour", "/v1/community", "/v1/feed"):
            assert (await a.node.http.get(path, headers=signed(reader))).status_code == 503


@pytest.mark.proof
@pytest.mark.release
async def test_hashtags_are_listed_beside_nodes_that_name_no_examples(tmp_path, started_nodes, monkeypatch):
    monkeypatch.setattr(meta_rows, "supported_level", lambda _: Level.VERSION_1_2)
    monkeypatch.delitem(site_index._QUERIES, "tag_examples")
    async with running_cluster(tmp_path, "abc") as members:
        a = members[0]
        await (await a.node.sign_up("ada")).post_photo(caption="#dusk #pier")
        setting = {"name": "replication_factor", "value": "1"}
        assert (await a.node.admin.post("/v1/admin/cluster/settings", json=setting)).status_code < 300
        await apply_layout(a, "distributed")
        await rows_moved(members)
        await a.until(lambda: not started_nodes[0].get(site_index.SiteIndex).is_local)

        async def is_listed():
            pages = [await a.node.http.get(path) for path in ("/explore", "/explore?q=pie", "/v1/tags/dusk")]
            return all('/tags/pier"' in page.text or '"name":"pier"' in page.text for page in pages)

        await until(is_listed)
