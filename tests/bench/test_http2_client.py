"""The HTTP/2 of the load clients, against `h2`, which raises if they break a rule or a window."""

import pytest
from h2 import events
from h2.config import H2Configuration
from h2.connection import H2Connection
from h2.settings import SettingCodes

from bench.clients.exchanges import NO_RESPONSE, Exchange
from bench.clients.http2_frames import CONNECTION_WINDOW_BYTES, FRAME_BYTES, Http2
from bench.clients.load import request

PIECE_BYTES = 10_007  # in which the client gets the server's bytes, so that frames are cut


class Wire:
    def __init__(self):
        self.client, self.server = Http2(), H2Connection(H2Configuration(client_side=False))
        self.server.initiate_connection()
        self.ended = []
        self.deliver()
        self.deliver()

    def deliver(self):
        """Pass on the bytes of both sides once. Returns the server's events."""
        data = self.server.data_to_send()
        for at in range(0, len(data), PIECE_BYTES):
            self.ended += self.client.receive(data[at : at + PIECE_BYTES])
        data = b"".join(self.client.output)
        self.client.output.clear()
        return self.server.receive_data(data)

    def start(self, *arguments, keeps_body=False):
        self.client.start(exchange := Exchange(request(*arguments), keeps_body=keeps_body))
        return exchange


@pytest.fixture
def wire():
    return Wire()


@pytest.mark.parametrize("padding", [0, 300], ids=["many fields", "long fields"])
def test_headers_arrive_unchanged_before_and_after_the_table_is_full(wire, padding):
    for number in [0, 0, 0, *range(70), 0, 1, 69]:
        headers = [("authorization", f"Bearer {number}"), ("x-n", f"{number}{'a' * padding}")]
        exchange = wire.start("GET", f"/{number}", headers)
        received, _ = wire.deliver()
        pseudo = {":method": "GET", ":scheme": "https", ":authority": "127.0.0.1", ":path": f"/{number}"}
        assert [(name.decode(), value.decode()) for name, value in received.headers] == [
            *pseudo.items(),
            *headers,
        ]
        wire.server.send_headers(exchange.stream, [(":status", "204")], end_stream=True)


def test_a_repeated_cookie_takes_one_byte_and_a_token_its_huffman_code(wire):
    def block_bytes(name):
        wire.start("GET", "/", [(name, "a" * 80)])
        return len(wire.client.output[-1])

    assert block_bytes("cookie") > 50 and block_bytes("cookie") == 5
    assert 50 < block_bytes("authorization") == block_bytes("authorization") < 60


@pytest.mark.parametrize("status", [200, 201, 404, 418, 503])
def test_any_status_is_decoded(wire, status):
    exchange = wire.start("GET", "/", keeps_body=True)
    wire.deliver()
    wire.server.send_headers(exchange.stream, [(":status", str(status)), ("retry-after", "2")])
    wire.server.send_data(exchange.stream, b"x" * FRAME_BYTES, end_stream=True)
    wire.deliver()
    assert (wire.ended, exchange.status, exchange.body) == ([exchange], status, b"x" * FRAME_BYTES)
    assert Http2.header_names(exchange.head) == [b"retry-after"]


def test_an_upload_follows_the_windows(wire):
    body, arrived, found = bytes(range(256)) * 1000, b"", []
    wire.start("PUT", "/", (), body)
    wire.server.update_settings({SettingCodes.INITIAL_WINDOW_SIZE: 100_000})
    while not any(isinstance(event, events.StreamEnded) for event in found):
        found = wire.deliver()
        assert found
        for event in found:
            if isinstance(event, events.DataReceived):
                arrived += event.data
                wire.server.acknowledge_received_data(len(event.data), event.stream_id)
    assert arrived == body


def test_a_download_may_be_larger_than_both_windows(wire):
    exchange, frames = wire.start("GET", "/"), CONNECTION_WINDOW_BYTES // FRAME_BYTES + 10
    wire.deliver()
    wire.server.send_headers(exchange.stream, [(":status", "200")])
    for number in range(1, frames + 1):
        wire.server.send_data(exchange.stream, bytes(FRAME_BYTES), end_stream=number == frames)
        wire.deliver()
    assert (wire.ended, exchange.body_bytes) == ([exchange], frames * FRAME_BYTES)


def test_a_reset_response_has_no_status_and_requests_after_goaway_are_to_be_repeated(wire):
    cut, accepted, late = (wire.start("GET", "/") for _ in range(3))
    wire.deliver()
    wire.server.send_headers(cut.stream, [(":status", "200")])
    wire.server.reset_stream(cut.stream)
    wire.server.close_connection(last_stream_id=accepted.stream)
    wire.deliver()
    assert (wire.ended, cut.status, wire.client.refused) == ([cut], NO_RESPONSE, [late])
    assert list(wire.client.running.values()) == [accepted] and not wire.client.has_room


def test_an_upgrade_becomes_a_connect_whose_stream_stays_open(wire):
    wire.start("GET", "/x", [("connection", "upgrade"), ("upgrade", "websocket")])
    [received] = wire.deliver()
    assert {(b":method", b"CONNECT"), (b":protocol", b"websocket"), (b":path", b"/x")} < set(received.headers)
