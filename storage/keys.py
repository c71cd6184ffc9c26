"""Keys of rows. Each type of key declares its fields once. Encoded keys sort like their fields.

A key's bytes are `partition u16 | kind u8 | fields`, all big-endian, so a partition is one contiguous range
of a shard. Key types with the same family store the rows of one owner next to each other, on the same pages.
In these keys, the owner precedes the kind: `partition | family | owner | kind | other fields`.

    class TimelineKey(Key, kind=0x20, family=USER_ROWS):
        author: Id                  # the owner; an id contains its partition
        published: Descending

The partition of a key is its first field if that is named `partition`; otherwise the first field must be an
`Id`, and the partition is that of the id.
"""

import struct
from collections.abc import Callable
from functools import cached_property
from operator import itemgetter
from typing import Annotated, Any, NamedTuple, Self, cast, dataclass_transform, get_type_hints

from storage.ids import ID_MAX, partition_of

U16 = Annotated[int, "H"]
U32 = Annotated[int, "I"]
U64 = Annotated[int, "Q"]
Id = Annotated[int, "Q", "id"]
Descending = Annotated[int, "Q", "descending"]  # u64, larger values first
Bytes16 = Annotated[bytes, "16s"]
Hash = Annotated[bytes, "32s"]
Text = Annotated[str, "text"]  # UTF-8; only as the last field, because it ends with the key
Tail = Annotated[bytes, "tail"]  # raw bytes; only as the last field

KEY_BYTES_MAX = 511  # a limit of LMDB


class KeyDamaged(ValueError):
    """The bytes are not a key of the expected type: damage or a bug, never a client's fault."""


class _Field(NamedTuple):
    code: str  # struct code; empty for a text or tail
    kind: str  # "", "id", "descending", "text", "tail"


def partition_range(partition: int) -> tuple[bytes, bytes]:
    """Return the half-open range of all keys of a partition."""
    return partition.to_bytes(2, "big"), after(partition.to_bytes(2, "big"))


def after(prefix: bytes) -> bytes:
    """Return the smallest key greater than all keys with this prefix. So prefix and result form a range."""
    stripped = prefix.rstrip(b"\xff")
    if not stripped:
        return b"\xff" * (KEY_BYTES_MAX + 1)  # greater than every key
    return stripped[:-1] + bytes((stripped[-1] + 1,))


@dataclass_transform(frozen_default=True)
class Key(tuple[Any, ...]):
    """Base class of all keys: an immutable tuple of fields that can be encoded.

    A wrong declaration raises TypeError at import, for example if a text is not the last field.
    """

    __slots__ = ()
    KIND: int
    _codec: _Codec

    def __init_subclass__(cls, *, kind: int, family: int | None = None) -> None:
        hints = get_type_hints(cls, include_extras=True)
        names = tuple(name for name in cls.__annotations__ if name not in ("KIND", "_codec"))
        fields = [_field(cls.__name__, name, hints[name]) for name in names]
        for name, field in zip(names[:-1], fields[:-1], strict=True):
            if not field.code:
                raise TypeError(f"{cls.__name__}.{name}: a text or tail must be the last field")
        if names[0] != "partition" and fields[0].kind != "id":
            raise TypeError(f"{cls.__name__}: the first field must be `partition` or an Id")
        cls.KIND = kind
        cls._codec = _Codec(cls, kind, family, names, fields)
        for i, name in enumerate(names):
            setattr(cls, name, property(itemgetter(i)))
        # A constructor and an encoder are generated for each type, because a feed page makes a hundred keys.
        setattr(cls, "__new__", _constructor(names))  # noqa: B010
        setattr(cls, "encode", cls._codec.make_encode())  # noqa: B010

    def encode(self) -> bytes:
        raise TypeError("only subclasses of Key can be encoded")

    def __repr__(self) -> str:
        return f"{type(self).__name__}{tuple.__repr__(self)}"

    @classmethod
    def decode(cls, data: bytes) -> Self:
        """Raises KeyDamaged if the bytes are not a key of this type."""
        key: Self = cls._codec.decode(data)
        return key

    @classmethod
    def prefix(cls, *leading: int | bytes) -> bytes:
        """Return the common prefix of all keys of this type with these first fields."""
        return cls._codec.prefix(leading)


def _constructor(names: tuple[str, ...]) -> Any:
    scope: dict[str, Any] = {"make": tuple.__new__}
    arguments = ", ".join(names)
    exec(f"def __new__(cls, {arguments}):\n    return make(cls, ({arguments},))", scope)
    return scope["__new__"]


def _field(owner: str, name: str, hint: Any) -> _Field:
    metadata = getattr(hint, "__metadata__", None)
    if not metadata:
        raise TypeError(f"{owner}.{name}: use the types of storage.keys (Id, U64, Descending, …)")
    if metadata[0] in ("text", "tail"):
        return _Field("", metadata[0])
    return _Field(metadata[0], metadata[1] if len(metadata) > 1 else "")


