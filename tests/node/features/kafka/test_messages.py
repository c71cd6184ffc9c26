"""The codec against kio, a library with all messages of Kafka's protocol.

For every message and version that is served, kio writes random values. They must mean the same here, and be
written again as the same bytes."""

import dataclasses
import datetime
import random
import types
import typing
import uuid
from functools import cache
from io import BytesIO

import msgspec
import pytest
from kio.index import load_request_schema, load_response_schema
from kio.schema.errors import ErrorCode
from kio.serial import entity_writer

from node.features.kafka.messages import (
    APIS,
    CreatableTopicResult,
    CreateTopicsResponse,
    DescribeConfigsResourceResult,
    DescribeConfigsResponse,
    DescribeConfigsResult,
    OffsetCommitResponse,
)
from node.features.kafka.wire import ELEMENTS_MAX, Malformed, Source, codec, read_message, varint

BOUNDS = {f"int{bits}": 1 << (bits - 1) for bits in (8, 16, 32, 64)}
# Versions that Kafka 4 dropped, and kio with it. Clients for Kafka 0.11 to 2 still use them.
DROPPED = {8: 2, 9: 1, 19: 2, 20: 1, 32: 1}
SERVED = [
    (api, version)
    for api in APIS.values()
    for version in range(max(api.first, DROPPED.get(api.key, 0)), api.last + 1)
]
type_hints = cache(typing.get_type_hints)


def example(kind, rng):
    """A random value of one of kio's classes."""
    values = {}
    hints = type_hints(kind)
    for field in dataclasses.fields(kind):
        if "tag" not in field.metadata:  # such fields are optional, and never sent here
            values[field.name] = value_of(hints[field.name], field.metadata.get("kafka_type"), rng)
    return kind(**values)


def value_of(hint, name, rng):
    options = typing.get_args(hint) if isinstance(hint, types.UnionType) else (hint,)
    if type(None) in options and rng.random() < 0.3:
        return None
    hint = next(option for option in options if option is not type(None))
    if typing.get_origin(hint) is tuple:
        return tuple(value_of(typing.get_args(hint)[0], name, rng) for _ in range(rng.randrange(3)))
    if dataclasses.is_dataclass(hint):
        return example(hint, rng)
    match name:
        case "string":
            return hint("".join(rng.choices("aé0-", k=rng.randrange(200))))
        case "bytes" | "records":
            return rng.randbytes(rng.randrange(200))
        case "bool":
            return rng.random() < 0.5
        case "error_code":
            return rng.choice(list(ErrorCode))
        case "uuid":
            return uuid.UUID(int=rng.getrandbits(128))
        case "datetime_i64":
            return datetime.datetime.fromtimestamp(rng.randrange(1 << 31), datetime.UTC)
        case "timedelta_i32" | "timedelta_i64":
            return datetime.timedelta(milliseconds=rng.randrange(1 << 31))
    return hint(rng.randrange(-BOUNDS[name], BOUNDS[name]))


def plain(value):
    """A value of kio or of this codec in the same form, with the names of its fields."""
    if isinstance(value, msgspec.Struct):
        return {name: plain(getattr(value, name)) for name in value.__struct_fields__}
    if dataclasses.is_dataclass(value):
        names = [field.name for field in dataclasses.fields(value) if "tag" not in field.metadata]
        return {name: plain(getattr(value, name)) for name in names}
    if isinstance(value, datetime.timedelta):
        return round(value / datetime.timedelta(milliseconds=1))
    if isinstance(value, datetime.datetime):
        return round(value.timestamp() * 1000)
    if isinstance(value, tuple):
        return [plain(one) for one in value]
    if isinstance(value, uuid.UUID):
        return value.bytes
    return bytes(value) if isinstance(value, memoryview) else value


def check_same(ours, theirs, path=""):
    """Every field of kio exists here with the same name and value."""
    if isinstance(theirs, dict):
        for name, value in theirs.items():
            own = next((one for one in (name, f"{name}_ms") if one in ours), None)
            assert own is not None, (path, name, list(ours))
            check_same(ours[own], value, f"{path}.{name}")
    elif isinstance(theirs, list):
        assert len(ours) == len(theirs), path
        for mine, other in zip(ours, theirs, strict=True):
            check_same(mine, other, path)
    else:
        # kio's values for no time and no id
        assert ours == theirs or (theirs is None and ours in (-1, bytes(16))), path


