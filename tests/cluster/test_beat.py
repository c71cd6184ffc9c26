"""The beat of a busy node, and the watch of its event loop."""

import time
from functools import partial

import pytest
import trio

from cluster.beat import BEAT_S, BUSY_S, Beat
from cluster.replication import loop_watch
from cluster.replication.loop_watch import FRAME_ROUNDS, LATE_S, LoopWatch
from tests.cluster.cluster_fixture import PARTITIONS, add, formed


class ManualBeat(Beat):
    def __init__(self):
        self.now, self.timers, self.called = 0.0, [], []
        super().__init__(lambda: self.now, self.timers.append)

    def begin(self, commands):
        for in_progress in range(1, commands + 1):
            self.command_began(in_progress)

    def noting(self, name):
        return partial(self.called.append, name)


@pytest.fixture
def beat():
    beat = ManualBeat()
    beat.begin(48)
    assert beat.is_on()
    return beat


def test_the_commands_of_single_writes_start_no_beat():
    beat = ManualBeat()
    for _ in range(100):
        beat.begin(10)
    beat.call(beat.noting("command"))
    assert beat.called == ["command"] and not beat.timers


def test_calls_wait_for_one_timer_and_keep_their_order(beat):
    first = beat.noting(1)
    for call in (first, beat.noting(2), first):
        beat.call(call)
    assert (beat.called, beat.timers) == ([], [0])
    beat.fire()
    beat.call(beat.noting(3))
    assert (beat.called, beat.timers) == ([1, 2], [0, BEAT_S])
    beat.now = BUSY_S  # the beat has ended, but its timer is late
    beat.call(beat.noting(4))
    beat.fire()
    beat.call(beat.noting(5))
    assert beat.called == [1, 2, 3, 4, 5] and len(beat.timers) == 2


def test_held_frames_come_before_the_loss_of_their_link(beat):
    beat.call(beat.noting("frame"))
    beat.call_now(beat.noting("silent"))
    assert beat.called == ["frame", "silent"]


def test_nothing_waits_for_a_stopped_beat(beat):
    beat.call(beat.noting(1))
    beat.stop()
    beat.begin(48)
    beat.call(beat.noting(2))
    assert beat.called == [1, 2]


@pytest.mark.slow
async def test_real_nodes_with_a_beat_lose_their_leader_but_no_command(tmp_path):
    async with formed(tmp_path) as cluster:
        leader, node, beats = cluster.leader(0), cluster.follower(0), []
        for _ in range(2 * Beat.lasting_from):
            await node.router.execute(0, add(0))
            assert not node.engine.beat.is_on() and not leader.engine.beat.is_on()

        async def client(number):
            for step in range(10):
                await node.router.execute(number % PARTITIONS, add())
                beats.append(node.engine.beat.is_on())
                if (number, step) == (0, 4):
                    await cluster.stop(leader)

        async with trio.open_nursery() as clients:
            for number in range(48):
                clients.start_soon(client, number)
        await node.router.visible(*range(PARTITIONS))
        assert any(beats) and sum(node.balances()) == 480


# --- late event loops ------------------------------------------------------------------------------------
@pytest.fixture
def watch(monkeypatch):
    watch = LoopWatch()
    watch.now = 0.0
    monkeypatch.setattr(loop_watch, "monotonic", lambda: watch.now)
    watch.after_io_wait(0)
    assert not watch.is_late(due=0)
    return watch


def test_a_loop_is_late_while_it_works_but_not_while_it_waits(watch):
    watch.now = 2 * LATE_S
    assert watch.is_late(due=watch.now)
    watch.before_io_wait(60)
    watch.now = 10
    assert not watch.is_late(due=watch.now)
    watch.now = 20  # the process was paused
    assert watch.is_late(due=10.05)


def test_time_still_passes_for_a_loop_that_is_always_late(watch):
    counted = 0
    for _ in range(5 * FRAME_ROUNDS):
        watch.after_io_wait(0)
        watch.now += 2 * LATE_S
        counted += not watch.is_late(due=watch.now)
    assert counted == 5


@pytest.mark.slow
async def test_real_nodes_whose_loop_is_blocked_start_no_pre_vote(tmp_path):
    async with formed(tmp_path) as cluster:
        before = [node.engine.statistics().raft.election_timeouts for node in cluster.nodes]
        time.sleep(3)  # all nodes share this loop, while their Raft threads go on
        assert [node.engine.statistics().raft.election_timeouts for node in cluster.nodes] == before
        await cluster.follower(0).router.execute(0, add())
