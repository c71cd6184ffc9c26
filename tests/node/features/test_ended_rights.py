"""Rights end with their reason, also for clients that are already connected."""

from urllib.parse import urlsplit

import pytest
import trio

from node.features.topics.signals import AppendSignals
from tests.node.all_routes import API
from tests.node.features.answers import problem
from tests.node.features.booking.test_api import EVENTS, new_event
from tests.node.features.topics.test_api import RECORDS, create, write
from tests.node.features.topics.test_consumer_groups import Member
from tests.node.features.topics.test_streams import listening
from tests.node.node_fixture import User, running

GROUP = "/v1/topics/matches/groups/scores"


async def with_key(user, scope="topics"):
    """The user as a program with a new API key, and the path that deletes the key."""
    made = await user.call("POST", "/v1/api-keys", json={"name": "bot", "scope": scope})
    tokens = {"access_token": made["key"], "refresh_token": ""}
    program = User(user.node, {"user": {"id": user.id, "username": user.name}, **tokens})
    return program, f"/v1/api-keys/{made['id']}"


async def close_site(node):
    assert (await node.admin.post("/v1/admin/site", json={"readers": "members"})).is_success


@pytest.mark.slow
async def test_a_stream_gets_no_record_after_its_right_has_ended(node):
    ada, bob = await node.sign_up("ada"), await node.sign_up("bob")
    await create(ada, readers="everyone")
    program, key = await with_key(ada)
    await write(ada, {"value": "old"})
    async with listening(node, program) as keyed, listening(node, bob) as blocked, listening(node) as visitor:
        await write(ada, {"value": "live"})
        for stream in (keyed, blocked, visitor):
            assert await stream.values(2) == ["old", "live"]
        await ada.call("DELETE", key)
        await ada.call("POST", f"/v1/users/{bob.id}/block")
        await close_site(node)
        problem(await bob.ask("GET", RECORDS), 404, "not_found")
        await write(ada, {"value": "secret"})
        assert [await stream.next() for stream in (keyed, blocked, visitor)] == [None] * 3


@pytest.mark.parametrize("reader", ["member", "worker", "visitor"])
async def test_a_waiting_request_gets_no_record_after_its_right_has_ended(node, monkeypatch, reader):
    ada = await node.sign_up("ada")
    await create(ada, readers="everyone")
    program, key = await with_key(ada)
    member = await Member(program, GROUP).join() if reader == "member" else None
    expect, waits = AppendSignals.expect, trio.Event()
    monkeypatch.setattr(AppendSignals, "expect", lambda *arguments: waits.set() or expect(*arguments))

    async def read():
        if member:
            answer = await program.ask("GET", f"{member.path}/records", params={"wait": 15})
        elif reader == "worker":
            answer = await program.ask("POST", f"{GROUP}/take", json={"wait": 15})
        else:
            answer = await node.http.get(RECORDS, params={"wait": 15})
        assert (answer.status_code, answer.json().get("code")) == (401, "unauthenticated")

    async with trio.open_nursery() as nursery:
        nursery.start_soon(read)
        await waits.wait()
        await (close_site(node) if reader == "visitor" else ada.call("DELETE", key))
        await write(ada, {"value": "secret"})


async def test_a_hidden_event_answers_like_one_that_does_not_exist(node):
    ada, bob = await node.sign_up("ada"), await node.sign_up("bob")
    event = await ada.call("POST", EVENTS, json=new_event(seats=2, audience="followers"))
    path = f"{EVENTS}/{event['id']}/reservations"
    bodies = ({"count": 1}, {"count": 3}, {"seats": ["A/1"]}, {"count": 1, "token": "wrong"})
    hidden = [(await bob.ask("POST", path, json=body)).json() for body in bodies]
    await ada.call("DELETE", f"{EVENTS}/{event['id']}")
    absent = (await bob.ask("POST", path, json=bodies[0])).json()
    for answer in hidden:
        assert answer.keys() == absent.keys()
        assert (answer["code"], answer["detail"]) == ("not_found", absent["detail"])


