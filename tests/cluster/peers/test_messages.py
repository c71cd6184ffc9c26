"""Messages between nodes: versions are compatible, and invalid bytes raise."""

import msgspec
import pytest

from cluster.peers import messages
from cluster.peers.messages import FetchBlob, FetchBlobs, FetchSnapshot, NodeStatus, RaftFrame, ReadIndex

REQUESTS = messages.Request.__args__
RESPONSES = messages.Response.__args__


def test_every_request_except_those_for_streams_has_a_response_type():
    assert set(messages.RESPONSES) == set(REQUESTS) - {
        messages.FetchCut,
        FetchBlob,
        FetchBlobs,
        FetchSnapshot,
        messages.OpenTunnel,
        messages.Echo,
    }
    assert set(messages.RESPONSES.values()) <= set(RESPONSES)


def test_tags_are_unique():
    tags = [kind.__struct_config__.tag for kind in (*REQUESTS, *RESPONSES)]
    assert len(set(tags)) == len(tags)


def test_additional_fields_of_a_newer_node_are_ignored():
    assert messages.decode_request(msgspec.msgpack.encode([3, [1, 2], "new"])) == ReadIndex((1, 2))


@pytest.mark.parametrize(
    "data",
    [
        b"",
        b"\xc1",
        messages.encode(NodeStatus())[:-1] + b"\xff\xff",
        msgspec.msgpack.encode([250]),
        msgspec.msgpack.encode([3, "text"]),
        b"\x93\x14\xa1\xff\xa0",  # a text that is not UTF-8
        pytest.param(b"\x93\x03\x90" + b"\x91" * 10**6 + b"\x00", id="a deeply nested further field"),
    ],
)
@pytest.mark.parametrize("decode", [messages.decode_request, messages.decode_response, messages.decode_frame])
def test_invalid_messages_raise(decode, data):
    with pytest.raises(msgspec.DecodeError):
        decode(data)


def test_the_messages_of_a_raft_frame_stay_encoded():
    inner = tuple(msgspec.Raw(msgspec.msgpack.encode(anything)) for anything in ([1, 2], "text", {}))
    frame = messages.decode_frame(messages.encode(RaftFrame(5, None, inner)))
    assert tuple(map(bytes, frame.messages)) == tuple(map(bytes, inner))
