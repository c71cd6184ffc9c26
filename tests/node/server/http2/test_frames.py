"""The frames of a connection, against the client and the server of the package `h2`."""

import h2.config
import h2.connection
import h2.events
import h2.exceptions
import hpack
import pytest
from h2.settings import SettingCodes
from hypothesis import given, settings
from hypothesis import strategies as st
from hypothesis.stateful import RuleBasedStateMachine, invariant, precondition, rule

from node.server.http1_parser import RequestHead
from node.server.http2 import frames, header_blocks
from node.server.http2.frames import CONNECTION_WINDOW_BYTES, PREFACE, ClientFault, Code, Frames
from node.server.http2.stream_states import RECEIVING, SENDING, State
from tests.node.server.http2.raw_client import frame

HEADER_BYTES_MAX = 32 * 1024
GREETING = PREFACE + frame(frames.SETTINGS)
REQUEST = [(b":method", b"POST"), (b":scheme", b"https"), (b":authority", b"x"), (b":path", b"/")]
SIZES = st.sampled_from([0, 1, 1000, 16_384, 16_385, 70_000, 1_000_000])
CHOICE = st.integers(0, 99)


class Conversation(RuleBasedStateMachine):
    """`h2` raises at whatever the server may not send. Bytes arrive late, and cut anywhere."""

    def __init__(self):
        super().__init__()
        self.client = h2.connection.H2Connection(h2.config.H2Configuration(client_side=True))
        self.client.initiate_connection()
        self.server = Frames(HEADER_BYTES_MAX, 0.0)
        self.now, self.on_its_way = 0.0, b""
        self.uploaded, self.taken, self.answered, self.downloaded = {}, {}, {}, {}
        self.uploading, self.heads, self.reset = [], {}, set()
        self.to_client()

    @rule(value=st.binary(max_size=9), count=st.sampled_from([1, 1, 1, 1500]), has_body=st.booleans())
    def request(self, value, count, has_body):
        number = self.client.get_next_available_stream_id()
        self.heads[number] = [(b"x-value", value.hex().encode() * count)]
        self.client.send_headers(
            number, REQUEST + self.heads[number], not has_body, priority_weight=7 if count == 1 else None
        )
        self.uploaded[number] = self.taken[number] = self.downloaded[number] = b""
        self.uploading += [number] * has_body

    @precondition(lambda self: self.uploading)
    @rule(choice=CHOICE, size=SIZES, padding=st.none() | st.integers(0, 255), is_last=st.booleans())
    def upload(self, choice, size, padding, is_last):
        number = self.uploading[choice % len(self.uploading)]
        while (piece := min(size, 16_000, self.client.local_flow_control_window(number) - 256)) > 0:
            self.client.send_data(number, data := bytes([size % 251]) * piece, pad_length=padding)
            self.uploaded[number] += data
            size -= piece
        if is_last:
            self.client.send_headers(
                number, [(b"trailer", b"1")], True
            ) if padding else self.client.end_stream(number)
            self.uploading.remove(number)

    @precondition(lambda self: self.uploading)
    @rule(choice=CHOICE)
    def cancel(self, choice):
        number = self.uploading.pop(choice % len(self.uploading))
        self.client.reset_stream(number)
        self.reset.add(number)

    @rule(window=SIZES, table=st.sampled_from([0, 4096]))
    def change_settings(self, window, table):
        self.settle()  # h2 does not allow for frames that cross its settings
        self.client.update_settings(
            {SettingCodes.INITIAL_WINDOW_SIZE: window, SettingCodes.HEADER_TABLE_SIZE: table}
        )
        self.client.ping(b"12345678")
        self.settle()

    @rule(size=st.integers(1, 40) | st.just(10**9))
    def to_server(self, size=10**9):
        self.on_its_way += self.client.data_to_send()
        data, self.on_its_way, self.now = self.on_its_way[:size], self.on_its_way[size:], self.now + 1
        for stream in self.server.receive(data, self.now):
            if stream.head is not None:
                assert stream.head.headers == [*self.heads[stream.number], (b"host", b"x")]
                stream.head = None

    @precondition(lambda self: self.server.streams)
    @rule(choice=CHOICE, size=SIZES, is_last=st.booleans())
    def answer(self, choice, size, is_last):
        stream = list(self.server.streams.values())[choice % len(self.server.streams)]
        if stream.state not in SENDING:
            return
        self.taken[stream.number] += self.server.take(stream)
        if stream.state not in RECEIVING:
            assert self.taken[stream.number] == self.uploaded[stream.number]
        if stream.number not in self.answered:
            block = header_blocks.encode(200, [("x-long", "x" * (size % 50_000))])
            self.server.send_headers(stream, block, is_last=False)
        size = max(0, min(size, stream.send_window, self.server.send_window))
        data = bytes([choice]) * size
        self.answered[stream.number] = self.answered.get(stream.number, b"") + data
        if stream.send_window >= 0:
            self.server.send_data(stream, data, is_last=is_last)

    @rule()
    def to_client(self):
        data = b"".join(self.server.output)
        self.server.output.clear()
        for event in self.client.receive_data(data):
            assert not isinstance(event, h2.events.StreamReset | h2.events.ConnectionTerminated), event
            if isinstance(event, h2.events.DataReceived):
                self.downloaded[event.stream_id] += event.data
                self.client.acknowledge_received_data(event.flow_controlled_length, event.stream_id)

    def settle(self):
        for _ in range(2):
            self.to_server()
            self.to_client()

    @invariant()
    def bodies_in_memory_are_bounded(self):
        assert sum(len(stream.body) for stream in self.server.streams.values()) <= CONNECTION_WINDOW_BYTES

    def teardown(self):
        self.settle()
        for number in self.answered.keys() - self.reset:
            assert self.downloaded[number] == self.answered[number]
        assert self.server.streams.keys() == {number for number, it in self.client.streams.items() if it.open}
        for stream in list(self.server.streams.values()):
            self.server.reset(stream, Code.CANCEL)
        self.client.receive_data(b"".join(self.server.output))
        assert self.client.outbound_flow_control_window > CONNECTION_WINDOW_BYTES - frames.CREDIT_BYTES