@pytest.mark.slow
async def test_nothing_is_published_before_the_texts_are_accepted(node):
    ada, bob = await node.sign_up("ada"), await node.sign_up("bob")
    await ada.follow(bob)
    await bob.follow(ada)
    group = await ada.call("POST", "/v1/conversations", json={"user_ids": [bob.id], "name": "Us"})
    conversation = f"/v1/conversations/{group['id']}"
    rules = {"text": "Be kind.", "important": True}
    assert (await node.admin.post("/v1/admin/site/texts/rules", json=rules)).is_success
    for method, path, body in (
        *(("POST", path, {}) for path in ("/v1/stories", "/v1/highlights", EVENTS, "/v1/topics", RECORDS)),
        ("POST", "/v1/guest-links", {}),
        ("PUT", "/v1/stories/1/reaction", {}),
        ("PATCH", f"{EVENTS}/1", {}),
        ("POST", f"/v1/users/{bob.id}/messages", {"text": "Hello"}),
        ("POST", f"{conversation}/messages", {"text": "Hello"}),
        ("POST", "/v1/conversations", {"user_ids": [bob.id], "name": "Hello"}),
        ("PATCH", conversation, {"name": "Hello"}),
    ):
        problem(await ada.ask(method, path, json=body), 403, "texts_not_accepted")
    await ada.call("PATCH", conversation, json={"muted": True})
    await ada.call("DELETE", conversation)


def test_all_writes_of_posts_and_imports_count_as_publishing():
    routes = [route for group in API for route, _ in group.handlers if route.tag in ("posts", "imports")]
    others = {
        route.name for route in routes if route.method in ("POST", "PUT", "PATCH") and not route.publishes
    }
    assert others == {"set_switches", "change_tag_settings"}, "they protect their sender from others"


@pytest.mark.slow
async def test_a_blocked_member_cannot_reach_the_blocker_by_renaming_their_group(node):
    ada, bob = await node.sign_up("ada"), await node.sign_up("bob")
    await ada.follow(bob)
    group = await bob.call("POST", "/v1/conversations", json={"user_ids": [ada.id], "name": "Us"})
    path = f"/v1/conversations/{group['id']}"
    await node.settled()
    await ada.call("POST", f"/v1/users/{bob.id}/block")
    assert (await bob.call("PATCH", path, json={"name": "An insult"}))["name"] == "An insult"
    assert (await ada.call("GET", path))["name"] == "Us"
    for address in (path, f"{path}/messages", "/v1/conversations"):
        assert "insult" not in (await ada.ask("GET", address)).text


@pytest.mark.slow
async def test_a_stranger_gets_ten_messages_of_a_group_that_goes_on(node):
    ada, bob, dan = [await node.sign_up(name) for name in ("ada", "bob", "dan")]
    await bob.follow(ada)
    group = await ada.call("POST", "/v1/conversations", json={"user_ids": [bob.id], "name": "Us"})
    path = f"/v1/conversations/{group['id']}"
    await ada.call("POST", f"{path}/members", json={"user_ids": [dan.id]})
    for number in range(1, 13):
        await ada.call("POST", f"{path}/messages", json={"text": str(number)})
    await node.settled()

    async def seen():
        view, page = await dan.call("GET", path), await dan.call("GET", f"{path}/messages")
        return view["last_message"]["text"], page["messages"][0]["text"], view["unread"]

    assert await seen() == ("10", "10", 10)
    await dan.call("PATCH", path, json={"accepted": True})
    assert await seen() == ("12", "12", 12)


async def test_a_guest_link_ends_with_the_key_that_made_it(node):
    ada = await node.sign_up("ada")
    program, key = await with_key(ada, "all")
    kept, ended = [await user.call("POST", "/v1/guest-links", json={}) for user in (ada, program)]
    assert (await node.http.get(urlsplit(ended["url"]).path)).status_code == 200
    await ada.call("DELETE", key)
    assert (await ada.call("GET", "/v1/guest-links"))["links"] == [kept]
    assert (await node.http.get(urlsplit(ended["url"]).path)).is_client_error


