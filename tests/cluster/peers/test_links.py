"""Two connected nodes over loopback: Raft frames, requests, streams, and errors."""

import pytest
import trio

from cluster.peers.errors import PeerRefused, PeerSilent, PeerUnreachable
from cluster.peers.messages import FetchBlob, Index, NodeStatus, ReadIndex, Status
from tests.cluster.peers.linked_nodes import WAIT_S, A, B, C, make_node, pair, running


async def test_raft_frames_arrive_in_order(tmp_path):
    async with pair(tmp_path) as (a, b):
        frames = [bytes([number % 256]) * (number * 37 % 3000) for number in range(500)]
        for frame in frames:
            a.links.send_raft(B, frame)
        await b.until(lambda: len(b.raft) == len(frames))
        assert b.raft == [(A, frame) for frame in frames]


async def test_an_error_of_an_accepted_link_ends_only_that_link(tmp_path):
    async with pair(tmp_path) as (a, b):
        b.links.on_raft(lambda _sender, frame: frame.decode())
        a.links.send_raft(B, b"\xff")
        with trio.fail_after(WAIT_S):
            while (A, b"later") not in b.raft:  # frames are dropped until there is a new link
                await trio.sleep(0.01)
                a.links.send_raft(B, b"later")


async def test_an_error_while_dialling_ends_only_that_attempt(tmp_path, monkeypatch):
    def fail(*_):
        failed.set()
        raise ValueError("a bug")

    a, b, failed = make_node(tmp_path, A), make_node(tmp_path, B), trio.Event()
    async with running(a, b):
        with monkeypatch.context() as patches:
            patches.setattr("cluster.peers.client.open_wire", fail)
            a.links.connect_to({B: b.address})
            await failed.wait()
        await a.connected(B)


async def test_responses_may_arrive_out_of_order(tmp_path):
    async with pair(tmp_path) as (a, b):
        gates = {number: trio.Event() for number in range(20)}

        async def read_index(sender, request):
            assert sender == A
            await gates[request.partitions[0]].wait()
            return Index(request.partitions)

        b.links.serve(ReadIndex, read_index)
        order = []

        async def ask(number):
            answer = await a.links.call(B, ReadIndex((number,)), deadline_s=10)
            assert answer == Index((number,))
            order.append(number)
            if number:
                gates[number - 1].set()

        async with trio.open_nursery() as nursery:
            for number in gates:
                nursery.start_soon(ask, number)
            gates[19].set()
        assert order == sorted(gates, reverse=True)


async def test_the_connection_of_a_complete_stream_is_reused(tmp_path):
    async with pair(tmp_path) as (a, b):
        data = bytes(range(256)) * 5000

        async def fetch(sender, request):
            assert sender == A
            yield data[:1000]
            yield b""
            yield data[1000:]

        b.links.serve_stream(FetchBlob, fetch)
        for _ in range(3):
            async with a.links.stream(B, FetchBlob(b"h" * 32), idle_s=5) as chunks:
                assert b"".join([chunk async for chunk in chunks]) == data
        assert len(a.links._peers[B]._pool._idle) == 1


async def test_errors_of_a_handler_reach_the_caller(tmp_path):
    async with pair(tmp_path) as (a, b):

        async def refuses(sender, request):
            raise PeerRefused("not_leader", "ask c", C)

        async def fails(sender, request):
            raise ZeroDivisionError

        b.links.serve(ReadIndex, refuses)
        b.links.serve(NodeStatus, fails)
        with pytest.raises(PeerRefused) as raised:
            await a.links.call(B, ReadIndex((1,)), deadline_s=5)
        assert (raised.value.code, raised.value.detail, raised.value.leader) == ("not_leader", "ask c", C)
        with pytest.raises(PeerRefused, match="internal: ZeroDivisionError"):
            await a.links.call(B, NodeStatus(), deadline_s=5)
        with pytest.raises(PeerRefused, match="unknown"):
            await a.links.call(B, FetchBlob(b"h" * 32), deadline_s=5)


async def test_without_a_link_a_call_fails_at_once(tmp_path):
    async with pair(tmp_path) as (a, _b):
        with pytest.raises(PeerUnreachable):
            await a.links.call(C, NodeStatus(), deadline_s=60)
        with pytest.raises(PeerUnreachable):
            async with a.links.stream(C, FetchBlob(b""), idle_s=60):
                pass


async def test_a_deadline_ends_the_call_and_the_handler(tmp_path, mock_clock):
    mock_clock.rate = 1
    async with pair(tmp_path) as (a, b):
        ended = trio.Event()

        async def never(sender, request):
            mock_clock.rate = 1
            try:
                await trio.sleep_forever()
            finally:
                ended.set()

        async def quick(sender, request):
            return Status(b"{}")

        b.links.serve(ReadIndex, never)
        b.links.serve(NodeStatus, quick)
        mock_clock.rate = 0  # until the request has arrived
        with pytest.raises(PeerSilent):
            await a.links.call(B, ReadIndex((1,)), deadline_s=0.05)
        with trio.fail_after(5):
            await ended.wait()
        assert await a.links.call(B, NodeStatus(), deadline_s=5) == Status(b"{}")


async def test_a_stopped_node_is_lost_at_once_and_found_again(tmp_path):
    a, b = make_node(tmp_path, A), make_node(tmp_path, B)
    async with running(a):
        async with running(b):
            address = b.address
            a.links.connect_to({B: address})
            await a.connected(B)
        with trio.fail_after(5):
            await a.until(lambda: a.connections == [(B, True), (B, False)])
        with pytest.raises(PeerUnreachable):
            await a.links.call(B, NodeStatus(), deadline_s=5)
        again = make_node(tmp_path, B, boot=2, start=b"another!")
        async with trio.open_nursery() as nursery:
            listeners = await trio.open_tcp_listeners(int(address.rpartition(":")[2]), host="127.0.0.1")
            await nursery.start(again.links.run, listeners)
            await a.until(lambda: a.connections[-1] == (B, True))
            nursery.cancel_scope.cancel()


@pytest.mark.parametrize("is_older", [False, True])
async def test_only_an_older_node_answers_a_broadcast_and_the_link_ignores_that(
    tmp_path, monkeypatch, is_older
):
    received, responses = [], []

    def at_once(_sender, request):
        received.append(request.partitions)
        return Index(request.partitions)

    async def in_a_task(sender, request):
        return at_once(sender, request)

    async with pair(tmp_path) as (a, b):
        respond = b.links._acceptor._respond
        monkeypatch.setattr(b.links._acceptor, "_respond", lambda *sent: responses.append(respond(*sent)))
        b.links.serve(ReadIndex, in_a_task) if is_older else b.links.serve_at_once(ReadIndex, at_once)
        a.links.broadcast((B, C), ReadIndex((1,)))
        assert await a.links.call(B, ReadIndex((2,)), deadline_s=10) == Index((2,))
        assert (sorted(received), len(responses)) == ([(1,), (2,)], 1 + is_older)


async def test_a_bug_in_a_handler_without_a_task_ends_only_its_request(tmp_path):
    async with pair(tmp_path) as (a, b):
        b.links.serve_at_once(ReadIndex, lambda _, request: Index((request.partitions[0],)))
        with pytest.raises(PeerRefused, match="IndexError"):
            await a.links.call(B, ReadIndex(()), deadline_s=10)
        assert await a.links.call(B, ReadIndex((2,)), deadline_s=10) == Index((2,))