TestConversation = Conversation.TestCase
TestConversation.settings = settings(stateful_step_count=25)

BLOCK = hpack.Encoder().encode(REQUEST, huffman=False)
PAYLOADS = st.sampled_from(
    [b"", BLOCK, BLOCK[:3], BLOCK[3:], bytes(4), b"\0\0\0\1", b"\x7f\xff\xff\xff", bytes(8)]
)
ANY_FRAME = st.builds(
    frame,
    st.integers(0, 11),
    st.sampled_from([0, 1, 4, 5, 8, 0x24, 0xFF]),
    st.sampled_from([0, 1, 1, 2, 3, 5]),
    PAYLOADS | st.binary(max_size=12),
)


@given(st.lists(st.lists(ANY_FRAME, max_size=4), max_size=20))
def test_any_frames_end_at_most_the_connection_and_yield_no_request_that_h2_would_not(attempts):
    for attempt in attempts:
        data = GREETING + frame(frames.HEADERS, frames.END_HEADERS, 1, BLOCK) + b"".join(attempt)
        try:
            streams = Frames(HEADER_BYTES_MAX, 0.0).receive(data, 0.0)
        except ClientFault:
            continue
        try:
            events = h2.connection.H2Connection(h2.config.H2Configuration(client_side=False)).receive_data(
                data
            )
        except h2.exceptions.ProtocolError:
            continue  # it ends the connection where resetting a stream is allowed too
        for stream in streams:
            if isinstance(stream.head, RequestHead) and stream.state is not State.RESET:
                theirs = [event for event in events if getattr(event, "stream_id", 0) == stream.number]
                assert isinstance(theirs[0], h2.events.RequestReceived)
                assert stream.body == b"".join(getattr(event, "data", b"") for event in theirs)
                assert (stream.state is State.RECEIVED) == any(
                    isinstance(it, h2.events.StreamEnded) for it in theirs
                )


def opened(fields=REQUEST, flags=frames.END_HEADERS):
    connection = Frames(HEADER_BYTES_MAX, 0.0)
    block = hpack.Encoder().encode(fields)
    (stream,) = connection.receive(GREETING + frame(frames.HEADERS, flags, 1, block), 0.0)
    connection.output.clear()
    return connection, stream


