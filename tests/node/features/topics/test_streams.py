"""Records as server-sent events: live ones, missed ones, and clients that read slowly."""

import json
from contextlib import asynccontextmanager

import pytest
import trio

from node.features.topics import streams
from node.runtime.database import Database
from tests.node.features.answers import problem
from tests.node.features.topics.test_api import RECORDS, create, write

EVENTS = {"Accept": "text/event-stream"}


class Listener:
    def __init__(self, answer):
        self.answer, self.lines = answer, answer.aiter_lines()
        self.id = ""

    async def next(self):
        """The next record."""
        with trio.fail_after(15):
            async for line in self.lines:
                name, _, value = line.partition(": ")
                if name == "id":
                    self.id = value
                if name == "data":
                    return json.loads(value)
        return None

    async def values(self, count):
        return [(await self.next())["value"] for _ in range(count)]


@asynccontextmanager
async def listening(node, user=None, last_id="", path=RECORDS, **query):
    headers = {**EVENTS, **({"Last-Event-ID": last_id} if last_id else {})}
    if user is not None:
        headers["Authorization"] = f"Bearer {user.access_token}"
    async with node.http.stream("GET", path, headers=headers, params=query) as answer:
        assert answer.status_code == 200, await answer.aread()
        assert answer.headers["Content-Type"] == "text/event-stream"
        yield Listener(answer)


@pytest.mark.slow
async def test_events_arrive_and_continue_where_they_ended(node):
    ada = await node.sign_up("ada")
    await create(ada, partitions=3, readers="everyone")
    keys = ["a", "b", "c", "d"]
    await write(ada, *({"key": key, "value": 0} for key in keys))
    async with listening(node, ada) as everything, listening(node, key="b", **{"from": "now"}) as some:
        assert await everything.values(4) == [0] * 4
        for number in range(1, 6):
            await write(ada, *({"key": key, "value": {"number": number}} for key in keys))
        assert [one["number"] for one in await some.values(5)] == [1, 2, 3, 4, 5]
        by_key = {key: [] for key in keys}
        for _ in range(8):
            one = await everything.next()
            by_key[one["key"]].append(one["value"]["number"])
    async with listening(node, last_id=everything.id) as again:
        for _ in range(12):
            one = await again.next()
            by_key[one["key"]].append(one["value"]["number"])
    assert by_key == {key: [1, 2, 3, 4, 5] for key in keys}


@pytest.mark.slow
async def test_a_node_that_lags_returns_nothing_again(node, monkeypatch):
    """The client has seen records on another node that this one does not have yet, and no leader responds."""
    ada = await node.sign_up("ada")
    await create(ada)
    await write(ada, {"value": 1}, {"value": 2})

    async def catch_up(*_):
        return False

    monkeypatch.setattr(streams, "AHEAD_S", 0.2)
    with monkeypatch.context() as lagging:
        lagging.setattr(Database, "catch_up", catch_up)
        async with listening(node, ada, last_id="0:5") as ahead:
            with trio.fail_after(15):
                assert await ahead.next() is None  # the stream has ended, and the client tries again
            assert ahead.id == "0:5"
    async with listening(node, ada, last_id="0:5") as again:  # now it is known that the topic is a new one
        await write(ada, {"value": 4})
        assert await again.values(1) == [4]


@pytest.mark.slow
async def test_a_slow_client_misses_nothing_and_delays_nobody(node):
    ada = await node.sign_up("ada")
    await create(ada, readers="everyone")
    text = "x" * 10_000
    async with listening(node, ada) as slow, listening(node, ada) as quick:
        for number in range(0, 600, 50):
            await write(ada, *({"value": [number + place, text]} for place in range(50)))
            assert [value[0] for value in await quick.values(50)] == [*range(number, number + 50)]
        await write(ada, {"value": [600, "y" * 1_000_000]})
        assert [value[0] for value in await slow.values(601)] == [*range(601)]
        assert (await quick.next())["value"][0] == 600
        assert node.http is not None
        await ada.call("DELETE", "/v1/topics/matches")
        await create(ada)
        problem(await node.http.get(RECORDS, headers=EVENTS), 404, "not_found")


@pytest.mark.slow
async def test_topics_of_the_site_show_everybody_their_own_events(node, monkeypatch):
    ada, bob, cem = [await node.sign_up(name) for name in ("ada", "bob", "cem")]
    path = "/v1/topics/network.followed/records"
    await create(ada)
    async with listening(node, ada, path=path, **{"from": "now"}) as events:
        await cem.call("PATCH", "/v1/users/me", json={"private": True})
        await bob.follow(cem)
        await bob.follow(ada)
        followed = await events.next()
        assert (followed["value"]["followed"]["username"], followed["offset"]) == ("ada", -1)
        await cem.follow(ada)
        # Each of these streams costs time for every event of the site, so there are fewer of them.
        monkeypatch.setattr(streams, "SITE_STREAMS_PER_CLIENT_MAX", 1)
        problem(await ada.ask("GET", path, headers=EVENTS), 429, "rate_limited")
        monkeypatch.setattr(streams, "SITE_STREAMS_MAX", 1)
        problem(await bob.ask("GET", path, headers=EVENTS), 503, "unavailable")
        async with listening(node, ada, path="/v1/topics/matches/records"):
            pass
    page = await ada.call("GET", path, params={"from": events.id, "wait": 5})
    assert [(one["value"]["user"]["username"], one["offset"]) for one in page["records"]] == [("cem", -1)]
    problem(await bob.ask("GET", path, params={"from": events.id}), 400, "invalid_cursor")
