"""A minimal node in its own process: replication engine, links and router, without the application.

It measures the cost of replication alone: its commands write a few small rows. It receives its commands from
the benchmark (`bench.servers.worker_process`).
"""

import os
import sys
import time
from contextlib import closing, suppress
from pathlib import Path
from typing import Any, Final

import msgspec
import structlog
import trio

from bench.servers.process_tuning import tune_like_a_node
from bench.servers.worker_process import measure_loop_delays, respond, serve_calls
from cluster.clock import now_ms
from cluster.partition.apply import Apply, StateMachine
from cluster.partition.commands import FEATURE_LEVEL, Execute
from cluster.peers.certificates import Credentials
from cluster.peers.links import Links, introduction
from cluster.raft.ready import AddLearner, ChangeRefused, Lost, NotLeader, Promote
from cluster.replication.engine import Engine, Overloaded
from cluster.replication.multiraft import TICK_MS
from cluster.routing.router import Router
from storage.journal import Journal
from storage.keys import U16, U64, Key
from storage.records import Codec
from storage.rows import Table
from storage.shard import Shard

SHARDS: Final = 2
ROWS_PER_COMMAND: Final = 3
ROW_BYTES: Final = 48
SLOTS: Final = 100  # per partition; commands overwrite the rows of these slots
BODY_BYTES: Final = 130  # 200 with the other fields of a command


class NodeConfig(msgspec.Struct, frozen=True):
    """The argument of the process."""

    folder: str
    number: int
    partitions: int
    cluster: bytes
    authority: bytes  # PEM

    @property
    def me(self) -> bytes:
        return identity(self.number)


def identity(number: int) -> bytes:
    return bytes([number + 1]) * 16


class MinimalKey(Key, kind=0x7E):
    partition: U16
    slot: U64
    row: U64


MINIMAL: Final = Table(MinimalKey, Codec(bytes))


class MinimalMachine:
    """A state machine whose commands write ROWS_PER_COMMAND rows."""

    def execute(self, apply: Apply, body: bytes) -> bytes:
        slot = int.from_bytes(body[:4], "big") % SLOTS
        for row in range(ROWS_PER_COMMAND):
            MINIMAL.put(apply, MinimalKey(apply.partition, slot, row), body[row : row + ROW_BYTES])
        return b""

    def receive(self, apply: Apply, source: int, body: bytes) -> None:
        raise AssertionError("no partition sends messages")

    def continue_work(self, apply: Apply, work: bytes) -> bytes | None:
        raise AssertionError("no command adds work")


class NodeCommands:
    """The commands of the benchmark: one public method each."""

    def __init__(self, config: NodeConfig, engine: Engine, links: Links) -> None:
        self._config = config
        self._engine = engine
        self._links = links

    async def connect_to(self, addresses: dict[str, str]) -> None:
        members = {bytes.fromhex(node): address for node, address in addresses.items()}
        self._engine.set_peers(members)
        self._links.connect_to(members)

    async def use_relays(self, nodes: int) -> None:
        self._engine.relay_to({identity(number): "" for number in range(nodes)})

    async def add_members(self, voters: int, learners: int) -> None:
        """Add the other nodes to all partitions, and distribute the leaders equally over the voters."""
        async with trio.open_nursery() as nursery:
            for partition in self._engine.partitions:
                nursery.start_soon(self._add_members, partition, voters, learners)

    async def _add_members(self, partition: int, nodes: int, learners: int) -> None:
        for number in (*range(nodes, nodes + learners), *range(1, nodes)):
            for change in (AddLearner(identity(number)), Promote(identity(number)))[: 1 + (number < nodes)]:
                while True:
                    try:
                        await self._engine.change(partition, change)
                        break
                    except (ChangeRefused, Overloaded):
                        await trio.sleep(TICK_MS / 1000)
        target = identity(partition % nodes)
        while target != self._config.me and self._engine.leads(partition):
            with suppress(ChangeRefused, NotLeader):
                await self._engine.transfer(partition, target)
            await trio.sleep(TICK_MS / 1000)

    async def led_partitions(self) -> list[int]:
        return [partition for partition in self._engine.partitions if self._engine.leads(partition)]

    async def run_load(self, concurrency: int, seconds: float) -> dict[str, Any]:
        """Propose commands to the partitions that this node leads. Returns latencies and delays of the event
        loop, in seconds."""
        led = await self.led_partitions()
        latencies: list[float] = []
        loop_delays: list[float] = []
        failed = 0
        cpu = time.process_time()
        with trio.move_on_after(seconds):
            async with trio.open_nursery() as nursery:
                nursery.start_soon(measure_loop_delays, loop_delays)

                async def work(number: int) -> None:
                    nonlocal failed
                    while not led:  # on a busy machine, elections can leave a node without partitions
                        await trio.sleep(TICK_MS / 1000)
                        led[:] = await self.led_partitions()
                    while True:
                        number += concurrency
                        began = time.perf_counter()
                        try:
                            await self._engine.propose(led[number % len(led)], _command(number))
                        except (NotLeader, Lost, Overloaded):
                            failed += 1
                            await trio.sleep(0.01)
                            continue
                        latencies.append(time.perf_counter() - began)

                for number in range(concurrency):
                    nursery.start_soon(work, number)
        return {
            "latencies": latencies,
            "loop_delays": loop_delays,
            "failed": failed,
            "cpu": time.process_time() - cpu,
            "batches": self._engine.statistics().journal_batches,
        }


def _command(number: int) -> Execute:
    body = (number * 2_654_435_761 % (1 << 32)).to_bytes(4, "big") + os.urandom(BODY_BYTES - 4)
    return Execute(now_ms(), FEATURE_LEVEL, os.urandom(16), 0, os.urandom(16), b"", body)


async def _run(config: NodeConfig) -> None:
    folder = Path(config.folder)
    machines: dict[int, StateMachine] = dict.fromkeys(range(config.partitions), MinimalMachine())
    shards = [Shard(folder / f"shard-{number}") for number in range(SHARDS)]
    with closing(Journal.open(folder / "journal")) as journal:
        engine = Engine(journal, shards, machines, me=config.me, founder=config.number == 0)
        engine.recover()
        credentials = Credentials(
            config.cluster, config.me, config.authority, folder / "node.pem", folder / "node.key"
        )
        links = Links(
            introduction(config.cluster, config.me, 1, config.me[:8], FEATURE_LEVEL),
            credentials,
            lambda _: None,
        )
        links.on_raft(engine.frame)
        links.on_connected(engine.connected)
        engine.on_frame(links.send_raft)
        router = Router(engine, lambda: False)
        router.attach(links)
        engine.deliver_with(router.deliver)
        async with trio.open_nursery() as nursery:
            listeners = await trio.open_tcp_listeners(0, host="127.0.0.1")
            await nursery.start(engine.run)
            await nursery.start(links.run, listeners)
            respond({"address": f"127.0.0.1:{listeners[0].socket.getsockname()[1]}"})
            await serve_calls(NodeCommands(config, engine, links))
            nursery.cancel_scope.cancel()
    for shard in shards:
        shard.close()


if __name__ == "__main__":
    structlog.configure(logger_factory=structlog.PrintLoggerFactory(sys.stderr))
    tune_like_a_node()
    trio.run(_run, msgspec.json.decode(sys.argv[1], type=NodeConfig))
