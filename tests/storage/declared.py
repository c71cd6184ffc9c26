"""Every key type, table and stored message that the source declares, with examples of their values."""

import ast
import importlib
import re
import types
import typing
from pathlib import Path

import msgspec
from hypothesis import strategies as st

from cluster.members import meta
from cluster.peers import messages as peer_messages
from cluster.raft import messages as raft_messages
from cluster.snapshots import state_stream
from node.features import state_machine as application
from node.social import changes
from storage import keys
from storage.ids import ID_MAX, compose
from storage.records import GrownCodec
from storage.rows import Table

ROOT = Path(__file__).resolve().parents[2]
PACKAGES = ("cluster", "node")
KEY_TEXT_MAX = 60  # characters of up to four bytes each, within the limit of LMDB


def _modules():
    """Each module that declares keys or tables, with the names that it declares."""
    for path in sorted(path for package in PACKAGES for path in (ROOT / package).rglob("*.py")):
        text = path.read_text()
        if "(Key" not in text and "Table(" not in text:  # parsing all files takes seconds
            continue
        if names := [name for node in ast.parse(text, str(path)).body if (name := _declared(node))]:
            yield importlib.import_module(".".join(path.relative_to(ROOT).with_suffix("").parts)), names


def _declared(node):
    """The name of the key type or table that a statement declares, or None."""
    if isinstance(node, ast.ClassDef):
        return node.name if any(getattr(base, "id", "") == "Key" for base in node.bases) else None
    value = getattr(node, "value", None)
    is_table = isinstance(value, ast.Call) and getattr(value.func, "id", "") == "Table"
    return ast.unparse(getattr(node, "target", None) or node.targets[0]) if is_table else None


DECLARED = {
    f"{module.__name__}.{name}": getattr(module, name) for module, names in _modules() for name in names
}
KEY_TYPES = tuple(value for value in DECLARED.values() if isinstance(value, type))
TABLES = {  # by "cluster.NAME" or "node.NAME", which stay the same when a table moves to another module
    re.sub(r"\..*\.", ".", name): value for name, value in DECLARED.items() if isinstance(value, Table)
}
assert len(TABLES) + len(KEY_TYPES) == len(DECLARED), "two tables have the same name"


def _applied(name):
    """The types in the tables `name` of the state machine's modules."""
    return [type_ for module in application.MODULES for type_ in getattr(module, name, ())]


# Messages that are stored in logs and rows, or sent between nodes of different versions. Each begins with its
# tag. Commands of partitions have names as tags: tests/cluster/test_commands.py.
UNIONS = {
    "command": _applied("COMMANDS"),
    "message": _applied("MESSAGES"),
    "work": _applied("WORK"),
    "change": typing.get_args(changes.Change),
    "meta-command": typing.get_args(meta.Command),
    "raft-message": typing.get_args(raft_messages.Message),
    "peer-request": typing.get_args(peer_messages.Request),
    "peer-response": typing.get_args(peer_messages.Response),
    "snapshot-piece": typing.get_args(state_stream.Piece),
}


def key_fields(key_type):
    """(name, kind) of each field, where kind is a type of storage.keys."""
    hints = typing.get_type_hints(key_type, include_extras=True)
    return [(name, hints[name]) for name in key_type.__annotations__ if name not in ("KIND", "_codec")]


_STRATEGIES = {
    keys.U16: st.integers(0, 0xFFFF),
    keys.U32: st.integers(0, 0xFFFFFFFF),
    keys.U64: st.integers(0, ID_MAX),
    keys.Id: st.integers(0, ID_MAX),
    keys.Descending: st.integers(0, ID_MAX),
    keys.Bytes16: st.binary(min_size=16, max_size=16),
    keys.Hash: st.binary(min_size=32, max_size=32),
    keys.Text: st.text(st.characters(codec="utf-8"), max_size=KEY_TEXT_MAX),
    keys.Tail: st.binary(max_size=KEY_TEXT_MAX),
}
_EXAMPLES = {
    keys.U16: 0x0102,
    keys.U32: 0x01020304,
    keys.U64: 0x0102030405060708,
    keys.Id: compose(99_000_000_000, 0x0ABC, 0x155),
    keys.Descending: 0x1112131415161718,
    keys.Bytes16: bytes(range(16)),
    keys.Hash: bytes(range(32)),
    keys.Text: "heliograph é",
    keys.Tail: b"\x00\xfftail",
}


def key_strategy(key_type):
    return st.tuples(*(_STRATEGIES[hint] for _, hint in key_fields(key_type))).map(lambda k: key_type(*k))


def key_example(key_type):
    return key_type(*(_EXAMPLES[hint] for _, hint in key_fields(key_type)))


def record_example(type_, seed=1):
    """Return a value of a record's type in which neighbouring fields differ."""
    origin = typing.get_origin(type_)
    if origin is typing.Literal:
        return typing.get_args(type_)[-1]
    if origin in (typing.Union, types.UnionType):
        return record_example(next(t for t in typing.get_args(type_) if t is not type(None)), seed)
    if origin is tuple:
        inner = typing.get_args(type_)
        if inner[-1] is Ellipsis:
            return tuple(record_example(inner[0], seed + i) for i in range(2))
        return tuple(record_example(t, seed + i) for i, t in enumerate(inner))
    if origin is list:
        return [record_example(typing.get_args(type_)[0], seed + i) for i in range(2)]
    if origin is dict:
        return dict([record_example(tuple[typing.get_args(type_)], seed)])
    if isinstance(type_, type) and issubclass(type_, msgspec.Struct):
        hints = typing.get_type_hints(type_)
        names = type_.__struct_fields__
        return type_(**{name: record_example(hints[name], seed + i) for i, name in enumerate(names)})
    return {
        int: lambda: seed * 1_000_003,
        str: lambda: f"text {seed} é",
        bytes: lambda: bytes([seed % 256]) * 4,
        bool: lambda: bool(seed % 2),
        float: lambda: seed / 3,
    }[type_]()


def table_examples():
    """{"module.TABLE@version": (table, record)}. A record that got more fields later has a second example
    with them, "…@version+number of these fields". The first one is also what older versions write. A record
    whose fields are stored with their names can get more at any time, so their number is part of its name."""
    found = {}
    for name, table in TABLES.items():
        version, record = f"{name}@{table.codec.version}", record_example(table.codec._type)
        if isinstance(table.codec, GrownCodec):
            fields = msgspec.structs.fields(type(record))
            for added in fields[: -1 - table.codec.times : -1]:
                found[f"{version}+{_field_count(getattr(record, added.name))}"] = table, record
                record = msgspec.structs.replace(record, **{added.name: added.default})
        elif isinstance(record, msgspec.Struct) and not record.__struct_config__.array_like:
            version += f"+{map_field_count(record)}"
        found[version] = table, record
    return found


def map_field_count(value):
    """The number of fields that are stored with their names, in a message and all records in it. Such fields
    are added without a new version."""
    if isinstance(value, tuple | list):
        return max(map(map_field_count, value), default=0)
    if not isinstance(value, msgspec.Struct):
        return 0
    own = 0 if value.__struct_config__.array_like else len(value.__struct_fields__)
    return own + sum(map(map_field_count, msgspec.structs.astuple(value)))


def _field_count(value):
    """The number of fields in a record and all records in it; 1 for any other value."""
    if isinstance(value, tuple):
        return _field_count(value[0])
    if isinstance(value, msgspec.Struct):
        return 1 + sum(map(_field_count, msgspec.structs.astuple(value)))
    return 1