class _Codec:
    """The compiled form of a declaration: a struct for the fixed fields, and at most one tail."""

    def __init__(
        self, cls: type, kind: int, family: int | None, names: tuple[str, ...], fields: list[_Field]
    ) -> None:
        self._cls = cls
        self._explicit = names[0] == "partition"
        self._fields = fields[1:] if self._explicit else fields
        self._constants: tuple[int, ...] = (kind,) if family is None else (family, kind)
        self._family = family is not None
        self._tail = self._fields[-1].kind if self._fields and not self._fields[-1].code else ""
        self._fixed = self._fields[:-1] if self._tail else self._fields
        self._struct = struct.Struct(self._format(len(self._fixed)))

    def _format(self, count: int) -> str:
        codes = [field.code for field in self._fixed[:count]]
        if not self._family:
            return ">HB" + "".join(codes)
        return ">HB" + (codes[0] + "B" + "".join(codes[1:]) if codes else "")

    def make_encode(self) -> Callable[[Any], bytes]:
        """Generate the encoder of a key type, because a feed page makes a hundred keys."""
        offset = 1 if self._explicit else 0
        partition = "k[0]" if self._explicit else f"(k[0] >> 10) & {0x1FFF}"
        values = [
            f"{ID_MAX} - k[{i + offset}]" if field.kind == "descending" else f"k[{i + offset}]"
            for i, field in enumerate(self._fixed)
        ]
        constants = [str(c) for c in self._constants]
        if self._family:
            arguments = [partition, constants[0], values[0], constants[1], *values[1:]]
        else:
            arguments = [partition, constants[0], *values]
        body = f"pack({', '.join(arguments)})"
        if self._tail:
            last = f"k[{len(self._fixed) + offset}]"
            body += f" + {last}.encode()" if self._tail == "text" else f" + {last}"
        scope: dict[str, Any] = {"pack": self._struct.pack}
        exec(f"def encode(k):\n    return {body}", scope)
        encode: Callable[[Any], bytes] = scope["encode"]
        return encode

    def prefix(self, leading: tuple[Any, ...]) -> bytes:
        """Return the common prefix of all keys with these first fields; at least the partition or the id is
        needed."""
        partition = leading[0] if self._explicit else partition_of(leading[0])
        fields = leading[1:] if self._explicit else leading
        if len(fields) > len(self._fixed):
            raise TypeError(f"{self._cls.__name__}: a prefix has at most {len(self._fixed)} fixed fields")
        values = [
            ID_MAX - value if field.kind == "descending" else value
            for value, field in zip(fields, self._fixed, strict=False)
        ]
        head = [partition, self._constants[0]]
        if self._family and values:
            head += [values[0], self._constants[1], *values[1:]]
        elif not self._family:
            head += values
        return struct.pack(self._format(len(values)), *head)

    @cached_property
    def decode(self) -> Callable[[bytes], Any]:
        """The decoder. It is generated at its first use, because scans decode thousands of keys."""
        if self._tail:
            return self._decode_checked
        constants = (1, 3) if self._family else (1,)
        places = [at for at in range(2, 1 + len(constants) + len(self._fixed)) if at not in constants]
        values = ["r[0]"] * self._explicit + [
            f"{ID_MAX} - r[{at}]" if field.kind == "descending" else f"r[{at}]"
            for at, field in zip(places, self._fixed, strict=True)
        ]
        is_kind = " and ".join(
            f"r[{at}] == {kind}" for at, kind in zip(constants, self._constants, strict=True)
        )
        test = f"len(d) == {self._struct.size} and (r := unpack(d)) and {is_kind}"
        scope = {
            "unpack": self._struct.unpack,
            "make": tuple.__new__,
            "cls": self._cls,
            "check": self._decode_checked,
        }
        exec(f"def decode(d):\n    return make(cls, ({', '.join(values)},)) if {test} else check(d)", scope)
        return cast(Callable[[bytes], Any], scope["decode"])

    def _decode_checked(self, data: bytes) -> Any:
        size = self._struct.size
        if len(data) < size or (len(data) > size and not self._tail):
            raise KeyDamaged(f"{len(data)} bytes are not a {self._cls.__name__}, which has {size}")
        raw = self._struct.unpack_from(data)
        if self._family:
            constants, values = [raw[1], raw[3]], [raw[2], *raw[4:]]
        else:
            constants, values = [raw[1]], list(raw[2:])
        if tuple(constants) != self._constants:
            raise KeyDamaged(f"kind {constants} is not {self._constants} of {self._cls.__name__}")
        for i, field in enumerate(self._fixed):
            if field.kind == "descending":
                values[i] = ID_MAX - values[i]
        if self._tail:
            try:
                values.append(data[size:].decode() if self._tail == "text" else data[size:])
            except UnicodeDecodeError as error:
                raise KeyDamaged(f"the text of a {self._cls.__name__} is not UTF-8: {error}") from error
        return self._cls(raw[0], *values) if self._explicit else self._cls(*values)
