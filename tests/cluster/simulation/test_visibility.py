"""How soon followers can read an entry, in virtual time: none may have to wait for a heartbeat."""

from functools import partial

import pytest

from bench.measure import percentile
from cluster.partition import commands
from cluster.partition.commands import Trim
from cluster.replication.applier import ApplySettings
from cluster.replication.multiraft import HEARTBEAT_TICKS, TICK_MS
from cluster.simulation import shard
from cluster.simulation.network import Weather
from cluster.simulation.options import Options
from cluster.simulation.scheduler import MS, SECOND
from cluster.simulation.world import World
from node.simulation.workload import SocialApplication

PARTITIONS = 12
ENTRIES = 300
INTERVAL_MS = 10
# A sync takes up to 2.5 ms, a message 1.2 ms, and a commit may wait for the one before it.
READABLE_MS_MAX = 40


@pytest.mark.slow
def test_an_entry_is_soon_readable_on_all_followers(monkeypatch, tell):
    monkeypatch.setattr(shard, "SETTINGS", ApplySettings())
    world = World(3, SocialApplication(), Options(nodes=3, partitions=PARTITIONS, clients=0, faults="none"))
    scheduler = world.scheduler
    scheduler.run_until(15 * SECOND)
    assert not world.joining
    world.network.weather = Weather(stragglers=0.0)
    delays = []

    def append(partition):
        (leader,) = [node for node in world.nodes if node.service.leads(partition)]
        done = partial(note, leader, scheduler.now)
        leader.service.propose(partition, commands.encode(Trim(())), done, None)

    def note(leader, began, applied):
        for node in world.nodes:
            if node is not leader:
                node.service.reached(
                    applied.partition, applied.index, lambda: delays.append((scheduler.now - began) / MS)
                )

    for number in range(ENTRIES):
        scheduler.after(number * INTERVAL_MS * MS, append, number % PARTITIONS)
    scheduler.run_until(scheduler.now + ENTRIES * INTERVAL_MS * MS + SECOND)
    assert len(delays) == (len(world.nodes) - 1) * ENTRIES
    tell(f"p50 {percentile(delays, 50):.0f} ms, p99 {percentile(delays, 99):.0f} ms")
    assert max(delays) <= READABLE_MS_MAX < HEARTBEAT_TICKS * TICK_MS
