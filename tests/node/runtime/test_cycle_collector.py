"""A busy node searches only young objects for cycles, so its work must leave no old ones."""

import gc
import os
import socket
import subprocess
import sys
import weakref

import httpx
import pytest
import trio
import trio.testing
from trio_websocket import open_websocket_url

from cluster.partition.apply import Applied
from cluster.partition.change_stream import StreamRecord
from cluster.partition.commands import Accepted
from cluster.peers.row_messages import Found, Wanted
from cluster.replication.recent_outcomes import RecentOutcomes
from cluster.row_cache.copies import Copy
from cluster.row_cache.history import History
from node.features.discovery.result_walk import ResultWalk
from node.features.discovery.search import Match, Rank
from node.features.live_events.recent_events import RecentEvent
from node.features.live_events.service import LiveEvents
from node.features.live_events.social_events import EVENT_TYPES
from node.operations.readers.process import Reader
from node.operations.readers.shared_memory import SharedMemory
from node.runtime import cycle_collector
from node.runtime.cycle_collector import (
    GROWTH,
    GROWTH_BYTES_MAX,
    IDLE_SHARE,
    IS_INCREMENTAL,
    PAUSES,
    POSTPONED_WINDOWS_MAX,
    WINDOW_INTERVALS,
    YOUNG,
    YOUNG_INTERVAL_S,
    FullSearches,
    collect_cycles,
)
from node.runtime.version import VERSION
from node.social.changes import Published
from tests.cycles import no_cycles
from tests.node.cluster_fixture import invited, ready, running_cluster
from tests.node.node_fixture import running

WINDOW_S = WINDOW_INTERVALS * YOUNG_INTERVAL_S


class Cycle:
    def __init__(self):
        self.itself = self


def young_objects():
    return sum(len(gc.get_objects(generation)) for generation in range(YOUNG + 1))


@pytest.fixture
async def searched(nursery):
    """Runs the collector, and lists the generation of each search."""
    generations = []

    def note(phase, details):
        if phase == "stop":
            generations.append(details["generation"])

    nursery.start_soon(collect_cycles)
    await trio.testing.wait_all_tasks_blocked()
    gc.callbacks.append(note)
    yield generations
    gc.callbacks.remove(note)


async def test_a_busy_process_searches_only_young_objects(searched, autojump_clock, monkeypatch):
    monkeypatch.setattr(cycle_collector, "IDLE_SHARE", 0)
    monkeypatch.setattr(cycle_collector, "GROWTH", 0)
    young = weakref.ref(Cycle())
    cached = [[] for _ in range(100_000)]
    assert IS_INCREMENTAL or young_objects() <= 10_100
    await trio.sleep(3 * WINDOW_S)
    assert young() is None and max(searched) == YOUNG and cached


async def test_a_busy_process_leaves_old_cycles_alone(searched, autojump_clock, monkeypatch):
    """An incremental collector would find them, after it has marked all objects."""
    monkeypatch.setattr(cycle_collector, "IDLE_SHARE", 0)
    old = weakref.ref(cycle := Cycle())
    await trio.sleep(2 * YOUNG_INTERVAL_S)
    del cycle
    cached = []
    for _ in range(20):
        cached += [[] for _ in range(20_000)]
        await trio.sleep(YOUNG_INTERVAL_S)
    assert old() is not None


@pytest.mark.parametrize(("idle_share", "searches"), [(0, 4), (float("inf"), 1)])
async def test_a_busy_process_searches_more_often(
    searched, autojump_clock, monkeypatch, idle_share, searches
):
    monkeypatch.setattr(cycle_collector, "IDLE_SHARE", idle_share)
    await trio.sleep(2.1 * YOUNG_INTERVAL_S)
    searched.clear()
    await trio.sleep(10 * YOUNG_INTERVAL_S)
    assert len(searched) == 10 * searches


