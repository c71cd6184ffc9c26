"""Topics over HTTP: creating them, writing and reading records, who may do so, and waiting for records."""

import base64
import json
from functools import partial

import pytest
import trio

from node.server.connections import Connection
from tests.node.features.answers import problem
from tests.node.features.media.test_job_runner import until
from tests.node.node_fixture import running

RECORDS = "/v1/topics/matches/records"


@pytest.fixture
def waiting(monkeypatch):
    """The connections whose requests have begun to wait for records."""
    connections, end_turn = set(), Connection.end_turn
    monkeypatch.setattr(Connection, "end_turn", lambda self: connections.add(self) or end_turn(self))
    return connections


async def create(user, name="matches", **fields):
    return await user.call("POST", "/v1/topics", json={"name": name, **fields})


async def write(user, *records, path=RECORDS, headers=None, **fields):
    body = {"records": list(records), **fields}
    return (await user.call("POST", path, json=body, headers=headers or {}))["appended"]


async def names(user):
    """The names of the user's own topics."""
    found = (await user.call("GET", "/v1/topics"))["topics"]
    return [topic["name"] for topic in found if topic["owner"]]


async def test_records_are_read_as_they_were_written(node):
    ada = await node.sign_up("ada")
    made = await create(ada, partitions=3, description="Goals")
    assert (made["owner"]["username"], made["partitions"], made["readers"]) == ("ada", 3, "owner")
    written = [
        {"key": f"match-{number}", "value": {"goals": [number, None, 1.5], "é": "\x00 \n"}}
        for number in range(9)
    ]
    written[0] |= {"headers": {"type": "goal"}, "time": "2026-01-02T03:04:05.678+01:00"}
    written.append({"key": "match-1", "value": None})
    written.append({"value_base64": base64.b64encode(b"\xff\x00").decode(), "key": "match-2"})
    appended = await write(ada, *written)
    assert sum(one["last"] - one["first"] + 1 for one in appended) == len(written)
    page = await ada.call("GET", RECORDS)
    assert not page["more"] and len(page["records"]) == len(written)
    found = {(one["key"], json.dumps(one.get("value", "none"))): one for one in page["records"]}
    for record in written[:10]:
        one = found[record["key"], json.dumps(record["value"])]
        assert one["headers"] == record.get("headers", {})
    assert found["match-0", json.dumps(written[0]["value"])]["time"] == "2026-01-02T02:04:05.678Z"
    assert found["match-2", '"none"']["value_base64"] == "/wA="
    offsets = {(one["partition"], one["offset"]) for one in page["records"]}
    assert len(offsets) == len(written)
    shown = await ada.call("GET", "/v1/topics/matches")
    assert sum(one["next"] for one in shown["offsets"]) == len(written)
    only = await ada.call("GET", f"{RECORDS}?key=match-1&key=match-2")
    assert [one["key"] for one in only["records"]].count("match-1") == 2 and len(only["records"]) == 4


@pytest.mark.slow
async def test_pages_continue_and_no_partition_waits_for_the_others(node):
    ada = await node.sign_up("ada")
    await create(ada, partitions=4)
    for partition in range(4):
        await write(ada, *({"value": number} for number in range(10)), partition=partition)
    seen, position = [], "first"
    while True:
        page = await ada.call("GET", RECORDS, params={"from": position, "limit": 3})
        seen += [(one["partition"], one["offset"]) for one in page["records"]]
        position = page["next"]
        if not page["more"]:
            break
    assert sorted(seen) == [(partition, offset) for partition in range(4) for offset in range(10)]
    assert {partition for partition, _ in seen[:12]} == {0, 1, 2, 3}
    page = await ada.call("GET", RECORDS, params={"from": "2:7", "partition": 2})
    assert [one["value"] for one in page["records"]] == [7, 8, 9] and page["next"] == "2:10"
    assert not (await ada.call("GET", RECORDS, params={"from": "now"}))["records"]
    late = {"from": "2099-01-01T00:00:00Z"}
    assert (await ada.call("GET", RECORDS, params=late))["next"] == "0:10,1:10,2:10,3:10"


async def test_a_retry_appends_nothing_twice(node):
    ada = await node.sign_up("ada")
    await create(ada, partitions=4)
    key = {"Idempotency-Key": "x"}
    records = [{"key": str(number % 7), "value": number} for number in range(50)] + [{"value": "unkeyed"}]
    first = await write(ada, *records, headers=key)
    assert len(first) > 1
    assert await write(ada, *records, headers=key) == first
    assert len((await ada.call("GET", RECORDS))["records"]) == 51
    other = await ada.ask("POST", RECORDS, json={"records": records[:1]}, headers=key)
    problem(other, 422, "idempotency_key_reused")


