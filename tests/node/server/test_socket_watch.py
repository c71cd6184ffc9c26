"""Pauses after rejections leave the event loop its share of time, and no more."""

import select
import socket

import pytest
import trio

from node.server.socket_watch import SocketWatch


class Rejecting:
    """The owner of a socket that is always readable."""

    def __init__(self, watch, pause_s):
        self.reads, self._watch, self._pause_s = 0, watch, pause_s

    def on_ready(self, events):
        self.reads += 1
        self._watch.pause(self._pause_s)

    def abort(self, error=None):
        assert error is None


@pytest.mark.parametrize("turn_s", [0.001, 0.05])
async def test_long_turns_of_the_event_loop_count_as_pauses(turn_s, mock_clock):
    """Otherwise a busy node would read one socket per turn, and accept requests that are seconds old."""
    watch, pause_s, seconds = SocketWatch(), 0.005, 2
    owner, pairs = Rejecting(watch, pause_s), [socket.socketpair() for _ in range(40)]
    for ours, theirs in pairs:
        theirs.send(b"request")
        watch.add(ours.fileno(), owner, select.EPOLLIN)
    async with trio.open_nursery() as nursery:
        nursery.start_soon(watch.run)
        for _ in range(round(seconds / turn_s)):
            mock_clock.jump(turn_s)
            await trio.lowlevel.checkpoint()
        nursery.cancel_scope.cancel()
    for ours, theirs in pairs:
        ours.close()
        theirs.close()
    assert owner.reads == pytest.approx(seconds / pause_s, rel=0.25)