def test_the_entries_of_the_largest_histories_and_of_the_row_cache_are_not_searched():
    key, copy, history, outcomes = b"\0\1\xff", Copy(1), History(), RecentOutcomes({1: 0})
    copy.add(Wanted(1, 1), Found(1, pieces=[(key, key + b"z", [(key, b"row")])]), is_shared=True)
    history.committed({1: 1}, [key], [StreamRecord(1, 1, b"change")])
    outcomes.add([Applied(1, 1, Accepted(b""), [], [], {}, id=b"command")])
    entries = copy.piece_at(key), history._commits[1][0], outcomes.find(1, b"command", 0)
    assert all(entries) and not any(map(gc.is_tracked, entries))
    assert not gc.is_tracked(RecentEvent(1, 1, 1, EVENT_TYPES[0], Published(1, 2, 3)))


RESTART = """
import gc, pathlib, sys, weakref, trio.testing
from cli.operator import serve

class Node:
    pass

async def run_node(data, settings, stop, token, task_status, stopped=[]):
    if stopped:
        return print("freed" if stopped[0]() is None else "kept")
    node = Node()
    node.itself = node
    stopped.append(weakref.ref(node))
    task_status.started()
    await trio.testing.wait_all_tasks_blocked()
    assert gc.get_freeze_count()
    raise serve.ShardsDamaged("a page is damaged")

serve.run_node = run_node
sys.exit(serve.run_until_signal(pathlib.Path(sys.argv[1]), (), None))
"""


@pytest.mark.slow
def test_a_restart_for_a_repair_frees_the_frozen_objects_of_the_stopped_node(tmp_path):
    """It needs a process of its own, because this one has the garbage of other tests."""
    process = subprocess.run([sys.executable, "-c", RESTART, tmp_path], capture_output=True, text=True)
    assert (process.returncode, process.stdout) == (0, "freed\n"), process.stderr


async def test_replacing_cached_values_does_not_lengthen_a_search(searched, autojump_clock):
    cached = [[] for _ in range(50_000)]
    for number in range(len(cached)):
        cached[number] = []  # Python counts no growth
        if number % 5000 == 0:
            await trio.sleep(YOUNG_INTERVAL_S)
    assert young_objects() < len(cached) / 2


async def test_an_idle_process_frees_old_cycles_once_memory_has_grown(searched, autojump_clock, monkeypatch):
    monkeypatch.setattr(cycle_collector, "IDLE_SHARE", float("inf"))
    old = weakref.ref(cycle := Cycle())
    await trio.sleep(2 * YOUNG_INTERVAL_S)
    del cycle
    await trio.sleep(WINDOW_S)
    assert old() is not None
    monkeypatch.setattr(cycle_collector, "GROWTH", 0)
    await trio.sleep(WINDOW_S)
    assert old() is None


def test_a_node_that_is_never_idle_makes_a_full_search_at_last():
    searches, grown = FullSearches(1000, 0), int(GROWTH * 1000)
    assert not any(searches.is_due(grown - 1, 0, 0.0) for _ in range(2 * POSTPONED_WINDOWS_MAX))
    assert not any(searches.is_due(grown, GROWTH_BYTES_MAX, IDLE_SHARE) for _ in range(POSTPONED_WINDOWS_MAX))
    assert searches.is_due(grown, 0, 1.0)
    assert FullSearches(1000, 0).is_due(1000, GROWTH_BYTES_MAX + 1, 1.0)
    assert [FullSearches(1000, 0, gib << 30).is_due(1000, 300 << 20, 1.0) for gib in (1, 2)] == [True, False]


async def test_the_longest_pause_is_that_of_the_last_minute(searched, autojump_clock, monkeypatch):
    count = PAUSES.count
    with monkeypatch.context() as patches:
        patches.setattr(cycle_collector.time, "perf_counter", iter((0.0, 1000.0)).__next__)
        gc.collect(0)
    await trio.sleep(WINDOW_S / 2)
    assert PAUSES.longest_s == 1000 and PAUSES.count == count + len(searched)
    await trio.sleep(WINDOW_S)
    assert PAUSES.longest_s < 1000 < PAUSES.total_s


