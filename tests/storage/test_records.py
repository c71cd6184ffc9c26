"""Records: every flipped bit is detected, and records of older versions are readable."""

import zlib

import msgspec
import pytest
from hypothesis import given
from hypothesis import strategies as st

from node.features.backup_schedule.commands import SCHEDULES, Schedule
from storage.records import Codec, FixedCodec, GrownCodec, RecordDamaged, RecordTooNew, encode_stored
from tests.storage.declared import TABLES, table_examples
from tests.storage.freeze import frozen_records

KEY = b"\x00\x07\x24key"
FROZEN = frozen_records()
EXAMPLES = table_examples()


class First(msgspec.Struct, array_like=True, frozen=True):
    name: str


class Second(msgspec.Struct, array_like=True, frozen=True):
    name: str
    size: int


class Third(msgspec.Struct, array_like=True, frozen=True):
    size: int
    names: tuple[str, ...]


FIRST = Codec(First)
SECOND = Codec(Second, 2, {1: lambda old: [old[0], 0]})
THIRD = Codec(Third, 3, {1: lambda old: [old[0], 0], 2: lambda old: [old[1], [old[0]]]})


@given(st.binary(max_size=60), st.text(), st.integers(-(2**63), 2**64 - 1))
def test_round_trip(key, name, size):
    assert SECOND.decode(key, SECOND.encode(key, Second(name, size))) == Second(name, size)


def test_the_layout_is_the_documented_one():
    body = b"\x02" + msgspec.msgpack.encode(["n", 5])
    checksum = zlib.crc32(KEY + body).to_bytes(4, "big")
    assert SECOND.encode(KEY, Second("n", 5)) == checksum + body


