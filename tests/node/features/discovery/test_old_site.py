"""Searches give complete answers beyond their bounds, which these tests lower."""

import re
from html import unescape

import pytest

from cluster.members import meta_rows
from node.features.discovery import account_queries, result_walk, search, search_tables, site_index, tag_views
from node.features.discovery.index import DiscoveryIndex
from node.features.discovery.search_tables import SearchTables
from node.features.follows import reads as listings
from node.features.mastodon import search_api
from node.features.site import roster, welcome
from node.runtime.cursors import Cursors
from node.social.feature_levels import Level
from tests import almost_nothing
from tests.node.cluster_fixture import apply_layout, rows_moved, running_cluster
from tests.node.features.albums.test_uploads import new_album, send
from tests.node.features.discovery.test_search import until
from tests.node.node_fixture import running

pytestmark = pytest.mark.slow

NAMES = ("ada", "ben", "cem", "dora", "emil", "finn")


@pytest.fixture(autouse=True)
def low_bounds(monkeypatch):
    monkeypatch.setattr(search, "CANDIDATES_MAX", 5)
    monkeypatch.setattr(search, "POPULAR_MAX", 1)
    monkeypatch.setattr(search, "PLACES_MAX", 2)
    monkeypatch.setattr(search_api, "RESULTS_MAX", 3)
    monkeypatch.setattr(roster, "NAMES_READ_MAX", 1)
    monkeypatch.setattr(welcome, "KEPT_TIMES", 0)
    monkeypatch.setattr(listings, "HEAD_MAX", 1)
    for name in ("SEARCHED_MAX", "LIMIT_MAX", "ENTRIES_READ_MAX"):
        monkeypatch.setattr(listings, name, 3)


async def pages(user, kind, path="/v1/search", **query):
    query = ({"q": "heron", "kind": kind} if path == "/v1/search" else {}) | {"limit": 2} | query
    answers = [await user.call("GET", path, params=query)]
    while cursor := answers[-1]["next_cursor"]:
        answers.append(await user.call("GET", path, params={**query, "cursor": cursor}))
    return [[item.get("id") or item["name"] for item in answer[kind]] for answer in answers]


async def lists(user, kind, expected, arrange=list, **query):
    """Wait until the pages have these results. Returns the pages."""

    async def is_listed():
        listed = await pages(user, kind, **query)
        return arrange([item for page in listed for item in page]) == arrange(expected) and listed

    return await until(is_listed)


async def herons(node):
    """Return users who each have one of everything, and the results by kind, the newest first."""
    users = [await node.sign_up(name) for name in NAMES]
    results = {kind: [] for kind in ("people", "posts", "comments", "albums", "tags", "places")}
    for number, user in enumerate(users):
        await user.call("PATCH", "/v1/users/me", json={"display_name": f"Héron {number}"})
        post = (await user.post_photo(caption=f"heron #heron{number}"))["id"]
        changes = {"location": f"Heron {number}", "date": f"{2019 - number}-12-31"}
        await user.call("PATCH", f"/v1/posts/{post}", json=changes)
        comment = await user.call("POST", f"/v1/posts/{post}/comments", json={"text": "heron"})
        album = (await new_album(user, title="Heron", open=True)).rpartition("/")[2]
        own = user.id, post, comment["id"], album, f"heron{number}", f"Heron {number}"
        for listed, result in zip(results.values(), own, strict=True):
            listed.insert(0, result)
    return users, results


async def admin_names(node, **query):
    page = (await node.admin.get("/v1/admin/accounts", params=query)).json()
    return [account["username"] for account in page["accounts"]], page["next"]


async def test_a_search_goes_on_past_the_ranked_matches(node):
    (ada, *_, finn), results = await herons(node)
    for kind, expected in results.items():
        for text in ("heron", "heorn"):
            assert len(await lists(finn, kind, expected, sorted, q=text)) == 3
    await lists(finn, "posts", posts := results["posts"])
    await finn.call("POST", f"/v1/posts/{posts[-1]}/like")
    await lists(finn, "posts", [posts[0], posts[-1], *posts[1:-1]])
    album = await new_album(ada)
    posts += [(await send(ada, album, number, caption="heron"))["post_id"] for number in range(7)]
    posts += [(await ada.post_photo(caption="heron"))["id"] for _ in range(2)]
    for reader in (ada, finn):
        await lists(reader, "posts", posts, sorted)


