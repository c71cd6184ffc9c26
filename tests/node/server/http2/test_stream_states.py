"""Every state of a stream with every input, through real frames."""

import hpack
import pytest

from node.server.http2 import frames, header_blocks
from node.server.http2.frames import END_HEADERS, END_STREAM, ClientFault, Code
from node.server.http2.stream_states import RECEIVING, SENDING, State
from tests.node.server.http2.raw_client import frame
from tests.node.server.http2.test_frames import REQUEST, opened

TRAILERS = hpack.Encoder().encode([(b"trailer", b"1")])
OF_CLIENT = {
    "data": frame(frames.DATA, 0, 1, b"x"),
    "last_data": frame(frames.DATA, END_STREAM, 1, b"x"),
    "trailers": frame(frames.HEADERS, END_HEADERS | END_STREAM, 1, TRAILERS),
    "cancel": frame(frames.RST_STREAM, 0, 1, Code.CANCEL.to_bytes(4)),
    "pong": frame(frames.PING, frames.ACK, 0, frames.ANSWERED + (1).to_bytes(4)),
}
PATHS = {
    State.EXPECTING: (),
    State.OPEN: ("read",),
    State.RECEIVED: ("last_data",),
    State.DECLINED: ("respond",),
    State.ANSWERED: ("read", "respond"),
    State.CLOSED: ("last_data", "respond"),
    State.RESET: ("reset",),
}
TABLE = """
           data      last_data  trailers  cancel  pong       read      respond   reset
EXPECTING  OPEN      RECEIVED   RECEIVED  RESET   EXPECTING  OPEN      DECLINED  RESET
OPEN       OPEN      RECEIVED   RECEIVED  RESET   OPEN       OPEN      ANSWERED  RESET
RECEIVED   RESET     RESET      RESET     RESET   RECEIVED   RECEIVED  CLOSED    RESET
DECLINED   ANSWERED  CLOSED     CLOSED    RESET   RESET      ANSWERED  bug       RESET
ANSWERED   ANSWERED  CLOSED     CLOSED    RESET   ANSWERED   ANSWERED  bug       RESET
CLOSED     CLOSED    CLOSED     fault     CLOSED  CLOSED     CLOSED    bug       CLOSED
RESET      RESET     RESET      RESET     RESET   RESET      RESET     bug       RESET
"""
ERRORS = {"bug": AssertionError, "fault": ClientFault}
INPUTS, *ROWS = map(str.split, TABLE.strip().splitlines())
OUTCOMES = {State[name]: dict(zip(INPUTS, outcomes, strict=True)) for name, *outcomes in ROWS}


def perform(connection, stream, name):
    match name:
        case "read":
            connection.begin_body(stream)
        case "respond":
            connection.send_headers(stream, header_blocks.encode(204, []), is_last=True)
        case "reset":
            connection.reset(stream, Code.CANCEL)
        case _:
            connection.receive(OF_CLIENT[name], 0.0)


@pytest.mark.parametrize("name", INPUTS)
@pytest.mark.parametrize("state", State, ids=lambda state: state.name)
def test_each_input_leads_to_its_state_and_only_open_streams_are_kept(state, name):
    connection, stream = opened([*REQUEST, (b"expect", b"100-continue")])
    for step in PATHS[state]:
        perform(connection, stream, step)
    assert stream.state is state
    if (outcome := OUTCOMES[state][name]) in ERRORS:
        with pytest.raises(ERRORS[outcome]):
            perform(connection, stream, name)
    else:
        perform(connection, stream, name)
        assert stream.state is State[outcome]
    assert bool(connection.streams) == (stream.state in RECEIVING | SENDING)
    assert bool(connection.unwanted) == (stream.state in RECEIVING - SENDING)
