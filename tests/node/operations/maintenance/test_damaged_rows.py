"""Background tasks that read rows go on if some are damaged. Otherwise one lost page would stop the node."""

from contextlib import nullcontext
from types import SimpleNamespace

import pytest
import trio

from node.features.discovery.trend_watch import TrendWatch
from node.features.live_events.service import LiveEvents
from storage.memory_rows import MemoryRows
from storage.records import RecordDamaged

PARTITIONS = 4


class Damaged:
    """Rows and an index that cannot be read."""

    def __init__(self):
        self.reads = 0
        engine = SimpleNamespace(leads=lambda _: True)
        self.router, self.level = SimpleNamespace(engine=engine), 7
        self.activity = SimpleNamespace(count=0)

    def read(self, *_):
        self.reads += 1
        raise RecordDamaged("a lost page")

    gather = read


async def test_trends_wait_for_the_repair(autojump_clock):
    rows = Damaged()
    with trio.move_on_after(10):
        await TrendWatch(rows, None).run()
    assert rows.reads > 3


@pytest.mark.slow
async def test_live_events_begin_without_damaged_streams(nursery):
    damaged = Damaged()
    reads = iter([damaged.read] * PARTITIONS)
    live = LiveEvents(
        lambda: next(reads, lambda: nullcontext(MemoryRows()))(), lambda *_: None, bytes(32), PARTITIONS, 10
    )
    nursery.start_soon(live.run, trio.Event(), 0.0)
    with trio.fail_after(15):
        await live.opened()
    assert damaged.reads == PARTITIONS
