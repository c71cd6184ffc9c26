"""A sale on a cluster: people ask different nodes, and one of the nodes stops meanwhile."""

from datetime import UTC, datetime, timedelta

import httpx
import pytest
import trio

from node.features.booking.verification import Replay, outcomes_of
from tests.node.cluster_fixture import running_cluster

EVENTS = "/v1/booking/events"
SEATS = 10
PEOPLE = 30
ANSWERS_S = 40


async def ask(nodes, number, person, path):
    """Ask for a seat until there is an answer, each time at another node."""
    headers = {"Authorization": f"Bearer {person.access_token}", "Idempotency-Key": "a"}
    while True:
        number += 1
        try:
            answer = await nodes[number % len(nodes)].http.post(path, json={"count": 1}, headers=headers)
        except httpx.TransportError:
            continue
        if answer.status_code not in (429, 503):
            return answer
        await trio.sleep(0.05)


@pytest.mark.proof
async def test_seats_are_sold_once_while_a_node_stops(tmp_path):
    answers = []
    async with running_cluster(tmp_path, "abc") as members:
        nodes = [member.node for member in members]
        people = [await nodes[0].sign_up(f"guest{number}") for number in range(PEOPLE)]
        starts = (datetime.now(UTC) + timedelta(days=1)).isoformat()
        wanted = {"title": "Walk", "starts_at": starts, "seats": SEATS, "per_account": 1, "hold_s": 0}
        event = await people[0].call("POST", EVENTS, json=wanted)
        path = f"{EVENTS}/{event['id']}"

        async def run(number):
            answers.append(await ask(nodes, number, people[number], f"{path}/reservations"))

        with trio.fail_after(ANSWERS_S):
            async with trio.open_nursery() as nursery:
                for number in range(PEOPLE):
                    nursery.start_soon(run, number)
                await trio.sleep(0.1)
                nodes[1].stop.set()
        sold = [answer.json() for answer in answers if answer.status_code == 201]
        assert {answer.status_code for answer in answers} == {201, 409}
        assert len({one["ticket"] for one in sold}) == len(sold) == SEATS
        replay = Replay()
        for one in (await people[0].call("GET", f"{path}/log"))["rounds"]:
            replay.add(one["number"], one["arrived"], outcomes_of(one["entries"]))
        assert replay.problems == [] and len(replay.taken) == SEATS
