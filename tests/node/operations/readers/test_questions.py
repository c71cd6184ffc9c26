"""Readers ask the main process whether their data are current."""

import socket
from contextlib import asynccontextmanager

import msgspec
import pytest
import trio

from node.operations.readers.channel import Channel
from node.operations.readers.messages import CatchUp, CaughtUp, ShowToken, TokenShown, ToMain, ToReader
from node.operations.readers.reads import TIMEOUT_S, MainProcess

WITHOUT_LEADER = 13


@asynccontextmanager
async def asking(delay_s=0.001):
    """The reader's side, and the questions that the other side has received."""
    ours, theirs = socket.socketpair(socket.AF_UNIX, socket.SOCK_SEQPACKET)
    questions = []

    async def answer(asked):
        if isinstance(asked, ShowToken):
            wanted = {"shown": True, "too new": False}
            other.send(TokenShown(asked.number, wanted.get(asked.token)))
            return
        await trio.sleep(delay_s)
        rest = {partition: True for partition in asked.partitions if partition != WITHOUT_LEADER}
        other.send(CaughtUp(asked.number, rest))
        if WITHOUT_LEADER in asked.partitions:
            await trio.sleep(TIMEOUT_S / 2)
            other.send(CaughtUp(asked.number, {WITHOUT_LEADER: False}))

    def take(asked, _descriptor):
        questions.append(asked)
        nursery.start_soon(answer, asked)

    other = Channel(theirs, ToMain, take)
    channel = Channel(ours, ToReader, lambda message, _: main.take(message))
    main = MainProcess(channel)
    async with trio.open_nursery() as nursery:
        nursery.start_soon(other.run)
        nursery.start_soon(channel.run)
        yield main, questions
        with trio.fail_after(30):
            while main._questions or main._tokens:  # nothing is kept for cancelled requests either
                await trio.sleep(0.001)
        nursery.cancel_scope.cancel()
    channel.close()
    other.close()


async def test_requests_that_run_at_the_same_time_share_a_question():
    async with asking() as (main, questions), trio.open_nursery() as nursery:
        for number in range(10):
            nursery.start_soon(main.are_current, (number % 5,))
    assert questions == [CatchUp(1, questions[0].partitions)]
    assert sorted(questions[0].partitions) == [0, 1, 2, 3, 4]


async def test_a_request_does_not_wait_for_the_questions_of_later_ones(autojump_clock):
    async with asking() as (main, _), trio.open_nursery() as nursery:

        async def repeat(partition):
            while True:
                assert await main.are_current((partition,))

        for partition in range(1, 5):
            nursery.start_soon(repeat, partition)
        with trio.fail_after(1):
            for _ in range(5):
                assert await main.are_current((0,))
        nursery.cancel_scope.cancel()


async def test_a_partition_without_a_leader_delays_no_other(autojump_clock):
    async with asking() as (main, _), trio.open_nursery() as nursery:
        found = {}

        async def ask(partition):
            began = trio.current_time()
            found[partition] = await main.are_current((partition,)), trio.current_time() - began

        for partition in (1, WITHOUT_LEADER, 2):
            nursery.start_soon(ask, partition)
    assert [found[partition][0] for partition in (1, WITHOUT_LEADER, 2)] == [True, False, True]
    assert max(found[1][1], found[2][1]) < TIMEOUT_S / 2 <= found[WITHOUT_LEADER][1] + 0.01


async def test_tokens_are_shown_or_not_or_invalid():
    async with asking() as (main, _):
        assert await main.shows("shown", ())
        assert not await main.shows("too new", (1,))
        with pytest.raises(ValueError, match="token"):
            await main.shows("nonsense", ())


async def test_a_message_that_cannot_be_sent_ends_the_channel_on_both_sides():
    ours, theirs = socket.socketpair(socket.AF_UNIX, socket.SOCK_SEQPACKET)
    ours.setsockopt(socket.SOL_SOCKET, socket.SO_SNDBUF, 8192)
    one, other = (Channel(sock, ToMain, lambda *_: None) for sock in (ours, theirs))
    with trio.fail_after(30):
        async with trio.open_nursery() as nursery:
            nursery.start_soon(one.run)
            nursery.start_soon(other.run)
            one.send(ShowToken(1, "x" * 100_000, ()))
    one.close()
    other.close()


async def test_a_message_of_another_version_ends_only_the_channel():
    ours, theirs = socket.socketpair(socket.AF_UNIX, socket.SOCK_SEQPACKET)
    channel = Channel(ours, ToMain, lambda *_: None)
    with theirs, trio.fail_after(30):
        theirs.send(msgspec.msgpack.encode(["NewKind", 1]))
        await channel.run()
    channel.close()
