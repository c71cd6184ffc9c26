"""Requests that wait for the cluster give up their turn, within bounds."""

from collections import Counter
from functools import partial

import pytest
import trio
import trio.testing

from cluster.routing.forwarding_state import WRITE_TIMEOUT_MS
from cluster.routing.parking import PARKED_MAX, PARKED_S, Parking, Turn
from node.server import serving
from node.server.overload import RUNNING_MAX, STUCK_MIN, WAIT_MAX_S, Load, taking_turns
from tests.node.cluster_fixture import running_cluster
from tests.node.test_cluster import stopped, well


def park_all(load, requests, now):
    """Add writes that are parked as soon as they run, while the event loop is never idle."""
    for _ in range(requests):
        load.add(partial(bool, True))
    load.parked_writes.on_parked = load.start_if_room
    while load.parked_writes.count < load.running:
        load.parked_writes.enter(now)


@pytest.mark.parametrize(
    ("answered", "ago_s", "freed"), [(0, 0, 0), (30, 1, 30), (1000, 1, PARKED_MAX), (1000, PARKED_S + 1, 0)]
)
def test_as_many_give_up_their_turn_as_were_answered_lately(answered, ago_s, freed):
    load = Load()
    for _ in range(answered):
        load.parked_writes.answered(0)
    park_all(load, 500, ago_s)
    assert load.running == RUNNING_MAX + freed


def test_reads_pass_writes_that_are_stuck():
    now, reads = 0, []
    load = Load(lambda: now)
    park_all(load, 100, now)
    while load.has_startable:  # the loop is idle
        load.start_next()
        load.parked_writes.enter(now)
    assert load.running == STUCK_MIN and not load.rejects(b"/")
    now = 2 * WAIT_MAX_S
    assert load.rejects(b"/") and not load.rejects(b"/", is_read=True)
    load.add(lambda: reads.append("started") or True, b"/", is_read=True)
    load.start_next()
    assert reads == ["started"] and not load.has_startable


async def test_a_request_counts_once_and_not_after_its_turn():
    parking = Parking()
    turn = Turn(parking)
    with turn, turn:
        assert parking.count == 1
        turn.end()
        assert parking.count == 0
    with turn:
        assert parking.count == 0


@pytest.mark.parametrize("sustained", [5, 20, 200])
async def test_five_times_the_sustained_rate_lets_no_write_time_out(sustained, autojump_clock):
    """The leaders are the bottleneck, so this node's loop is idle. A timeout would be `outcome_unknown`."""
    load, leaders, waits_s, seconds = Load(trio.current_time), trio.Lock(), [], 20

    async def write():
        started = trio.Event()
        load.add(start := lambda: started.set() or True)
        await started.wait()
        turn, began = Turn(load.parked_writes), trio.current_time()
        with turn:
            async with leaders:
                await trio.sleep(1 / sustained)
        waits_s.append(trio.current_time() - began)
        turn.end()
        load.end(start, trio.current_time())

    with taking_turns(load):
        async with trio.open_nursery() as clients:
            for _ in range(5 * seconds):
                for _ in range(sustained):
                    if not load.rejects(b"/"):
                        clients.start_soon(write)
                await trio.sleep(0.2)
                while load.has_startable:  # a loop with this clock never waits for its sockets
                    load.start_next()
                    await trio.testing.wait_all_tasks_blocked()
    assert len(waits_s) >= 0.9 * sustained * seconds and max(waits_s) < WRITE_TIMEOUT_MS / 2000


@pytest.mark.slow
async def test_without_a_majority_few_writes_run_and_none_stays_counted(tmp_path, monkeypatch):
    loads, excesses, statuses = [], [], Counter()

    class WatchedLoad(Load):
        def __init__(self, clock):
            super().__init__(clock)
            loads.append(self)

        def start_next(self):
            super().start_next()
            excesses.append(self.parked_writes.count - self.parked_writes.turns_freed)

    monkeypatch.setattr(serving, "Load", WatchedLoad)
    async with running_cluster(tmp_path, "abc") as (a, b, c):
        await well(a, 3)
        ada = await a.node.sign_up("ada")
        path = f"/v1/posts/{(await ada.post_photo())['id']}"
        await stopped(b)
        await stopped(c)

        async def like():
            statuses[(await ada.ask("POST", f"{path}/like")).status_code] += 1

        async with trio.open_nursery() as clients:
            for _ in range(90):
                clients.start_soon(like)
            await a.until(lambda: excesses or statuses)
            assert (await ada.ask("GET", path)).status_code == 200
        assert min(statuses) >= 500 and max(excesses, default=0) <= STUCK_MIN + RUNNING_MAX
        await a.until(lambda: not any(load.running or load.waiting for load in loads))
        assert not any(load.parked_writes.count or load.parked_reads.count for load in loads)
