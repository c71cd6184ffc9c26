"""Freeze one example of every record type and stored message as bytes: `python -m tests.storage.freeze [NAME
…]`.

Without arguments, it adds the examples that are missing in tests/fixtures. With arguments, it replaces the
named lines, which is correct only for a format that no release has written. Otherwise keep the old line, and
raise the record's version, or add new fields at the end of the message, with defaults.

It also records the feature level that introduced each command, message and piece of work.
"""

import sys

import msgspec

from cluster.partition.commands import FEATURE_LEVEL
from tests.storage.declared import (
    ROOT,
    UNIONS,
    key_example,
    map_field_count,
    record_example,
    table_examples,
)
from tests.upgrade import releases

RECORDS = ROOT / "tests" / "fixtures" / "records.txt"
MESSAGES = ROOT / "tests" / "fixtures" / "messages.txt"
LEVELS = ROOT / "tests" / "fixtures" / "levels.txt"
HOW = "see tests/storage/freeze.py"
# Fields that were added at the end of a record inside the message, where `map_field_count` misses them.
GROWN = {"meta-command:11@2": 1, "command:400@19": 1}
LEVELLED = ("command", "message", "work")


def _read(path):
    lines = path.read_text().splitlines() if path.exists() else []
    return [line.split() for line in lines if not line.startswith("#")]


def frozen_records():
    """{"module.TABLE@version": (key bytes, record bytes)}"""
    return {name: (bytes.fromhex(key), bytes.fromhex(value)) for name, key, value in _read(RECORDS)}


def frozen_messages():
    """{"union:tag@fields": bytes}, with `+named fields` if there are any"""
    return {name: bytes.fromhex(value) for name, value in _read(MESSAGES)}


def frozen_levels():
    """{"union:tag": the feature level that introduced it}"""
    return {name: int(level) for name, level in _read(LEVELS)}


def message_name(union, type_):
    """The tag and the number of fields, also of those with names in the records that it contains."""
    name = f"{union}:{type_.__struct_config__.tag}@{len(type_.__struct_fields__)}"
    named = map_field_count(record_example(type_)) + GROWN.get(name, 0)
    return f"{name}+{named}" if named else name


def freeze(again=()):
    types = {f"{union}:{type_.__struct_config__.tag}" for union in LEVELLED for type_ in UNIONS[union]}
    new_types = sorted(types - frozen_levels().keys())
    if new_types and FEATURE_LEVEL in releases.LEVELS.values():
        sys.exit(f"Level {FEATURE_LEVEL} is released. Begin the next one for {', '.join(new_types)}.")

    records = {name: row for name, row in frozen_records().items() if name not in again}
    for name, (table, record) in table_examples().items():
        key = key_example(table.key).encode()
        records.setdefault(name, (key, table.codec.encode(key, record)))
    lines = [f"# table@version, key, record; {HOW}"]
    lines += [f"{name} {key.hex()} {value.hex()}" for name, (key, value) in sorted(records.items())]
    RECORDS.write_text("\n".join(lines) + "\n")

    messages = {name: data for name, data in frozen_messages().items() if name not in again}
    for union, types in UNIONS.items():
        for type_ in types:
            data = msgspec.msgpack.encode(record_example(type_))
            messages.setdefault(message_name(union, type_), data)
    lines = [f"# union:tag@fields, message; {HOW}"]
    lines += [f"{name} {data.hex()}" for name, data in sorted(messages.items())]
    MESSAGES.write_text("\n".join(lines) + "\n")

    levels = frozen_levels() | dict.fromkeys(new_types, FEATURE_LEVEL)
    lines = [f"# union:tag, feature level; {HOW}"]
    lines += [f"{name} {level}" for name, level in sorted(levels.items())]
    LEVELS.write_text("\n".join(lines) + "\n")


if __name__ == "__main__":
    freeze(sys.argv[1:])
