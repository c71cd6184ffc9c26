"""Requests that wait for the cluster give up their turn, within bounds."""

from collections import Counter
from functools import partial
from itertools import cycle
from random import Random

import pytest
import trio
import trio.testing

from cluster.routing import parking
from cluster.routing.forwarding_state import WRITE_TIMEOUT_MS
from cluster.routing.parking import PARKED_MAX, PARKED_S, QUICK_S, Parking, Turn
from node.server import overload, serving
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
    ("answered", "ago_s", "freed"),
    [(0, 0, 0), (30, 0.5, 30), (1000, 0.5, PARKED_MAX), (1000, PARKED_S + 1, 0)],
)
def test_as_many_give_up_their_turn_as_were_answered_lately(answered, ago_s, freed):
    load = Load()
    for _ in range(answered):
        load.parked_writes.begin(-1)
        load.parked_writes.answered(-1, 0)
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
    for now in range(1, 6):  # the pauses between these reads are not the speed of the node
        load.add(read := partial(bool, True), b"/", is_read=True)
        load.end(read, now)
        load.parked_writes.enter(now)  # the write that was tried meanwhile
    for number in range(12):
        assert not load.rejects(b"/", is_read=True)
        load.add(partial(lambda number: reads.append(number) or True, number), b"/", is_read=True)
    assert reads == list(range(RUNNING_MAX)) and load.running == STUCK_MIN + 5 + RUNNING_MAX


@pytest.mark.parametrize(("quick", "is_rejected"), [(0, True), (100, False)])
def test_the_age_of_parked_writes_shortens_the_queue(quick, is_rejected):
    now = 0.0
    load = Load(lambda: now)
    writes = load.parked_writes
    for _ in range(STUCK_MIN):
        writes.begin(now)
        writes.enter(now)
    load.running, now = STUCK_MIN, QUICK_S + 0.1
    load.add(partial(bool, True))
    for _ in range(quick):
        writes.begin(now)
        writes.answered(now, now)
    writes.count += quick  # so that the queue stays
    now += WAIT_MAX_S - 0.1
    assert load.rejects(b"/") == is_rejected and not load.rejects(b"/", is_read=True)


async def test_a_request_counts_once_and_not_after_its_turn():
    writes = Parking()
    turn = Turn(writes)
    with turn, turn:
        assert writes.count == 1
        turn.end()
        assert writes.count == 0
    with turn:
        assert writes.count == 0


async def offer(rate, seconds, execute):
    """Offer writes to a node whose loop is idle. Returns the latency of each accepted one."""
    load, waits_s = Load(trio.current_time), []

    async def write():
        started, began = trio.Event(), trio.current_time()
        load.add(start := lambda: started.set() or True)
        await started.wait()
        turn = Turn(load.parked_writes)
        with turn:
            await execute()
        waits_s.append(trio.current_time() - began)
        turn.end()
        load.end(start, trio.current_time())

    with taking_turns(load):
        async with trio.open_nursery() as clients:
            for _ in range(rate * seconds):
                if not load.rejects(b"/"):
                    clients.start_soon(write)
                await trio.sleep(1 / rate)
                while load.has_startable:  # a loop with this clock never waits for its sockets
                    load.start_next()
                    await trio.testing.wait_all_tasks_blocked()
    return waits_s


@pytest.mark.slow
@pytest.mark.parametrize("sustained", [5, 20, 50])
async def test_five_times_the_sustained_rate_lets_no_write_time_out(sustained, autojump_clock):
    """A timeout would be `outcome_unknown`."""
    leaders = trio.Lock()

    async def execute():
        async with leaders:
            await trio.sleep(1 / sustained)

    waits_s = await offer(5 * sustained, 20, execute)
    assert len(waits_s) >= 0.9 * sustained * 20 and max(waits_s) < WRITE_TIMEOUT_MS / 2000


@pytest.mark.slow
@pytest.mark.parametrize("sustained", [30, 100])
async def test_overload_is_rejected_early_although_some_writes_are_quick(sustained, autojump_clock):
    """Every fifth write finds an idle leader."""
    leaders, is_quick = trio.Lock(), cycle((True, False, False, False, False))

    async def execute():
        if next(is_quick):
            return await trio.sleep(0.03)
        async with leaders:
            return await trio.sleep(1.25 / sustained)

    waits_s = await offer(5 * sustained, 10, execute)
    assert sum(wait_s <= 2 for wait_s in waits_s) >= 0.8 * sustained * 10


@pytest.mark.parametrize("seed", range(2))
async def test_partitions_that_hang_block_no_writes_to_others(seed, autojump_clock):
    duration_s = partial(Random(seed).choice, (WRITE_TIMEOUT_MS / 1000, 0.03, 0.03, 0.03))
    assert len(await offer(30, 15, lambda: trio.sleep(duration_s()))) == 30 * 15


@pytest.mark.slow
async def test_without_a_majority_few_writes_run_and_none_stays_counted(tmp_path, monkeypatch):
    loads, parked, statuses = [], [], Counter()

    class WatchedLoad(Load):
        def __init__(self, clock):
            super().__init__(clock)
            loads.append(self)

        def start_if_room(self):
            super().start_if_room()
            parked.append(self.parked_writes.count)

    monkeypatch.setattr(serving, "Load", WatchedLoad)
    for module in (overload, parking):  # less than the connections of the client
        monkeypatch.setattr(module, "PARKED_MAX", 2 * STUCK_MIN)
    async with running_cluster(tmp_path, "abc") as (a, b, c):
        await well(a, 3)
        ada = await a.node.sign_up("ada")
        path = f"/v1/posts/{(await ada.post_photo())['id']}"
        await stopped(b)
        await stopped(c)

        parked.clear()

        async def like():
            statuses[(await ada.ask("POST", f"{path}/like")).status_code] += 1

        async with trio.open_nursery() as clients:
            for _ in range(90):
                clients.start_soon(like)
            assert (await ada.ask("GET", path)).status_code == 200
        assert min(statuses) >= 500 and 0 < max(parked) <= 2 * STUCK_MIN + 2 * RUNNING_MAX
        await a.until(lambda: not any(load.running or load.waiting for load in loads))
        assert not any(load.parked_writes.count or load.parked_reads.count for load in loads)