@pytest.mark.parametrize(
    ("data", "code"),
    [
        (frame(frames.DATA, 0, 0, b"x"), Code.PROTOCOL_ERROR),
        (frame(frames.DATA, 0, 3, b"x"), Code.PROTOCOL_ERROR),
        (frame(frames.DATA, frames.PADDED, 1, b"\x05abc"), Code.PROTOCOL_ERROR),
        (frame(frames.DATA, 0, 1, bytes(16_385))[:9], Code.FRAME_SIZE_ERROR),
        (frame(frames.HEADERS, 4, 2, BLOCK), Code.PROTOCOL_ERROR),
        (frame(frames.HEADERS, 4, 5, b"\x82") + frame(frames.HEADERS, 4, 3, b"\x82"), Code.PROTOCOL_ERROR),
        (frame(frames.HEADERS, 4, 3, b"\xff"), Code.COMPRESSION_ERROR),
        (frame(frames.HEADERS, 0, 3, BLOCK) + frame(frames.PING, 0, 0, bytes(8)), Code.PROTOCOL_ERROR),
        (frame(frames.HEADERS, 0, 3, BLOCK) + frame(frames.CONTINUATION, 4, 1), Code.PROTOCOL_ERROR),
        (frame(frames.CONTINUATION, 4, 1), Code.PROTOCOL_ERROR),
        (frame(frames.PUSH_PROMISE, 4, 1, bytes(4)), Code.PROTOCOL_ERROR),
        (frame(frames.PING, 0, 1, bytes(8)), Code.PROTOCOL_ERROR),
        (frame(frames.PING, 0, 0, bytes(7)), Code.FRAME_SIZE_ERROR),
        (frame(frames.RST_STREAM, 0, 3, bytes(4)), Code.PROTOCOL_ERROR),
        (frame(frames.SETTINGS, 0, 0, bytes(5)), Code.FRAME_SIZE_ERROR),
        (frame(frames.SETTINGS, 0, 0, b"\0\5\0\0\0\1"), Code.PROTOCOL_ERROR),
        (frame(frames.SETTINGS, 0, 0, b"\0\4\x80\0\0\0"), Code.FLOW_CONTROL_ERROR),
        (frame(frames.WINDOW_UPDATE, 0, 0, bytes(4)), Code.PROTOCOL_ERROR),
        (frame(frames.WINDOW_UPDATE, 0, 0, b"\x7f\xff\xff\xff"), Code.FLOW_CONTROL_ERROR),
    ],
)
def test_a_broken_rule_ends_the_connection_with_its_code(data, code):
    with pytest.raises(ClientFault) as fault:
        opened()[0].receive(data, 0.0)
    assert fault.value.code == code


@pytest.mark.parametrize("size", [4, 6])
def test_a_body_of_another_length_than_announced_is_never_complete(size):
    connection, stream = opened([*REQUEST, (b"content-length", b"5")])
    connection.receive(frame(frames.DATA, frames.END_STREAM, 1, bytes(size)), 0.0)
    assert stream.state is State.RESET and not stream.body
    assert b"".join(connection.output) == frame(frames.RST_STREAM, 0, 1, Code.PROTOCOL_ERROR.to_bytes(4))


@pytest.mark.parametrize(
    "fields",
    [
        [*REQUEST, (b"x", b"a\r\nhost: other")],
        [*REQUEST, (b"x: a\r\nhost", b"other")],
        [*REQUEST, (b"x", b" a")],
        [*REQUEST, (b"transfer-encoding", b"chunked")],
        [*REQUEST, (b"content-length", b"1"), (b"content-length", b"1")],
        [*REQUEST, (b"content-length", b"+1")],
        [*REQUEST, (b"host", b"x"), (b"host", b"x")],
        [*REQUEST, (b":path", b"/other")],
        [*REQUEST[:3], (b"x", b"a"), REQUEST[3]],
        [*REQUEST[:3], (b":path", b"/ HTTP/1.1")],
        [*REQUEST[:3], (b":path", b"http://other/")],
        [(b":method", b"GET /other"), *REQUEST[1:]],
        [(b":method", b"CONNECT"), *REQUEST[1:]],
        [*REQUEST[:2], REQUEST[3]],
    ],
)
def test_a_request_that_http1_could_read_differently_is_malformed(fields):
    assert opened(fields)[1].head.code == "malformed_request"


def test_an_invalid_field_stays_invalid_in_the_table():
    connection, encoder = Frames(HEADER_BYTES_MAX, 0.0), hpack.Encoder()
    requests = [[*REQUEST, (b"x", value)] for value in (b"\n", b"fine", b"\n")]
    data = [frame(frames.HEADERS, 5, 1 + 2 * n, encoder.encode(fields)) for n, fields in enumerate(requests)]
    streams = connection.receive(GREETING + b"".join(data), 0.0)
    assert [isinstance(stream.head, RequestHead) for stream in streams] == [False, True, False]


@pytest.mark.slow
def test_a_browser_may_cancel_pictures_and_acknowledge_downloads_for_hours():
    connection, _ = opened()
    for second in range(1, 300):
        for number in range(second * 100 + 1, second * 100 + 41, 2):
            (stream,) = connection.receive(frame(frames.HEADERS, 5, number, b"\x82\x87\x84\x01\x01x"), second)
            connection.send_data(stream, bytes(50_000), is_last=False)
            updates = frame(frames.WINDOW_UPDATE, 0, 0, (5000).to_bytes(4)) * 10
            connection.receive(updates + frame(frames.RST_STREAM, 0, number, bytes(4)), second)
        connection.output.clear()
    assert list(connection.streams) == [1]