@pytest.mark.slow
async def test_a_full_list_is_noticed_before_a_message_is_acknowledged(node, monkeypatch):
    monkeypatch.setattr("node.features.messages.reads.LISTED_MAX", 1)
    ada, bob, cem = [await node.sign_up(name) for name in ("ada", "bob", "cem")]
    path, body = f"/v1/users/{ada.id}/messages", {"text": "Hello"}
    for other in (bob, cem):
        await ada.follow(other)
    await bob.call("POST", path, json=body)
    await node.settled()
    problem(await cem.ask("POST", path, json=body), 409, "conflict")
    await ada.call("POST", f"/v1/users/{bob.id}/block")
    await node.settled()
    await cem.call("POST", path, json=body)


@pytest.mark.slow
@pytest.mark.parametrize("limit", ["ITEMS_MAX", "OPEN_MAX"])
async def test_a_report_that_the_queue_would_drop_is_refused(node, monkeypatch, limit):
    monkeypatch.setattr(f"node.features.moderation.case_commands.{limit}", 1)
    ada, bob, cem = [await node.sign_up(name) for name in ("ada", "bob", "cem")]
    organiser = bob if limit == "ITEMS_MAX" else cem
    event = await organiser.call("POST", EVENTS, json=new_event(seats=2))
    first = {"kind": "user", "id": bob.id, "category": "violence"}
    warning = {"kind": "user", "id": organiser.id, "actions": ["warn"], "reason": "Hm."}
    decision = (await node.admin.post("/v1/admin/decisions", json=warning)).json()["id"]
    await ada.call("POST", "/v1/reports", json=first)
    await node.settled()
    appeal = await organiser.ask("POST", f"/v1/decisions/{decision}/appeal", json={"text": "Why?"})
    problem(appeal, 409, "conflict")
    second = {"kind": "event", "id": event["id"], "category": "spam"}
    problem(await ada.ask("POST", "/v1/reports", json=second), 409, "conflict")
    await ada.call("POST", "/v1/reports", json=first)


async def acknowledged(user, requests):
    """Send the requests at the same time, and return the paths and bodies of those that succeeded."""
    accepted = []

    async def send(path, body):
        answer = await user.ask("POST", path, json=body)
        assert answer.status_code != 500
        if answer.is_success:
            accepted.append((path, body))

    async with trio.open_nursery() as nursery:
        for request in requests:
            nursery.start_soon(send, *request)
    await user.node.settled()
    return accepted


@pytest.mark.slow
async def test_requests_that_race_for_the_last_place_are_kept_or_refused(tmp_path, monkeypatch):
    for module in ("node.social.people", "node.features.follows.edges"):
        monkeypatch.setattr(f"{module}.FOLLOWS_MAX", 1)
    for module in ("node.features.messages.group_commands", "node.features.messages.actions"):
        monkeypatch.setattr(f"{module}.MEMBERS_MAX", 3)
    async with running(tmp_path / "node", "topics.topics_per_account_max=1") as node:
        ada, bob, *others = [await node.sign_up(name) for name in ("ada", "bob", "cem", "dan")]
        for user in (bob, *others):
            await user.follow(ada)

        [(path, _)] = await acknowledged(ada, [(f"/v1/users/{one.id}/follow", None) for one in others])
        [followed] = (await ada.call("GET", f"/v1/users/{ada.id}/following"))["users"]
        assert followed["id"] in path

        [(_, topic)] = await acknowledged(ada, [("/v1/topics", {"name": name}) for name in "abc"])
        await ada.call("GET", f"/v1/topics/{topic['name']}")

        group = await ada.call("POST", "/v1/conversations", json={"user_ids": [bob.id], "name": "Us"})
        path = f"/v1/conversations/{group['id']}"
        [(_, added)] = await acknowledged(
            ada, [(f"{path}/members", {"user_ids": [one.id]}) for one in others]
        )
        assert [(await ada.call("GET", path))["members"][-1]["user"]["id"]] == added["user_ids"]