async def test_a_reader_searches_for_cycles(autojump_clock):
    ours, theirs = socket.socketpair(socket.AF_UNIX, socket.SOCK_SEQPACKET)
    memory, count = SharedMemory.create(8), PAUSES.count
    with theirs:
        async with trio.open_nursery() as nursery:
            with ours:  # the reader ends when it is closed
                nursery.start_soon(Reader(theirs, memory).run)
                await trio.sleep(2 * YOUNG_INTERVAL_S)
    os.close(memory.descriptor)
    assert PAUSES.count > count


@pytest.fixture
def ended_streams_are_forgotten(monkeypatch):
    """An ended stream stays in the queue of heartbeats until its turn, which would hide its cycles."""
    ended = LiveEvents._ended

    def forget(live, stream, reason):
        ended(live, stream, reason)
        live._beating.remove(stream)

    monkeypatch.setattr(LiveEvents, "_ended", forget)


async def visit(node, ada, post):
    """Use a connection for reads, errors, writes and live events, and a WebSocket, and close them."""
    headers = {"Authorization": f"Bearer {ada.access_token}"}
    async with httpx.AsyncClient(base_url=node.url, headers=headers) as client:
        for path in ("/", "/v1/feed", f"/p/{post}", "/v1/posts/1", "/nothing"):
            assert (await client.get(path)).status_code in (200, 404)
        for path in (f"/v1/posts/{post}/like", f"/v1/posts/{post}/comments", "/v1/albums"):
            await client.post(path, json={"text": "The sea"})
        for path in ("/v1/events", "/api/v1/streaming/user", "/v1/topics/goals/records"):
            async with client.stream("GET", path, headers={"Accept": "text/event-stream"}) as events:
                assert events.status_code == 200
    url = f"{node.url.replace('http', 'ws')}/api/v1/streaming/user?access_token={ada.access_token}"
    async with open_websocket_url(url) as websocket:
        await websocket.ping()
    await ada.post_photo()


@pytest.mark.slow
async def test_closed_connections_and_their_requests_leave_no_cycles(node, ended_streams_are_forgotten):
    await check_cycles(node)


@pytest.mark.slow
async def test_a_cluster_leaves_no_cycles_either(tmp_path, ended_streams_are_forgotten):
    """With an edge in the cluster, the responses to writes have a further header."""
    async with (
        running_cluster(tmp_path, "ab") as (first, second),
        running(tmp_path / "edge", "cluster.edge=true", token=await invited(first)) as edge,
    ):
        await ready(edge)
        await check_cycles(second.node)


def test_a_search_that_stops_among_its_matches_leaves_no_cycle():
    matches = [Match(Rank(0, 0, 0, 0, -number)) for number in range(100, 0, -1)]
    with no_cycles():
        assert not ResultWalk({"posts": matches}, limit=20).is_done


async def test_metrics_search_no_packages_for_the_version(node, monkeypatch):
    monkeypatch.delattr("importlib.metadata.Distribution.from_name")
    assert f'version="{VERSION}"' in (await node.admin.get("/metrics")).text


async def check_cycles(node):
    ada = await node.sign_up("ada")
    post = (await ada.post_photo())["id"]
    await ada.call("POST", "/v1/topics", json={"name": "goals", "partitions": 1})
    await visit(node, ada, post)  # modules are imported, and templates compiled
    with no_cycles():
        await visit(node, ada, post)
        await until_streams_have_ended(node)


async def until_streams_have_ended(node):
    ended = "\nheliograph_event_streams 0.0", "\nheliograph_topic_streams 0.0"
    while not all(map((text := (await node.admin.get("/metrics")).text).count, ended)):
        await trio.sleep(0.01)
    assert "\nheliograph_gc_pause_max_seconds " in text
