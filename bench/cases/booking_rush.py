"""Measures a rush for seats: 20,000 people ask three nodes for 500 seats, and one of the nodes is killed.

Everything runs on this machine, the people too. The killed node is the one that leads the event, shortly
after the beginning. Then the log of the sale is verified, as `heliograph booking verify` does.
"""

import shutil
import time
import urllib.request
from datetime import UTC, datetime, timedelta
from pathlib import Path
from typing import Any, Final

import msgspec
import trio

from bench.clients import rush_load
from bench.clients.rush_load import Rush
from bench.content.bench_data import DataGenerator, Manifest, Member, Scale
from bench.content.bulk import Bulk, open_directory, open_engine
from bench.measure import cpu_seconds, percentile
from bench.registry import Run
from bench.results import Row, at_least, at_most
from bench.servers import single_node
from bench.servers.cluster import Cluster, running_cluster
from node.app import CLUSTER_SECRET
from node.features.booking.verification import Replay, outcomes_of
from node.runtime.tokens import derive, load_secret
from storage.ids import partition_of

PEOPLE: Final = 20_000
SEATS: Final = 500
NODES: Final = 3
CONNECTIONS: Final = 300
KILL_AFTER_S: Final = 0.5
EVENTS: Final = "/v1/booking/events"


def measure(run: Run) -> list[Row]:
    folder = run.folder / "booking-rush"
    folder.mkdir(parents=True)
    try:
        return rows_of(run.benchmark, folder, run.size(PEOPLE, quick=PEOPLE // 4))
    finally:
        shutil.rmtree(folder)


def rows_of(benchmark: str, folder: Path, people: int, kills: bool = True) -> list[Row]:
    members = trio.run(_sign_up, folder / "data", people)
    (folder / "manifest").write_bytes(msgspec.msgpack.encode(Manifest()))
    with running_cluster(folder, folder / "data", folder / "manifest", NODES) as cluster:
        tokens = single_node.tokens(folder / "data", members)
        port = cluster.nodes[0].port
        starts = datetime.now(UTC) + timedelta(days=1)
        event = _call(
            port,
            tokens[0],
            EVENTS,
            {"title": "Rush", "starts_at": starts.isoformat(), "seats": SEATS, "per_account": 1, "hold_s": 0},
        )
        path = f"{EVENTS}/{event['id']}"
        cluster.wait_until_replicated()
        cluster.wait_until_indexed()  # people who want seats signed up long ago
        before = {node.pid: cpu_seconds([node.pid]) for node in cluster.nodes}
        crowd = rush_load.start(
            Rush([node.port for node in cluster.nodes], f"{path}/reservations", tokens, CONNECTIONS)
        )
        if kills:
            time.sleep(KILL_AFTER_S)
            _kill_leader(cluster, partition_of(int(event["id"])))
        outcome = rush_load.result(crowd)
        alive = [node for node in cluster.nodes if node.process.process.poll() is None]
        cpu_s = sum(cpu_seconds([node.pid]) - before[node.pid] for node in alive)
        replay = _replay(alive[0].port, tokens[0], path)
    if replay.problems:
        raise RuntimeError(f"the log has problems: {replay.problems[:3]}")
    sold = outcome.statuses.get(201, 0)
    if sold != len(replay.taken):
        raise RuntimeError(f"{sold} people got a seat, but {len(replay.taken)} seats are taken")
    cpu = f"{1000 * cpu_s / people:.2f} ms of CPU each on the others"
    details = f"{outcome.retries:,} retries; {cpu}; answers: {outcome.statuses}"
    what = f"{people:,} requests for {SEATS} seats while one of {NODES} nodes is killed"
    order = f"{replay.requests:,} requests in the log, {replay.late} arrived after their turn"
    return [
        Row(benchmark, f"{what}: all answered", "s",
            outcome.seconds, at_most(10), details),
        Row(benchmark, "… p99", "s", percentile(outcome.latencies, 99), at_most(2),
            f"p50 {percentile(outcome.latencies, 50) * 1000:.0f} ms, maximum {max(outcome.latencies):.1f} s"),
        Row(benchmark, "… seats sold, none twice, in the order of the tokens", "", len(replay.taken),
            at_least(SEATS), order),
    ]  # fmt: skip


async def _sign_up(data: Path, people: int) -> list[Member]:
    with open_directory(data) as directory:
        name_key = derive(load_secret(directory.keys / CLUSTER_SECRET), "names")
        async with open_engine(directory) as engine:
            scale = Scale(people, eager=0)
            generator = DataGenerator(Bulk(engine), scale, name_key, directory.identity.partition_count)
            await generator.sign_up()
    return generator.manifest.members


def _kill_leader(cluster: Cluster, partition: int) -> None:
    leader = next(node for node in cluster.nodes if partition in node.call("led_partitions"))
    leader.process.kill()


def _call(port: int, token: str, path: str, body: dict[str, Any] | None = None) -> Any:
    headers = {"Authorization": f"Bearer {token}", "Content-Type": "application/json"}
    data = None if body is None else msgspec.json.encode(body)
    request = urllib.request.Request(f"http://127.0.0.1:{port}{path}", data, headers)
    with urllib.request.urlopen(request) as answer:
        return msgspec.json.decode(answer.read())


def _replay(port: int, token: str, path: str) -> Replay:
    replay, cursor = Replay(), ""
    while True:
        page = _call(port, token, f"{path}/log{cursor}")
        for logged in page["rounds"]:
            replay.add(logged["number"], logged["arrived"], outcomes_of(logged["entries"]))
        if page["next_cursor"] is None:
            return replay
        cursor = f"?cursor={page['next_cursor']}"
