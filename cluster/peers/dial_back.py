"""Checks that a joining node can be reached at the address that it names, before it is admitted.

The joining node has no certificate yet, so the check uses plain TCP: the member sends GREETING, and the
joining node responds with its id. That finds mistakes; the invitation is what keeps strangers out.
"""

from collections.abc import Awaitable, Callable, Sequence
from contextlib import suppress
from typing import Final

import outcome
import trio

from cluster.peers import addresses, sockets
from cluster.peers.client import CONNECT_TIMEOUT_S

UNREACHABLE: Final = "unreachable"  # the code of the refusal
GREETING: Final = b"heliograph: who joins here?\n"
ANSWER_TIMEOUT_S: Final = 5.0
GREETING_TIMEOUT_S: Final = 2.0  # less, so that a silent stranger does not make the check fail
ACCEPT_DELAY_S: Final = 0.01  # after a failure, which may repeat at once
ANSWERING_LEVEL: Final = 13  # an older node listens, but is silent until it is admitted …
SILENCE_S: Final = 0.5  # … whereas a member ends the connection at once


async def check(address: str, node: bytes, level: int) -> str:
    """Return why the node cannot be reached, and the remedy; empty if it can."""
    is_answering, answer = level >= ANSWERING_LEVEL, b""
    try:
        async with await sockets.connect(address, CONNECT_TIMEOUT_S) as stream:
            with trio.move_on_after(ANSWER_TIMEOUT_S if is_answering else SILENCE_S) as silence:
                await stream.send_all(GREETING)
                answer = bytes(await stream.receive_some(len(node)))
        if answer == node or (silence.cancelled_caught and not is_answering):
            return ""
        reason = "something else answers there"
    except trio.BrokenResourceError:
        reason = "something else answers there"
    except OSError as error:
        reason = str(error)
    return f"the cluster cannot connect to this node at {address}: {reason}. {addresses.remedy(address)}"


async def answer_during[T](
    joining: Callable[[], Awaitable[T]], listeners: Sequence[trio.SocketListener], node: bytes
) -> T:
    """Return the result of `joining`, and meanwhile respond to one check. Later connections are links of
    members, which wait until the node serves."""
    async with trio.open_nursery() as nursery:
        for listener in listeners:
            nursery.start_soon(_answer, listener, node)
        result = await outcome.acapture(joining)  # so that its errors are not wrapped in a group
        nursery.cancel_scope.cancel()
    return result.unwrap()


async def _answer(listener: trio.SocketListener, node: bytes) -> None:
    while True:
        with suppress(OSError, trio.BrokenResourceError):  # the member reports a check that fails
            async with await listener.accept() as stream:
                with trio.move_on_after(GREETING_TIMEOUT_S):
                    if await stream.receive_some(len(GREETING)) == GREETING:
                        return await stream.send_all(node)
        await trio.sleep(ACCEPT_DELAY_S)
