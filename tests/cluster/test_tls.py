"""The lean TLS stream, and the buffers that all connections share."""

import os
import socket
import ssl

import pytest
import trio

from cluster import tls
from cluster.tls import Tls, TlsStream
from tests.node.server.test_server import make_certificate


@pytest.fixture(params=[ssl.TLSVersion.TLSv1_2, ssl.TLSVersion.TLSv1_3])
def contexts(request, tmp_path):
    make_certificate(tmp_path / "cert", tmp_path / "key")
    client, server = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT), ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    client.check_hostname, client.maximum_version = False, request.param
    client.load_verify_locations(tmp_path / "cert")
    server.load_cert_chain(tmp_path / "cert", tmp_path / "key")
    return client, server


def test_connections_whose_records_arrive_in_turn_and_in_pieces_stay_apart(contexts):
    pairs = [(Tls(contexts[0], server_side=False), Tls(contexts[1], server_side=True)) for _ in range(3)]
    for _ in range(3):
        for client, server in pairs:
            client.decrypt(server.encrypt(b""))
        for client, server in pairs:
            server.decrypt(client.encrypt(b""))
    texts = [os.urandom(40_000) for _ in pairs]
    sealed = [
        client.encrypt(text) + client.closure_alert() for (client, _), text in zip(pairs, texts, strict=True)
    ]
    sealed[0] += b"bytes after the end"
    sealed[1] = sealed[1][:20_000] + b"damage" + sealed[1][20_000:]
    received, failed = [b""] * 3, set()
    for at in range(0, 50_000, 17_003):
        for number, (_, server) in enumerate(pairs):
            try:
                received[number] += server.decrypt(sealed[number][at : at + 17_003])
            except ssl.SSLError:
                failed.add(number)
    assert failed == {1} and received == [texts[0], texts[1][: tls.RECORD_BYTES], texts[2]]
    assert pairs[0][1].has_ended and pairs[2][1].has_ended


async def connected(contexts):
    """Return our stream as the server, and trio's as the client."""
    near, far = (trio.SocketStream(trio.socket.from_stdlib_socket(sock)) for sock in socket.socketpair())
    ours, theirs = TlsStream(near, contexts[1], server_side=True), trio.SSLStream(far, contexts[0])
    async with trio.open_nursery() as nursery:
        nursery.start_soon(theirs.do_handshake)
        await ours.do_handshake()
    return ours, theirs


async def test_both_directions_work_at_once_and_end_in_order(contexts):
    data, received = os.urandom(2_000_000), {}

    async def receive(stream):
        received[stream] = b""
        while len(received[stream]) < len(data):
            received[stream] += await stream.receive_some(50_000)

    ours, theirs = await connected(contexts)
    async with trio.open_nursery() as both:
        for stream in (ours, theirs):
            both.start_soon(stream.send_all, data)
            both.start_soon(receive, stream)
    assert received == {ours: data, theirs: data}
    await ours.aclose()
    assert await theirs.receive_some() == b""  # it raises without the closure alert
    with pytest.raises(trio.ClosedResourceError):
        await ours.receive_some()


async def test_each_read_and_write_is_one_call_of_the_system(contexts, monkeypatch):
    ours, theirs = await connected(contexts)
    calls = []
    for name in ("read", "write"):
        call = getattr(os, name)
        monkeypatch.setattr(os, name, lambda *given, call=call: calls.append(call.__name__) or call(*given))
    await theirs.send_all(bytes(50_000))
    await ours.send_all(await ours.receive_some())
    assert calls == ["read", "write"]


async def test_nothing_follows_a_cancelled_send(contexts):
    ours, _theirs = await connected(contexts)
    with trio.move_on_after(0.02):
        await ours.send_all(bytes(5_000_000))
    with pytest.raises(trio.BrokenResourceError):
        await ours.send_all(b"x")