@pytest.mark.parametrize(("api", "version"), SERVED, ids=lambda one: str(getattr(one, "key", one)))
def test_messages_are_those_of_kafka(api, version):
    rng = random.Random(api.key * 100 + version)
    flexible = version >= api.flexible
    pairs = ((api.request, load_request_schema), (api.response, load_response_schema))
    for kind, load in pairs:
        schema = load(api.key, version)
        assert schema.__flexible__ is flexible
        for _ in range(10):
            theirs, out = example(schema, rng), BytesIO()
            entity_writer(schema)(out, theirs)
            ours = read_message(kind, version, flexible, Source(out.getvalue()))
            check_same(plain(ours), plain(theirs), kind.__name__)
            again = []
            codec(kind, version, flexible).write(ours, again)
            assert b"".join(again) == out.getvalue(), kind


def test_old_versions_are_those_of_kafka():
    """As Sarama 1.22 writes and reads them."""

    def read(key, version, data):
        return read_message(APIS[key].request, version, False, Source(data))

    def written(message, version):
        out = []
        codec(type(message), version, False).write(message, out)
        return b"".join(out)

    number, text = (
        (lambda value: value.to_bytes(4, "big", signed=True)),
        (lambda s: b"\0" + bytes([len(s)]) + s),
    )
    one, offset, time = number(1), (7).to_bytes(8, "big"), b"\xff" * 8
    topic = one + text(b"t") + one + number(3) + offset
    commit = read(8, 1, text(b"g") + number(5) + text(b"m") + topic + time + text(b"note"))
    assert (commit.generation_id_or_member_epoch, commit.member_id) == (5, "m")
    assert commit.topics[0].partitions[0].committed_metadata == "note"
    assert (
        read(8, 0, text(b"g") + topic + text(b"note")).topics
        == commit.topics[:0]
        + read(8, 2, text(b"g") + number(5) + text(b"m") + time + topic + text(b"note")).topics
    )
    assert written(OffsetCommitResponse(0, ()), 1) == bytes(4)
    result = CreatableTopicResult("t", bytes(16), 36, "why")
    assert written(CreateTopicsResponse(0, (result,)), 0) == one + text(b"t") + b"\0\x24"
    assert written(CreateTopicsResponse(0, (result,)), 1) == one + text(b"t") + b"\0\x24" + text(b"why")
    config = DescribeConfigsResourceResult("a", "b")
    results = (DescribeConfigsResult(0, None, 2, "t", (config,)),)
    expected = (
        bytes(4) + one + bytes(2) + b"\xff\xff\2" + text(b"t") + one + text(b"a") + text(b"b") + bytes(3)
    )
    assert written(DescribeConfigsResponse(0, results), 0) == expected


@pytest.mark.parametrize(("key", "version"), [(0, 3), (0, 9), (3, 4), (11, 7)])
def test_damaged_messages_are_rejected(key, version):
    api, rng = APIS[key], random.Random(7)
    flexible = version >= api.flexible
    out = BytesIO()
    schema = load_request_schema(key, version)
    entity_writer(schema)(out, example(schema, rng))
    for _ in range(1000):
        data = bytearray(out.getvalue()[: rng.randrange(len(out.getvalue()) + 1)])
        for _ in range(rng.randrange(4)):
            if data:
                data[rng.randrange(len(data))] = rng.randrange(256)
        try:
            read_message(api.request, version, flexible, Source(data))
        except Malformed:
            continue


def test_long_lists_are_rejected_before_they_use_memory():
    request = APIS[3].request
    for data in (b"\x7f\xff\xff\xff", (ELEMENTS_MAX + 1).to_bytes(4, "big") + bytes(200_000)):
        with pytest.raises(Malformed):
            read_message(request, 4, False, Source(data))
    with pytest.raises(Malformed):
        read_message(request, 9, True, Source(varint(ELEMENTS_MAX + 2) + bytes(200_000)))


def test_tagged_fields_are_counted_like_other_elements():
    """They are skipped, which takes time."""
    request, end = APIS[3].request, bytes(4)  # no topics, three numbers
    assert read_message(request, 9, True, Source(end + varint(100) + bytes(200)))
    with pytest.raises(Malformed):
        read_message(request, 9, True, Source(end + varint(ELEMENTS_MAX + 1) + bytes(2 * ELEMENTS_MAX + 2)))


def test_null_is_never_written_where_kafka_forbids_it():
    """Some clients abort the process that uses them."""
    response = APIS[3].response(0, (), None, 1, None)
    with pytest.raises(AssertionError):
        codec(APIS[3].response, 4, False).write(response, [])