@pytest.mark.slow
async def test_readers_wait_for_records(node, waiting):
    ada = await node.sign_up("ada")
    await create(ada)
    began = trio.current_time()
    assert (await ada.call("GET", f"{RECORDS}?wait=0.2"))["records"] == []
    assert trio.current_time() - began > 0.19
    waiting.clear()
    found = []

    async def wait(query):
        found.append((await ada.call("GET", f"{RECORDS}?from=now&wait=20&{query}"))["records"])

    with trio.fail_after(10):
        async with trio.open_nursery() as nursery:
            for _ in range(12):  # more than may run at once
                nursery.start_soon(wait, "key=b")
            await until(lambda: len(waiting) == 12)
            await write(ada, {"key": "a", "value": 1})
            await trio.sleep(0.1)
            assert not found
            answer = await ada.ask("POST", f"{RECORDS}?acks=0", json={"records": [{"key": "b", "value": 2}]})
            assert (answer.status_code, answer.content) == (202, b"")
    assert [[one["value"] for one in records] for records in found] == [[2]] * 12


@pytest.mark.slow
async def test_readers_of_a_topic_that_was_made_again_get_its_new_records(node):
    ada = await node.sign_up("ada")
    await create(ada)
    await write(ada, *({"value": number} for number in range(9)))
    position = (await ada.call("GET", RECORDS))["next"]
    await ada.call("DELETE", "/v1/topics/matches")
    await create(ada)
    position = (await ada.call("GET", RECORDS, params={"from": position}))["next"]
    await write(ada, {"value": "new"})
    page = await ada.call("GET", RECORDS, params={"from": position})
    assert [one["value"] for one in page["records"]] == ["new"]


@pytest.mark.slow
async def test_who_waits_gets_nothing_after_the_topic_was_closed(node, waiting):
    ada, bob = await node.sign_up("ada"), await node.sign_up("bob")
    await create(ada, readers="members")
    groups = "/v1/topics/matches/groups"
    member = (await bob.call("POST", f"{groups}/g/members", json={}))["member"]
    key = await ada.call("POST", "/v1/api-keys", json={"name": "reader"})
    with trio.fail_after(10):
        async with trio.open_nursery() as nursery:

            async def wait(method, path, **more):
                problem(await bob.ask(method, path, **more), 404, "not_found")

            async def wait_with_key():
                headers = {"Authorization": f"Bearer {key['key']}"}
                answer = await node.http.get(f"{RECORDS}?wait=20", headers=headers)
                problem(answer, 401, "unauthenticated")

            nursery.start_soon(wait, "GET", f"{RECORDS}?wait=20")
            nursery.start_soon(wait, "GET", f"{groups}/g/members/{member}/records?wait=20")
            nursery.start_soon(partial(wait, "POST", f"{groups}/q/take", json={"wait": 20}))
            nursery.start_soon(wait_with_key)
            await until(lambda: len(waiting) == 4)
            await ada.call("PATCH", "/v1/topics/matches", json={"readers": "owner"})
            await ada.call("DELETE", f"/v1/api-keys/{key['id']}")
            await write(ada, {"value": "secret"})


@pytest.mark.slow
async def test_only_those_who_may_can_read_and_write(node):
    ada, bob, cem = [await node.sign_up(name) for name in ("ada", "bob", "cem")]
    await create(ada)
    record = {"records": [{"value": 1}]}
    for answer in (
        await bob.ask("GET", RECORDS), await bob.ask("POST", RECORDS, json=record),
        await node.http.get(RECORDS),
        await bob.ask("GET", "/v1/topics/matches"), await bob.ask("DELETE", "/v1/topics/matches"),
    ):  # fmt: skip
        problem(answer, 404, "not_found")
    await ada.call("PATCH", "/v1/topics/matches", json={"readers": "everyone", "writer_ids": [bob.id]})
    await write(bob, {"value": 1})
    problem(await cem.ask("POST", RECORDS, json=record), 403, "forbidden")
    problem(await bob.ask("PATCH", "/v1/topics/matches", json={}), 403, "forbidden")
    seen = await node.http.get(RECORDS, headers={"Origin": "https://other.example"})
    assert seen.headers["Access-Control-Allow-Origin"] == "*" and len(seen.json()["records"]) == 1
    assert (await bob.call("GET", "/v1/topics/matches"))["writer_ids"] == []
    assert await names(bob) == []
    await ada.call("POST", f"/v1/users/{bob.id}/block")
    problem(await bob.ask("GET", RECORDS), 404, "not_found")
    await ada.call("PATCH", "/v1/topics/matches", json={"readers": "members"})
    private = await cem.ask("GET", RECORDS, headers={"Origin": "https://other.example"})
    assert private.status_code == 200 and "Access-Control-Allow-Origin" not in private.headers
    assert await names(ada) == ["matches"]
    await ada.call("DELETE", "/v1/topics/matches")
    problem(await ada.ask("GET", RECORDS), 404, "not_found")
    assert (await create(ada))["offsets"] == [{"partition": 0, "first": 0, "next": 0}]