async def test_a_search_jumps_to_a_year(node):
    (ada, *_), results = await herons(node)
    by_date = results["posts"][::-1]
    for text in ("heron", "heorn"):
        await lists(ada, "posts", by_date, year=9999, q=text)
        await lists(ada, "posts", by_date[2:], year=2017, q=text)
    for kind in ("comments", "albums"):
        await lists(ada, kind, results[kind], year=9999), await lists(ada, kind, [], year=1)
    await lists(ada, "people", results["people"], sorted, year=1)
    await ada.call("PATCH", f"/v1/albums/{results['albums'][-1]}", json={"date": "2019-07-12"})
    await lists(ada, "albums", results["albums"][-1:], year=2019)
    terms = {"title": "Heron", "starts_at": "2037-01-01T00:00:00Z", "seats": 2}
    event = await ada.call("POST", "/v1/booking/events", json=terms)
    await lists(ada, "events", [event["id"]], year=2037), await lists(ada, "events", [], year=2036)
    await ada.call("PATCH", f"/v1/posts/{by_date[0]}", json={"date": "1950"})
    await lists(ada, "posts", by_date[:1], year=1950)
    page = unescape((await node.http.get("/explore?q=heron&year=1950")).text)
    assert set(re.findall(r'/p/(\d+)"', page)) == {by_date[0]}
    assert "kind=posts&year=1950" in page and 'value="1950"' in page
    for query in ("year=0", "year=2020&kind=pictures"):
        assert (await ada.ask("GET", f"/v1/search?q=heron&{query}")).json()["code"] == "invalid_field"


async def test_apps_page_through_all_statuses(node):
    (ada, *_), results = await herons(node)
    await lists(ada, "posts", results["posts"], sorted)
    authors, path = [], "/api/v2/search?q=heron&type=statuses&limit=2"
    statuses = (await ada.call("GET", path))["statuses"]
    while statuses:
        authors += [status["account"]["username"] for status in statuses]
        statuses = (await ada.call("GET", f"{path}&max_id={statuses[-1]['id']}"))["statuses"]
    assert authors == list(reversed(NAMES))
    assert len((await node.http.get(f"{path}&account_id={ada.id}")).json()["statuses"]) == 1


async def test_the_index_leaves_out_hidden_uploads_also_after_an_upgrade(tmp_path, monkeypatch):
    monkeypatch.setattr(result_walk, "HIDDEN_MAX", 1)
    monkeypatch.setattr(tag_views, "SPARE", 0)
    monkeypatch.setattr(tag_views, "READ_MAX", 1)
    with monkeypatch.context() as earlier:
        earlier.setattr(SearchTables, "format", 11)
        async with running(tmp_path / "node") as node:
            ada, ben = await node.sign_up("ada"), await node.sign_up("ben")
            await ben.follow(ada)
            post = (await ada.post_photo(caption="#heron"))["id"]
            posts = [(await send(ada, await new_album(ada), 99, caption="heron"))["post_id"], post]
            secret = await new_album(ada, audience="me")
            hidden = [(await send(ada, secret, number, caption="#heron"))["post_id"] for number in range(6)]
            await lists(ada, "posts", posts + hidden, sorted)
            assert await pages(ben, "posts") == [posts]
            assert await pages(ben, "posts", "/v1/tags/heron/posts") == [[post]]
    async with running(tmp_path / "node") as node:
        ada.node = ben.node = node
        assert await lists(ben, "posts", posts) == [posts]
        await ada.call("PUT", f"{secret}/contributors/{ben.id}")
        await lists(ben, "posts", posts + hidden, sorted)


async def test_matches_that_only_the_rows_hide_are_passed_in_steps(node, monkeypatch):
    (ada, *others), results = await herons(node)
    reader = await node.sign_up("reader")
    await lists(reader, "albums", results["albums"])
    for user in others:
        await user.call("POST", f"/v1/users/{reader.id}/block")
    for kind in ("people", "posts", "comments", "albums"):
        assert len(await lists(reader, kind, results[kind][-1:])) == 1
    monkeypatch.setattr(result_walk, "HIDDEN_MAX", 1)
    assert (await lists(reader, "people", [ada.id]))[0] == []


async def test_a_change_of_an_album_reads_no_other_album(node, monkeypatch):
    ada = await node.sign_up("ada")
    albums = [(await new_album(ada, title="Heron")).rpartition("/")[2] for _ in range(3)]
    await lists(ada, "albums", albums, sorted)
    hashed, digest = [], search_tables._digest
    monkeypatch.setattr(search_tables, "_digest", lambda value: hashed.append(value) or digest(value))
    await ada.call("PATCH", f"/v1/albums/{albums[0]}", json={"title": "Stork"})
    await lists(ada, "albums", albums[:1], q="stork")
    assert len(hashed) == 1


async def test_early_members_are_found(node, monkeypatch):
    ada, ben, *_, finn = users = [await node.sign_up(name) for name in NAMES]
    post = await ada.post_photo()
    for user in users[:-1]:
        await finn.follow(user)
    await ben.call("PATCH", "/v1/users/me", json={"display_name": "Herr Müller", "private": True})
    await ada.call("PATCH", "/v1/users/me", json={"display_name": "Frau Müller"})
    assert await lists(finn, "users", [ada.id], path="/v1/users", name="ULL") == [[ada.id]]
    await lists(finn, "people", [ada.id, ben.id], sorted, q="müller")
    recipients = (await finn.ask("GET", "/messages/to?name=mull")).text
    assert "Frau Müller" in recipients and "Herr Müller" in recipients
    assert len(await finn.call("GET", "/api/v1/accounts/search?q=müller")) == 2
    assert f"/p/{post['id']}" in (await node.http.get("/")).text
    assert (await finn.call("GET", "/api/v1/directory?order=active"))[0]["username"] == "ada"
    for bound in ("NAMED_MAX", "NAMES_COMPARED_MAX"):
        monkeypatch.setattr(account_queries, bound, 1)
        await lists(finn, "users", [users[4].id, users[2].id, ada.id], path="/v1/users", name="m")