def test_every_flipped_bit_is_detected():
    data = SECOND.encode(KEY, Second("a name", 1 << 40))
    for bit in range(8 * len(data)):
        damaged = bytearray(data)
        damaged[bit // 8] ^= 1 << bit % 8
        with pytest.raises(RecordDamaged):
            SECOND.decode(KEY, bytes(damaged))


def test_every_record_that_is_cut_short_is_detected():
    data = SECOND.encode(KEY, Second("a name", 1 << 40))
    for size in range(len(data)):
        with pytest.raises(RecordDamaged):
            SECOND.decode(KEY, data[:size])
    with pytest.raises(RecordDamaged):
        SECOND.decode(KEY, data + b"\0")


@given(st.binary(min_size=1, max_size=30), st.binary(min_size=1, max_size=30))
def test_a_record_under_another_key_is_damage(one, other):
    data = FIRST.encode(one, First("x"))
    if one == other:
        assert FIRST.decode(other, data) == First("x")
    else:
        with pytest.raises(RecordDamaged, match=other.hex()):
            FIRST.decode(other, data)


def test_an_empty_value_is_damage_under_every_key():
    for key in (b"", b"\0", KEY):
        with pytest.raises(RecordDamaged):
            FIRST.decode(key, b"")


def test_old_versions_are_upgraded_step_by_step():
    old = FIRST.encode(KEY, First("ada"))
    assert SECOND.decode(KEY, old) == Second("ada", 0)
    assert THIRD.decode(KEY, old) == Third(0, ("ada",))
    assert THIRD.decode(KEY, SECOND.encode(KEY, Second("ada", 5))) == Third(5, ("ada",))


def test_a_newer_version_is_rejected():
    with pytest.raises(RecordTooNew, match="version 3 > 2"):
        SECOND.decode(KEY, THIRD.encode(KEY, Third(1, ())))


def test_a_version_without_an_upgrade_is_damage():
    with pytest.raises(RecordDamaged, match="no upgrade from version 1"):
        Codec(Third, 3, {2: lambda old: old}).decode(KEY, FIRST.encode(KEY, First("x")))


@pytest.mark.parametrize("upgrade", [lambda old: ["x", "no number"], lambda old: 5])
def test_content_that_an_upgrade_cannot_convert_is_damage(upgrade):
    with pytest.raises(RecordDamaged):
        Codec(Second, 2, {1: upgrade}).decode(KEY, FIRST.encode(KEY, First("x")))


def test_invalid_content_with_a_correct_checksum_is_damage():
    body = b"\x01" + msgspec.msgpack.encode({"not": "an array"})
    data = zlib.crc32(body, zlib.crc32(KEY)).to_bytes(4, "big") + body
    with pytest.raises(RecordDamaged):
        FIRST.decode(KEY, data)


# --- what is on disks today --------------------------------------------------------------------------
@pytest.mark.parametrize("name", EXAMPLES)
def test_the_format_of_every_record_is_frozen(name):
    table, example = EXAMPLES[name]
    assert name in FROZEN, f"python -m tests.storage.freeze adds {name}"
    key, value = FROZEN[name]
    changed = f"the format of {name} is not what it was: raise its version, or see tests/storage/freeze.py"
    record = table.codec.decode(key, value)
    assert record == example, changed
    assert table.codec.encode(key, record) == value, changed
    assert table.key.decode(key).encode() == key


@pytest.mark.parametrize("fixture", FROZEN)
def test_every_frozen_record_is_still_readable(fixture):
    name, _, version = fixture.partition("@")
    assert name in TABLES, f"{name} is gone: drop its lines if no release wrote it"
    assert int(version.partition("+")[0]) <= TABLES[name].codec.version
    TABLES[name].codec.decode(*FROZEN[fixture])


@pytest.mark.parametrize("fields", [1, 14, 15, 16])
def test_an_added_field_is_written_only_when_it_is_used(fields):
    names = [f"f{number}" for number in range(fields)]
    before = msgspec.defstruct("Before", [(name, int) for name in names], array_like=True, frozen=True)
    after = msgspec.defstruct("After", [("more", str, "")], bases=(before,), array_like=True, frozen=True)
    old, new = Codec(before), GrownCodec(after)
    values = range(fields)
    assert new.encode(KEY, after(*values)) == old.encode(KEY, before(*values))
    assert new.decode(KEY, old.encode(KEY, before(*values))) == after(*values)
    used = after(*values, "x")
    assert new.decode(KEY, new.encode(KEY, used)) == used
    assert old.decode(KEY, new.encode(KEY, used)) == before(*values), "older nodes ignore the field"


def record_with_map_of(count):
    fields = [(f"f{number}", int, 0) for number in range(count)]
    more = msgspec.defstruct("More", fields, frozen=True, omit_defaults=True)
    row_fields = [("inner", tuple[more, ...]), ("more", more | None, None)]
    return msgspec.defstruct("Row", row_fields, array_like=True), more


@pytest.mark.parametrize("codec", [Codec, GrownCodec])
@pytest.mark.parametrize(("before", "after"), [(15, 16), (3, 40), (16, 17)])
def test_a_map_that_gets_more_fields_keeps_its_bytes(codec, before, after):
    (old_row, old_more), (new_row, new_more) = record_with_map_of(before), record_with_map_of(after)
    old, new = codec(old_row), codec(new_row)
    for used in (0, 1, before):
        values = range(1, used + 1)
        value = new_row((new_more(), new_more(*values)), new_more(*values) if used else None)
        data = old.encode(KEY, old_row((old_more(), old_more(*values)), old_more(*values) if used else None))
        assert new.encode(KEY, value) == data
        assert new.decode(KEY, data) == value
    full = new_row((), new_more(*range(1, after + 1)))
    assert new.decode(KEY, new.encode(KEY, full)) == full


PLAIN_VALUES = st.recursive(
    st.none() | st.booleans() | st.integers(-(2**63), 2**64 - 1) | st.floats() | st.text() | st.binary(),
    lambda inner: st.lists(inner) | st.dictionaries(st.text() | st.integers(0, 99), inner),
    max_leaves=20,
)


@given(PLAIN_VALUES)
def test_the_bytes_of_a_long_head_in_other_values_change_nothing(value):
    record = (0xDE00, b"\xde\x00\x01", value)
    assert encode_stored(record) == Codec(tuple).encode(KEY, record)[5:] == msgspec.msgpack.encode(record)


def test_fields_of_fixed_size_may_look_like_a_long_head():
    record = msgspec.defstruct("Fixed", [("number", int)])
    assert FixedCodec(record, "I").encode(KEY, record(0xDE000100))[5:] == b"\xde\x00\x01\x00"


def test_the_backup_schedule_keeps_the_long_head_with_which_it_was_released():
    assert SCHEDULES.codec.encode(KEY, Schedule(node="a"))[5:] == b"\xde\x00\x01\xa4node\xa1a"
