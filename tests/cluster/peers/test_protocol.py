"""`docs/developers/protocol.md` matches the code: examples, tags and limits."""

import re
from pathlib import Path

import msgspec
import pytest

from cluster.gossip import messages as gossip_messages
from cluster.gossip import relay_messages
from cluster.peers import (
    bulk,
    certificates,
    client,
    frames,
    handshake,
    hello,
    link,
    messages,
    rate_limit,
    route_checks,
    server,
    tunnels,
)
from cluster.raft import messages as raft_messages
from cluster.raft import quiescence as raft_quiet
from cluster.snapshots import exchange as snapshots
from cluster.snapshots import state_stream

TEXT = Path(__file__).resolve().parents[3].joinpath("docs/developers/protocol.md").read_text()
MODULES = (
    *(bulk, certificates, client, frames, handshake, hello, link, messages, server, rate_limit),
    *(snapshots, state_stream, gossip_messages, tunnels, route_checks),
)


def frame(kind, said=b"", request=0, deadline_ms=0):
    body = said if isinstance(said, bytes) else messages.encode(said)
    return frames.encode(kind, body, request, deadline_ms)


def raw(message):
    return msgspec.Raw(messages.encode(message))


WORDS = {
    **{
        name: value
        for module in (gossip_messages, relay_messages, raft_quiet, raft_messages, messages, frames, hello)
        for name, value in vars(module).items()
    },
    "frame": frame,
    "raw": raw,
}


def examples():
    """Return (value, bytes) of each code block."""
    for block in re.findall(r"^```\n(.*?)^```", TEXT, re.M | re.S):
        for meant, data in re.findall(r"^(\w+\(.*\))\n((?:[0-9a-f]{2}[ \n])*)", block, re.M):
            yield meant, bytes.fromhex(data)


EXAMPLES = list(examples())


@pytest.mark.parametrize(("meant", "data"), EXAMPLES, ids=[meant[:30] for meant, _ in EXAMPLES])
def test_an_example_equals_the_output_of_the_code(meant, data):
    value = eval(meant, {}, WORDS)
    written = value if isinstance(value, bytes) else messages.encode(value)
    assert written == data, f"{meant} is {written.hex(' ')}"


def test_a_description_of_level_11_leaves_the_picture_model_unknown():
    released = bytes.fromhex(f"9305909193c410{'6e' * 16}0597a86462313a37343030a1610ccd08000304cd0384")
    [news] = gossip_messages.decode(released).descriptions
    assert (news.description.committed, news.description.has_picture_model) == (900, None)


def test_every_message_has_an_example():
    given = {meant.partition("(")[0] for meant, _ in EXAMPLES}
    unions = (
        *(messages.Request, messages.Response, raft_messages.Message),
        *(gossip_messages.Message, relay_messages.Message),
    )
    wanted = {kind.__name__ for union in unions for kind in union.__args__}
    assert given == wanted | {"RaftFrame", "Hello", "Refusal", "frame"}


def test_tags_and_responses_match_the_table():
    rows = re.findall(r"^\| (\d+) \| (\w+) \| (?:(\d+) )?(a stream|\w+) \|$", TEXT, re.M)
    documented = {kind: (int(tag), int(answer_tag or 0), answer) for tag, kind, answer_tag, answer in rows}
    for kind in messages.Request.__args__:
        answer = messages.RESPONSES.get(kind)
        answer_tag = answer.__struct_config__.tag if answer else 0
        name = answer.__name__ if answer else "a stream"
        assert documented[kind.__name__] == (kind.__struct_config__.tag, answer_tag, name)


def test_kinds_of_frames_match_the_table():
    rows = re.findall(r"^\| (\d+) \| ([A-Z]+) \|", TEXT, re.M)
    assert {int(number): name.lower() for number, name in rows} == frames.KINDS


def test_limits_have_the_documented_values():
    units = {"KiB": 1 << 10, "MiB": 1 << 20, "GiB": 1 << 30, "ms": 0.001, "s": 1, "": 1}
    documented = re.findall(r"\b([A-Z]+(?:_[A-Z]+)+|BURST),? \(?([\d.]+)(?: (KiB|MiB|GiB|ms|s)\b)?", TEXT)
    assert len(documented) > 25
    for name, number, unit in documented:
        values = {vars(module)[name] for module in MODULES if name in vars(module)}
        assert len(values) == 1, name
        value = values.pop() / (1000 if name.endswith("_MS") else 1)
        assert value == pytest.approx(float(number) * units[unit]), name
