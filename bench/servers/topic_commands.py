"""The commands of a node's process for benchmarks of topics (`bench.cases.topics`).

Records are written to the logs that the node leads, as if clients were distributed over the nodes.
"""

import random
import time
from typing import Any, Final

import msgspec
import trio

from bench.measure import percentile
from cluster.partition.commands import Refused
from cluster.replication.engine import Overloaded
from cluster.routing.forwarding import Unavailable
from node.features.topics.batches import Record, decode, encode
from node.features.topics.service import TopicInfo, Topics
from node.features.topics.state.rows import EVERYONE, MEMBERS, TopicSettings
from node.features.topics.state.topics import CreateTopic
from node.runtime.node import Node
from storage.ids import partition_of

RECORD_BYTES: Final = 200
BATCH_RECORDS: Final = 100
BATCHES: Final = 64  # different ones, which writers use in turn
KEEP_MS: Final = 24 * 3600 * 1000
RETRY_DELAY_S: Final = 0.05
FOLLOW_TIMEOUT_S: Final = 30.0
PLAYERS: Final = (
    "Ane Etxeberria",
    "Jon Agirre",
    "Miren Olaizola",
    "Iker Zubiria",
    "Nora Lasa",
    "Unai Garmendia",
)
KINDS: Final = ("pass", "shot", "foul", "corner", "save", "substitution")


def event(match: int, source: random.Random) -> bytes:
    """Return an event of a match as JSON, with RECORD_BYTES bytes. Its id, a random number, fills the
    rest."""
    value = {
        "match": f"football-{match:02}",
        "minute": source.randint(0, 94),
        "second": source.randint(0, 59),
        "type": source.choice(KINDS),
        "player": source.choice(PLAYERS),
        "to": source.choice(PLAYERS),
        "at": [round(source.random() * 105, 2), round(source.random() * 68, 2)],
        "speed": round(source.random() * 30, 3),
        "id": "",
    }
    encoded = msgspec.json.encode(value)
    digits = RECORD_BYTES - len(encoded)
    return encoded[:-2] + b'%0*x"}' % (digits, source.getrandbits(4 * digits))


def event_batches(seed: int, *, is_random: bool = False) -> list[list[bytes]]:
    """BATCHES batches of events; with `is_random`, of bytes that cannot be compressed."""
    source = random.Random(seed)
    return [
        [
            source.randbytes(RECORD_BYTES) if is_random else event(source.randrange(64), source)
            for _ in range(BATCH_RECORDS)
        ]
        for _ in range(BATCHES)
    ]


class TopicCommands:
    _services: Node

    async def make_topic(self, topic: str, logs: int, owner: int) -> None:
        settings = TopicSettings(EVERYONE, MEMBERS, (), (), KEEP_MS, 1 << 40, False)
        topics, database = self._services.get(Topics), self._services.database
        await database.do(topics.home(topic), CreateTopic(owner, topic, "", logs, settings, 100), int)

    def _topic(self, name: str) -> TopicInfo:
        with self._services.database.read() as rows:
            return self._services.get(Topics).find(rows, name, 0)

    async def write_records(
        self, topic: str, concurrency: int, seconds: float, is_random: bool = False
    ) -> dict[str, Any]:
        """Append batches, `concurrency` at a time. Returns the number of records, and the latencies in
        seconds."""
        topics, leads = self._services.get(Topics), self._services.engine.leads
        info = self._topic(topic)
        led = [number for number in range(info.logs) if leads(partition_of(info.log_id(number)))]
        batches = [
            [Record(b"match-%d" % (at % 64), value) for at, value in enumerate(values)]
            for values in event_batches(len(led), is_random=is_random)
        ]
        latencies: list[float] = []
        slowed = 0
        cpu, began = time.process_time(), time.perf_counter()

        async def write(turn: int) -> None:
            nonlocal slowed
            while (started := time.perf_counter()) < began + seconds:
                turn += 1
                batch = batches[turn % BATCHES]
                try:
                    await topics.append(info, led[turn % len(led)], info.owner, encode(batch), len(batch))
                except (Refused, Overloaded, Unavailable):
                    slowed += 1
                    await trio.sleep(RETRY_DELAY_S)
                else:
                    latencies.append(time.perf_counter() - started)

        async with trio.open_nursery() as nursery:
            for number in range(concurrency if led else 0):
                nursery.start_soon(write, number * 7)
        return {
            "records": len(latencies) * BATCH_RECORDS,
            "seconds": time.perf_counter() - began,
            "p99_ms": 1000 * percentile(latencies, 99),
            "slowed": slowed,
            "cpu_s": time.process_time() - cpu,
        }

    async def read_records(self, topic: str, seconds: float) -> dict[str, Any]:
        """Read and decode the records of all logs from the first one on, and check that none is missing."""
        topics, info = self._services.get(Topics), self._topic(topic)
        count = size = 0
        cpu, began = time.process_time(), time.perf_counter()
        for number in range(info.logs):
            with self._services.database.read() as rows:
                offset, end = topics.bounds(rows, info, number)
            while offset < end and time.perf_counter() < began + seconds:
                page = await topics.read(info, number, offset, 0)
                for batch in page.batches:
                    for at, record in decode(batch):
                        if at != offset:
                            raise RuntimeError(f"log {number}: {at} after {offset - 1}")
                        offset += 1
                        size += len(record.value or b"")
                        count += 1
        return {
            "records": count,
            "bytes": size,
            "seconds": time.perf_counter() - began,
            "cpu_s": time.process_time() - cpu,
        }

    async def append_timed(self, topic: str, count: int, per_s: float) -> None:
        """Append single records with the present time, one after the other over all logs."""
        topics, info = self._services.get(Topics), self._topic(topic)
        began = trio.current_time()

        async def append(number: int) -> None:
            data = encode([Record(None, b"%f" % time.perf_counter())])
            while True:
                try:
                    await topics.append(info, number % info.logs, info.owner, data, 1)
                    return
                except (
                    Overloaded,
                    Unavailable,
                ):  # on a busy machine; the record counts from the first attempt
                    await trio.sleep(RETRY_DELAY_S)

        async with trio.open_nursery() as nursery:
            for number in range(count):
                await trio.sleep_until(began + number / per_s)
                nursery.start_soon(append, number)

    async def follow_timed(self, topic: str, count: int) -> list[float]:
        """Wait for `count` records of `append_timed`, with one reader per log. Returns the seconds that each
        took."""
        topics, info = self._services.get(Topics), self._topic(topic)
        took: list[float] = []

        async def follow(number: int) -> None:
            offset = 0
            while len(took) < count:
                with topics.signals.expect([info.log_id(number)]) as appended:
                    page = await topics.read(info, number, offset, 0)
                    now = time.perf_counter()
                    for batch in page.batches:
                        took.extend(now - float(record.value or b"") for _, record in decode(batch))
                    if not page.batches:
                        await appended.wait()
                offset = page.next
            readers.cancel_scope.cancel()

        with trio.fail_after(FOLLOW_TIMEOUT_S):
            async with trio.open_nursery() as readers:
                for number in range(info.logs):
                    readers.start_soon(follow, number)
        return took
