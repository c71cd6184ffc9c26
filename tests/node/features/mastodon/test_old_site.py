"""Apps get complete lists, however much lies in between. The bounds are lowered."""

import pytest

from node.features.imports import imported_media
from node.features.mastodon import notification_reads, paging, rendering, search_api, status_lists
from node.features.messages import list_commands
from tests.node.features.discovery.test_search import until
from tests.node.features.imports.test_api import created, item, new, planned, stored
from tests.node.features.mastodon.test_direct_statuses import friends, write
from tests.node.features.mastodon.test_statuses import STATUSES, ids, post
from tests.node.node_fixture import picture

pytestmark = pytest.mark.slow

NEWS = "/api/v1/notifications"


@pytest.fixture
def quick_imports(monkeypatch):
    monkeypatch.setattr(imported_media, "IDLE_INTERVAL_S", 0.1)
    monkeypatch.setattr(imported_media, "RUNNING_MS", 0)


async def paged(user, path, bound="max_id", **query):
    """Return the items of all pages, as an app gets them that takes an empty page for the end."""
    items = []
    while page := await user.call("GET", path, params=query):
        items += page if bound == "max_id" else page[::-1]
        query[bound] = items[-1]["id"]
    return items


async def reply(user, status, text="Nice"):
    return await user.call("POST", STATUSES, json={"status": text, "in_reply_to_id": status["id"]})


async def test_likes_do_not_crowd_out_mentions(node, monkeypatch):
    monkeypatch.setattr(notification_reads, "EVENTS_READ_MAX", 2)
    monkeypatch.setattr(paging, "READS_MAX", 1)
    ada, bob = await node.sign_up("ada"), await node.sign_up("bob")
    posts = [await post(ada) for _ in range(6)]
    comment = await reply(bob, posts[0])
    for status in posts:
        await bob.call("POST", f"{STATUSES}/{status['id']}/favourite")
    await node.settled()
    (mention,) = await paged(ada, NEWS, limit=2, **{"types[]": "mention"})
    assert mention["status"]["id"] == comment["id"]
    newest_first = await paged(ada, NEWS, limit=2)
    assert len(newest_first) == 7
    assert await paged(ada, NEWS, "min_id", limit=2, min_id=1) == newest_first[::-1]


@pytest.mark.parametrize("long_list_min", [2, 100])
async def test_every_message_is_a_notification(node, monkeypatch, long_list_min):
    monkeypatch.setattr(notification_reads, "EVENTS_READ_MAX", 2)
    monkeypatch.setattr(list_commands, "LONG_LIST_MIN", long_list_min)
    ada, *others = await friends(node, "ada", "bob", "cat", "dan")
    senders = (*others, *others[::-1], *[others[1]] * 22)
    sent = [(await write(sender, "@ada Hello"))["id"] for sender in senders]
    for _ in range(5):
        await write(ada, "@bob Her own messages notify others")
    await node.settled()
    for limit in (2, 40):
        mentions = await paged(ada, NEWS, limit=limit, **{"types[]": "mention"})
        assert [mention["id"] for mention in mentions] == sorted(sent, reverse=True)
    assert (await ada.call("GET", f"{NEWS}/{sent[0]}"))["status"]["id"] == sent[0]


async def test_a_page_goes_on_until_it_has_an_entry(node, monkeypatch):
    monkeypatch.setattr(paging, "PASSED_MAX", 1)
    monkeypatch.setattr(paging, "READS_MAX", 1)
    ada, bob = await node.sign_up("ada"), await node.sign_up("bob")
    public = await post(ada)
    for _ in range(3):
        await post(ada, visibility="private")
    assert await ids(bob, f"/api/v1/accounts/{ada.id}/statuses") == [public["id"]]


