"""How often the tasks of an idle node wake up. Each wake-up costs CPU time, on any machine.

The node runs on a clock that the test advances, and only deadlines are counted. So a slow machine or thread
adds nothing. Raising the budget takes a commit that gives the reason.
"""

from collections import Counter

import pytest
import trio
import trio.testing

from node.operations.readers.supervisor import BusyTime
from tests.node.node_fixture import SETTLED_TIMEOUT_S, running

WAKE_UPS_PER_MINUTE = 514
MARGIN = 1.1
STEP_S = 0.05  # shorter than every interval of a task


class Deadlines(trio.abc.Instrument):
    """Counts the tasks that the event loop schedules itself, outside of any task: their deadline has come."""

    def __init__(self):
        self.wake_ups = Counter()
        self._is_counting = False

    def after_io_wait(self, timeout):
        self._is_counting = True

    def before_task_step(self, task):
        self._is_counting = False

    def before_io_wait(self, timeout):
        self._is_counting = False

    def task_scheduled(self, task):
        # The others are this test, and the task that takes the results of threads.
        if self._is_counting and task.name.startswith(("node.", "cluster.")):
            self.wake_ups[task.name] += 1


async def advance(clock, seconds):
    for _ in range(round(seconds / STEP_S)):
        clock.jump(STEP_S)
        await trio.testing.wait_all_tasks_blocked()


@pytest.mark.slow
@pytest.mark.budget
def test_an_idle_node_seldom_wakes_up(tmp_path, monkeypatch):
    monkeypatch.setattr(BusyTime, "share", lambda _: 0.0)  # Advancing the clock would count as load.
    clock, deadlines = trio.testing.MockClock(rate=1), Deadlines()

    async def idle():
        async with running(tmp_path / "node") as node:
            await node.settled()
            with trio.fail_after(SETTLED_TIMEOUT_S):  # Tasks retry until the index's thread is ready.
                while not (await node.http.get("/v1/community")).is_success:
                    await trio.sleep(STEP_S)
            await advance(clock, 10)  # tasks notice the writes of the start
            clock.rate = 0
            trio.lowlevel.add_instrument(deadlines)
            await advance(clock, 60)
            trio.lowlevel.remove_instrument(deadlines)
            clock.rate = 1

    trio.run(idle, clock=clock)
    assert 0 < deadlines.wake_ups.total() <= WAKE_UPS_PER_MINUTE * MARGIN, deadlines.wake_ups.most_common()
