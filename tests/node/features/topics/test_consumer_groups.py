"""Consumer groups and work queues over HTTP, as a program uses them."""

import re
import subprocess
import sys
from pathlib import Path

import pytest
import trio

from node.features.topics import group_views
from tests.hangs import killed_if_late
from tests.node.features.answers import problem

EVENTS = Path(__file__).parents[4] / "docs/developers/topics.md"


async def make_topic(owner, name="matches", partitions=4, **more):
    await owner.call("POST", "/v1/topics", json={"name": name, "partitions": partitions, **more})
    return f"/v1/topics/{name}"


async def write(user, topic, *values, **more):
    records = [{"key": f"k{value}", "value": value} for value in values]
    await user.call("POST", f"{topic}/records", json={"records": records, **more})


class Member:
    def __init__(self, user, group, name=""):
        self.user, self.group, self.name = user, group, name

    async def join(self, **more):
        made = await self.user.call("POST", f"{self.group}/members", json={"name": self.name, **more})
        self.path = f"{self.group}/members/{made['member']}"
        return self

    async def read(self, **query):
        return await self.user.call("GET", f"{self.path}/records", params=query)

    async def commit(self, page):
        await self.user.call("POST", f"{self.path}/commit", json={"next": page["next"]})


@pytest.mark.slow
async def test_members_share_a_topic_and_continue_where_others_stopped(node):
    ada = await node.sign_up("ada")
    topic = await make_topic(ada)
    await write(ada, topic, *range(20))
    group = f"{topic}/groups/scores"
    first = await Member(ada, group, "a").join()
    page = await first.read(limit=15)
    assert len(page["records"]) == 15 and page["partitions"] == [0, 1, 2, 3] and page["more"]
    assert len((await first.read(limit=15))["records"]) == 15  # nothing was committed
    await first.commit(page)
    seen = [record["value"] for record in page["records"]]
    page = await first.read()
    await first.commit(page)
    seen += [record["value"] for record in page["records"]]
    assert sorted(seen) == list(range(20))

    second = await Member(ada, group, "b").join()
    pages = []

    async def wait(member):
        while not (page := await member.read(wait=10))["records"]:
            pass
        pages.append(page)

    with trio.fail_after(20):
        async with trio.open_nursery() as nursery:
            for member in (first, second):  # the waiting member gives up two partitions at once
                nursery.start_soon(wait, member)
            while {one["member"] for one in await shares(ada, group)} != {"a", "b"}:
                await trio.sleep(0.02)
            await write(ada, topic, *range(100, 140))
    assert sorted(map(len, (page["partitions"] for page in pages))) == [2, 2]
    assert (await shares(ada, group))[0]["lag"] > 0
    assert (await ada.ask("DELETE", second.path)).status_code == 204
    assert (await first.read())["partitions"] == [0, 1, 2, 3]
    ended = problem(await ada.ask("GET", f"{second.path}/records"), 409, "conflict")
    assert "join again" in ended["detail"]


async def shares(user, group):
    """The partitions of the group, with the names of their members."""
    found = await user.call("GET", group)
    names = {one["member"]: one["name"] for one in found["members"]}
    return [{**one, "member": names.get(one["member"])} for one in found["partitions"]]


@pytest.mark.slow
async def test_a_group_can_be_reset_and_deleted(node, monkeypatch):
    ada, bob = await node.sign_up("ada"), await node.sign_up("bob")
    topic = await make_topic(ada, partitions=1, readers="members")
    await write(ada, topic, *range(5))
    group = f"{topic}/groups/scores"
    member = await Member(ada, group).join(**{"from": "now"})
    assert not (await member.read())["records"]
    for start, count in (("first", 5), ("0:3", 2), ("0:999", 0), ("2020-01-01T00:00:00Z", 5), ("now", 0)):
        for _ in range(2):  # a repeated request changes nothing
            key = {"Idempotency-Key": f"to-{start}"}
            answer = await ada.ask("POST", f"{group}/reset", json={"from": start}, headers=key)
            assert answer.status_code == 204, answer.text
        problem(await ada.ask("GET", f"{member.path}/records"), 409, "conflict")
        await member.join()
        assert len((await member.read())["records"]) == count, start
    problem(await ada.ask("POST", f"{group}/reset", json={"from": "x"}), 422, "invalid_field")
    problem(await ada.ask("POST", f"{member.path}/commit", json={"next": "x"}), 422, "invalid_field")
    problem(await ada.ask("POST", f"{group}/take", json={}), 409, "conflict")

    other = await Member(bob, group).join()  # has the same name, but is a group of its own
    assert len((await other.read())["records"]) == 5
    assert [len((await user.call("GET", f"{topic}/groups"))["groups"]) for user in (ada, bob)] == [2, 1]
    monkeypatch.setattr(group_views, "OTHERS_MAX", 0)
    assert len((await ada.call("GET", f"{topic}/groups"))["groups"]) == 1
    problem(await bob.ask("GET", f"{member.path}/records"), 409, "conflict")
    text = (await node.admin.get("/metrics")).text
    assert re.search(r'heliograph_topic_group_lag_records{kind="consumers"} 5\.0', text)
    await ada.call("DELETE", group)
    problem(await ada.ask("GET", group), 404, "not_found")
    await ada.call("PATCH", topic, json={"readers": "owner"})
    await node.settled()
    problem(await bob.ask("GET", f"{other.path}/records"), 404, "not_found")