async def test_hidden_imports_do_not_crowd_out_visible_ones(quick_imports, node, monkeypatch):
    for module in (paging, status_lists):
        monkeypatch.setattr(module, "PASSED_MAX", 2)
    ada, bob = await node.sign_up("ada"), await node.sign_up("bob")
    imported = []
    for name, audience in (("a", None), ("b", "followers"), ("c", "followers")):
        (old,) = (await planned(ada, [item(name)]))["posts"]
        token = (await stored(ada, picture())).json()["file"]
        (result,) = await created(ada, new(old, token) | {"draft": False, "audience": audience})
        imported.append(result["post_id"])
    path = f"/api/v1/accounts/{ada.id}/statuses"

    async def is_indexed():
        return len(await paged(ada, path)) == 3

    await until(is_indexed)
    assert await ids(bob, path) == imported[:1]


async def test_a_context_has_all_comments_and_hidden_ones_take_no_room(node, monkeypatch):
    monkeypatch.setattr(status_lists, "COMMENTS_PER_STEP", 2)
    monkeypatch.setattr(status_lists, "COMMENTS_MAX", 5)
    monkeypatch.setattr(status_lists, "VISITOR_COMMENTS_MAX", 1)
    monkeypatch.setattr(rendering, "REPLIES_READ_MAX", 1)
    ada, bob, cat = [await node.sign_up(name) for name in ("ada", "bob", "cat")]
    status = await post(ada)
    first = await reply(bob, status)
    answer = await reply(ada, first)
    other = await reply(ada, status)
    for _ in range(5):
        await reply(cat, status)
    last, aside = await reply(bob, answer), await reply(bob, other)
    await bob.call("POST", f"/api/v1/accounts/{cat.id}/block")
    await node.settled()
    for opened, above, below in (
        (status, [], [first, answer, last, other, aside]),
        (first, [status], [answer, last]),
        (answer, [status, first], [last]),
    ):
        context = await bob.call("GET", f"{STATUSES}/{opened['id']}/context")
        for name, expected in (("ancestors", above), ("descendants", below)):
            assert [shown["id"] for shown in context[name]] == [shown["id"] for shown in expected]
    (shown,) = (await node.http.get(f"{STATUSES}/{status['id']}/context")).json()["descendants"]
    assert (shown["id"], shown["replies_count"]) == (first["id"], 2)


async def test_strangers_do_not_crowd_out_followed_people(node, monkeypatch):
    monkeypatch.setattr(search_api, "RESULTS_MAX", 1)
    ada, friend, _ = [await node.sign_up(name) for name in ("ada", "kimberly", "kim")]
    await ada.follow(friend)
    await node.settled()
    assert [one["id"] for one in await ada.call("GET", "/api/v1/accounts/search?q=kim&following=true")] == [
        friend.id
    ]


async def test_min_id_finds_an_entry_behind_many_steps_without_any():
    events = [1000 + number * 2**30 for number in range(200, 0, -1)]

    async def read(before, count):
        step = [event for event in events if event < before][:5]
        mentions = [(id, "mention") for id in step if id == events[0]]
        return paging.Slice(mentions, step[4] if step[4:] else None)

    page = await paging.read_page(paging.Paging(min_id="1000"), read, 40)
    assert page.entries == [(events[0], "mention")]


async def test_a_context_of_messages_ends_after_many_hidden_ones(node, monkeypatch):
    monkeypatch.setattr("node.features.mastodon.direct_statuses.PASSED_MAX", 2)
    ada, bob, cat = await friends(node, "ada", "bob", "cat")
    group = await ada.call("POST", "/v1/conversations", json={"user_ids": [bob.id, cat.id]})
    path = f"/v1/conversations/{group['id']}/messages"
    sent = [(await user.call("POST", path, json={"text": "Hi"}))["id"] for user in (bob, cat, cat, bob, bob)]
    await ada.call("POST", f"/api/v1/accounts/{cat.id}/block")
    await node.settled()
    for opened, following in ((0, 3), (3, 4)):
        context = await ada.call("GET", f"{STATUSES}/{sent[opened]}/context")
        assert [status["id"] for status in context["descendants"]] == [sent[following]]
