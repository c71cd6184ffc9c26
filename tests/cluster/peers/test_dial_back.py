"""The check of a joining node's address, over loopback."""

from contextlib import asynccontextmanager
from functools import partial

import trio

from cluster.peers import dial_back
from tests.cluster.peers.linked_nodes import A, B, make_node, running

OLD, NEW = dial_back.ANSWERING_LEVEL - 1, dial_back.ANSWERING_LEVEL


@asynccontextmanager
async def listening():
    (listener,) = await trio.open_tcp_listeners(0, host="127.0.0.1")
    async with listener:
        yield listener, f"127.0.0.1:{listener.socket.getsockname()[1]}"


async def test_only_the_joining_node_itself_passes():
    async with listening() as (listener, address):
        check = partial(dial_back.check, address, A, NEW)
        assert await dial_back.answer_during(check, [listener], A) == ""
        assert "something else answers there" in await dial_back.answer_during(check, [listener], B)
    reason = await dial_back.check(address, A, NEW)
    assert "Connection refused" in reason and "--cluster ADDRESS:PORT" in reason


async def test_a_member_at_the_address_is_not_taken_for_the_joining_node(tmp_path, monkeypatch):
    monkeypatch.setattr(dial_back, "SILENCE_S", 60.0)
    member = make_node(tmp_path, B)
    async with running(member):
        for level in (OLD, NEW):
            assert "something else answers there" in await dial_back.check(member.address, A, level)


async def test_only_an_older_node_may_stay_silent(monkeypatch):
    monkeypatch.setattr(dial_back, "SILENCE_S", 0.01)
    monkeypatch.setattr(dial_back, "ANSWER_TIMEOUT_S", 0.01)
    async with listening() as (_, address):
        assert await dial_back.check(address, A, OLD) == ""
        assert await dial_back.check(address, A, NEW)