@pytest.mark.slow
async def test_workers_take_records_and_confirm_them(node):
    ada = await node.sign_up("ada")
    topic = await make_topic(ada, "photos", partitions=2)
    queue = f"{topic}/groups/resize"

    async def take(**options):
        return (await ada.call("POST", f"{queue}/take", json=options))["records"]

    assert await take() == []
    await write(ada, topic, *range(6))
    key = {"Idempotency-Key": "one"}
    answers = [await ada.ask("POST", f"{queue}/take", json={"count": 2}, headers=key) for _ in range(2)]
    assert answers[0].json() == answers[1].json()
    first, second = answers[0].json()["records"]
    rest = await take(count=10)
    values = {one["record"]["value"] for one in (first, second, *rest)}
    assert values == set(range(6)) and first["attempt"] == 1

    taken = []

    async def wait():
        taken.extend(await take(wait=10))

    with trio.fail_after(15):
        async with trio.open_nursery() as nursery:
            nursery.start_soon(wait)
            await trio.sleep(0.1)
            assert await ada.call("POST", f"{queue}/retry", json={"ids": [first["id"]]}) == {"lost": []}
    assert taken[0]["record"] == first["record"] and taken[0]["attempt"] == 2
    lost = await ada.call("POST", f"{queue}/confirm", json={"ids": [first["id"], second["id"]]})
    assert lost == {"lost": [first["id"]]}
    problem(await ada.ask("POST", f"{queue}/confirm", json={"ids": ["x"]}), 422, "invalid_field")

    body = {"ids": [taken[0]["id"]], "reason": "not a photo"}
    await ada.call("POST", f"{queue}/give-up", json=body)
    await node.settled()
    assert (await ada.call("GET", queue))["given_up"] == 1
    (letter,) = (await node.admin.get("/v1/admin/dead-letters")).json()["letters"]
    assert letter["detail"].startswith("work queue resize of topic photos:")
    assert letter["detail"].endswith("not a photo")
    path = f"/v1/admin/dead-letters/{letter['id']}"
    assert (await node.admin.post(f"{path}/retry")).status_code == 204
    (again,) = await take(wait=5)
    assert again["record"] == first["record"]


@pytest.mark.slow
async def test_topics_of_the_site_can_be_read_in_groups(node):
    ada, bob = await node.sign_up("ada"), await node.sign_up("bob")
    member = await Member(ada, "/v1/topics/network/groups/all").join(**{"from": "now"})
    await bob.follow(ada)
    page = await member.read(wait=10)
    assert [record["headers"]["type"] for record in page["records"]] == ["followed"]
    await member.commit(page)
    assert not (await member.read())["records"]
    queue = "/v1/topics/network.followed/groups/welcome"
    (taken,) = (await ada.call("POST", f"{queue}/take", json={"count": 9, "wait": 10}))["records"]
    assert taken["record"]["value"]["user"]["username"] == "bob"
    assert await ada.call("POST", f"{queue}/confirm", json={"ids": [taken["id"]]}) == {"lost": []}
    assert await ada.call("POST", f"{queue}/take", json={}) == {"records": []}
    assert (await ada.call("GET", queue))["unfinished"] == 0
    for group in (queue, "/v1/topics/network/groups/all"):
        found = await ada.call("GET", group)
        assert found["lag"] is None and not found["partitions"] and not found["unfinished"]


@pytest.mark.slow
async def test_the_documented_program_works(node):
    ada = await node.sign_up("ada")
    topic = await make_topic(ada, "goals")
    record = {"key": "match-7", "value": {"team": "Lynx"}}
    await ada.call("POST", f"{topic}/records", json={"records": [record]})
    key = (await ada.call("POST", "/v1/api-keys", json={"name": "bot"}))["key"]
    fences = re.findall(r"^```\w*\n(.*?)^```$", EVENTS.read_text(), re.MULTILINE | re.DOTALL)
    place = next(place for place, text in enumerate(fences) if "/groups/" in text)
    assert len(fences[place].splitlines()) <= 12
    program = fences[place].replace("http://127.0.0.1:8000", node.url).replace("hgk_…", key)

    def run():
        with subprocess.Popen([sys.executable, "-uc", program], stdout=subprocess.PIPE, text=True) as process:
            with killed_if_late(process):
                line = process.stdout.readline()
            process.kill()
            return line

    assert await trio.to_thread.run_sync(run) == fences[place + 1]
