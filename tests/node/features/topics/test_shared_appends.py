"""Batches that wait for the same log become one command, and each writer gets the result of its own."""

import pytest
import trio

from cluster.partition.commands import Refused
from node.features.topics.shared_appends import SharedAppends
from node.features.topics.state.logs import AppendBatch, Appended, AppendOutcome
from node.runtime.database import CommandResult


class Log:
    """Takes commands, and answers when the test lets it. Batches of the writer 13 are refused."""

    def __init__(self):
        self.commands = []
        self.appended = []
        self.may_answer = trio.Semaphore(0)

    async def append(self, command):
        self.commands.append(1)
        await self.may_answer.acquire()
        self.appended.append(command.writer)
        return CommandResult(Appended(len(self.appended) - 1, 1), 5, 1, (), ())

    async def append_group(self, group):
        self.commands.append(len(group.batches))
        await self.may_answer.acquire()
        outcomes = []
        for command in group.batches:
            if command.writer == 13:
                outcomes.append(AppendOutcome(None, "forbidden", "not you"))
            else:
                self.appended.append(command.writer)
                outcomes.append(AppendOutcome(Appended(len(self.appended) - 1, 1)))
        return CommandResult(outcomes, 5, 2, (), ())


async def test_batches_wait_for_the_command_under_way_and_then_go_together(autojump_clock):
    log = Log()
    appends, offsets, refused = SharedAppends(log.append, log.append_group), {}, []

    async def write(writer):
        try:
            offsets[writer] = (await appends.append(AppendBatch(1, writer, 1, 1, b"x"))).result.first
        except Refused as refusal:
            refused.append((writer, refusal.code))

    async with trio.open_nursery() as tasks:
        tasks.start_soon(appends.run)
        await trio.testing.wait_all_tasks_blocked()
        async with trio.open_nursery() as writers:
            for writer in range(20):
                writers.start_soon(write, writer)
                await trio.testing.wait_all_tasks_blocked()
            with trio.CancelScope() as scope:
                scope.cancel()
                await write(99)
            assert log.commands == [1]
            log.may_answer.release()
            await trio.testing.wait_all_tasks_blocked()
            assert log.commands == [1, 20]
            log.may_answer.release()
        assert log.appended == [writer for writer in range(20) if writer != 13] + [99]
        assert all(log.appended[offset] == writer for writer, offset in offsets.items())
        assert refused == [(13, "forbidden")] and len(offsets) == 19
        log.may_answer.release()
        await write(7)  # nothing is under way any more
        assert log.commands == [1, 20, 1]
        tasks.cancel_scope.cancel()


async def test_an_error_reaches_all_writers_of_a_command():
    async def fail(_):
        await trio.sleep(0)
        raise Refused("not_found", "the log was deleted")

    appends = SharedAppends(fail, fail)
    async with trio.open_nursery() as tasks:
        tasks.start_soon(appends.run)
        await trio.testing.wait_all_tasks_blocked()
        failed = []

        async def write():
            with pytest.raises(Refused):
                await appends.append(AppendBatch(1, 1, 1, 1, b"x"))
            failed.append(1)

        async with trio.open_nursery() as writers:
            for _ in range(5):
                writers.start_soon(write)
        assert len(failed) == 5
        tasks.cancel_scope.cancel()