@pytest.mark.slow
async def test_bad_input_is_explained(node):
    ada = await node.sign_up("ada")
    await create(ada, partitions=2)
    large = "x" * ((1 << 20) - 2)
    assert await write(ada, {"value": large}, partition=0) == [{"partition": 0, "first": 0, "last": 0}]
    assert (await ada.call("GET", RECORDS))["records"][0]["value"] == large
    for body, status, code, words in (
        ({"records": []}, 422, "invalid_field", "records"),
        ({"records": [{}]}, 422, "invalid_field", "records[0]"),
        ({"records": [{"value": 1, "value_base64": ""}]}, 422, "invalid_field", "records[0]"),
        ({"records": [{"value": 1}], "partition": 2}, 422, "invalid_field", "0 to 1"),
        ({"records": [{"value": 1}], "partition": 0, "expected_last": 5}, 409, "conflict", "offset 0"),
        ({"records": [{"value": 1, "time": "1960-01-01T00:00:00Z"}]}, 422, "invalid_field", "1970"),
        ({"records": [{"value": large + "x"}]}, 413, "too_large", "/files"),
        ({"records": [{"value": large}, {"value": "x" * 99_999}]}, 413, "too_large", "at once"),
        ({"records": [{"value": large + large}]}, 413, "too_large", "/files"),
    ):
        assert words in problem(await ada.ask("POST", RECORDS, json=body), status, code)["detail"]
    for query in (
        "from=x",
        "from=9:1",
        "from=0:1,",
        "partition=2",
        "limit=0",
        "wait=61",
        "from=2026-01-01",
        "from=9999-12-31T23:59:59-12:00",
    ):
        problem(await ada.ask("GET", f"{RECORDS}?{query}"), 422, "invalid_field")
    for body in ({"name": "../x"}, {"name": "x", "partitions": 65}, {"name": "x", "reader_ids": ["y"]}):
        problem(await ada.ask("POST", "/v1/topics", json=body), 422, "invalid_field")
    problem(await ada.ask("POST", "/v1/topics", json={"name": "matches"}), 409, "conflict")


@pytest.mark.slow
async def test_accounts_have_a_limited_number_and_size_of_topics(tmp_path):
    flags = ("topics.topics_per_account_max=2", "topics.topic_bytes_max=4194304")
    async with running(tmp_path / "node", *flags) as node:
        ada = await node.sign_up("ada")
        small, twice = {"keep_bytes": 1 << 20}, {"keep_bytes": 2 << 20}
        await create(ada, "a", partitions=2, **small)
        problem(await ada.ask("POST", "/v1/topics", json={"name": "b"}), 403, "quota_reached")
        await create(ada, "b", **small)
        problem(await ada.ask("POST", "/v1/topics", json={"name": "c", **small}), 403, "quota_reached")
        problem(await ada.ask("PATCH", "/v1/topics/a", json=twice), 403, "quota_reached")
        await ada.call("PATCH", "/v1/topics/b", json=twice)
        await ada.call("DELETE", "/v1/topics/b")
        await ada.call("PATCH", "/v1/topics/a", json=twice)


@pytest.mark.slow
async def test_a_page_is_limited_by_what_its_records_have_without_compression(node):
    """A megabyte of zeros is stored in some kilobytes."""
    ada = await node.sign_up("ada")
    await create(ada, partitions=2)
    for number in range(6):
        await write(ada, {"value": "0" * 900_000}, partition=number % 2)
    await write(ada, *[{"value": 0}] * 10_000, partition=0)
    position, found, has_more = "first", 0, True
    while has_more:
        answer = await ada.ask("GET", RECORDS, params={"from": position, "limit": 10_000})
        assert len(answer.content) < 2_100_000
        page = answer.json()
        position, has_more = page["next"], page["more"]
        found += len(page["records"])
    assert found == 10_006
    late = {"value": 1, "time": "9999-12-31T23:59:59-12:00"}  # no text for it has four digits for the year
    problem(await ada.ask("POST", RECORDS, json={"records": [late]}), 422, "invalid_field")
