"""A busy node searches only young objects for cycles, so its work must leave no old ones."""

import gc
import os
import socket
import weakref

import httpx
import pytest
import trio
import trio.testing
from trio_websocket import open_websocket_url

from node.features.live_events.service import LiveEvents
from node.operations.readers.process import Reader
from node.operations.readers.shared_memory import SharedMemory
from node.runtime import cycle_collector
from node.runtime.cycle_collector import (
    GROWTH,
    GROWTH_BYTES_MAX,
    IDLE_SHARE,
    PAUSES,
    POSTPONED_WINDOWS_MAX,
    WINDOW_INTERVALS,
    YOUNG_INTERVAL_S,
    FullSearches,
    collect_cycles,
)
from node.runtime.version import VERSION
from tests.cycles import no_cycles
from tests.node.cluster_fixture import running_cluster

WINDOW_S = WINDOW_INTERVALS * YOUNG_INTERVAL_S


class Cycle:
    def __init__(self):
        self.itself = self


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
    assert len(gc.get_objects(0)) + len(gc.get_objects(1)) <= 10_100
    await trio.sleep(3 * WINDOW_S)
    assert young() is None and 2 not in searched and cached


async def test_replacing_cached_values_does_not_lengthen_a_search(searched, autojump_clock):
    cached = [[] for _ in range(50_000)]
    for number in range(len(cached)):
        cached[number] = []  # Python counts no growth
        if number % 5000 == 0:
            await trio.sleep(YOUNG_INTERVAL_S)
    assert len(gc.get_objects(0)) + len(gc.get_objects(1)) < len(cached) / 2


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
        for path in (f"/v1/posts/{post}/like", f"/v1/posts/{post}/comments"):
            await client.post(path, json={"text": "The sea"})
        for path in ("/v1/events", "/api/v1/streaming/user", "/v1/topics/goals/records"):
            async with client.stream("GET", path, headers={"Accept": "text/event-stream"}) as events:
                assert events.status_code == 200
    url = f"{node.url.replace('http', 'ws')}/api/v1/streaming/user?access_token={ada.access_token}"
    async with open_websocket_url(url) as websocket:
        await websocket.ping()
    await ada.post_photo()


async def test_closed_connections_and_their_requests_leave_no_cycles(node, ended_streams_are_forgotten):
    await check_cycles(node)


@pytest.mark.slow
async def test_a_cluster_leaves_no_cycles_either(tmp_path, ended_streams_are_forgotten):
    async with running_cluster(tmp_path, "ab") as (_, second):
        await check_cycles(second.node)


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