async def test_the_search_of_admins_has_no_blank_pages(node):
    for name in NAMES:
        await node.sign_up(name)
    assert await admin_names(node, name="inn") == (["finn"], None)
    assert await admin_names(node, name="nobody") == ([], None)
    assert await admin_names(node, name="e", limit=2) == (["ben", "cem"], "cem")
    assert await admin_names(node, name="e", limit=2, after="cem") == (["emil"], None)


@pytest.mark.skipif(almost_nothing.IS_ON, reason="these nodes really lack partitions")
@pytest.mark.parametrize("level", [Level.VERSION_1_2, Level.VERSION_1_3])
async def test_nodes_with_parts_of_the_index(tmp_path, started_nodes, monkeypatch, level):
    monkeypatch.setattr(meta_rows, "supported_level", lambda _: level)
    if level == Level.VERSION_1_2:  # Such nodes reject these queries and keywords.
        for name in ("search_in_order", "open_albums", "accounts_named", "latest_authors", "roster"):
            monkeypatch.delitem(site_index._QUERIES, name)
        for name, keyword in (
            ("search_newest", "reach"),
            ("search_popular", "reach"),
            ("tag_posts", "viewer"),
        ):
            monkeypatch.delitem(site_index._hints(site_index._QUERIES[name]), keyword)
    async with running_cluster(tmp_path, "abc") as members:
        node = members[0].node
        (ada, *_, finn), results = await herons(node)
        uploads = [
            (await send(ada, f"/v1/albums/{album}", number, caption="stork"))["post_id"]
            for number, album in enumerate(results["albums"][:4])
        ]
        await node.admin.post("/v1/admin/cluster/settings", json={"name": "replication_factor", "value": "1"})
        await apply_layout(members[0], "distributed")
        await rows_moved(members)
        for started in started_nodes:
            await members[0].until(lambda s=started: 0 < len(s.get(DiscoveryIndex).complete()) < s.partitions)
        await lists(finn, "posts", uploads, sorted, q="stork")
        await lists(finn, "posts", results["posts"][-1:], path="/v1/tags/heron0/posts")
        named = await lists(finn, "users", [ada.id], path="/v1/users", name="ron 0")
        assert await admin_names(node, name="inn") == (["finn"], None)
        assert len((await finn.call("GET", "/api/v2/search?q=heron"))["statuses"]) == 3
        front_page = (await node.http.get("/")).text
        if level == Level.VERSION_1_2:
            await lists(finn, "comments", results["comments"][:5])
            assert (await finn.ask("GET", "/v1/search?q=heron&year=2017")).status_code == 503
            assert results["posts"][0] in front_page
            return
        assert len(named) == 1 and results["posts"][-1] in front_page
        for kind, expected in results.items():
            await lists(finn, kind, expected, sorted)
        await lists(finn, "posts", results["posts"][3::-1], year=2017)


@pytest.mark.parametrize("ranked_max", [3, 216])
@pytest.mark.parametrize(
    ("path", "query"),
    [("/v1/search", {"q": "heron", "kind": "posts"}), ("/v1/tags/heron/posts", {"sort": "most_liked"})],
)
async def test_each_result_comes_once_while_ranks_change(node, monkeypatch, path, query, ranked_max):
    monkeypatch.setattr(result_walk, "RANKED_MAX", ranked_max)
    ada, ben = await node.sign_up("ada"), await node.sign_up("ben")
    posts = [(await ada.post_photo(caption="#heron"))["id"] for _ in range(8)]

    async def after_like(method, post, first):
        await ben.call(method, f"/v1/posts/{post}/like")

        async def is_first():
            return (await ben.call("GET", path, params=query))["posts"][0]["id"] == first

        await until(is_first)

    for turn in (1, 2, 3):
        await after_like("POST", posts[4], posts[4])
        shown, cursor = [], {}
        for number in range(1, len(posts)):
            page = await ben.call("GET", path, params={**query, **cursor, "limit": 2 if number == 1 else 1})
            shown += [post["id"] for post in page["posts"]]
            cursor = {"cursor": page["next_cursor"]}
            if number == turn:  # One that was shown falls, and one that was not rises.
                await after_like("DELETE", posts[4], posts[-1])
                await after_like("POST", posts[0], posts[0])
        assert sorted(shown) == sorted(posts) and cursor == {"cursor": None}
        await after_like("DELETE", posts[0], posts[-1])


def test_the_longest_cursor_of_a_search_can_be_opened():
    shown = result_walk.pack_ids([search.TOP] * result_walk.RANKED_MAX)
    longest, cursors = result_walk.SearchCursor(1, 2, 1, -search.TOP, -search.TOP, shown), Cursors(bytes(32))
    of_list = {"reader": 1, "name": "search", "now": 0}
    assert cursors.open(cursors.seal(longest, **of_list), type(longest), **of_list) == longest
