"""Reads and writes Kafka's messages from their declarations; pure.

A message is a struct whose fields have types of this module, and the versions in which they exist:

    class FindCoordinatorRequest(Message, frozen=True):
        key: String
        key_type: Annotated[Int8, since(1)] = 0

From that, `codec` makes one function that reads a version and one that writes it. *Flexible* versions write
lengths as varints and end each struct with a list of tagged fields. Those are optional: they are skipped
here, and never sent.
"""

from collections.abc import Callable
from functools import cache
from operator import attrgetter
from struct import Struct, error
from types import NoneType, UnionType
from typing import Annotated, Any, Final, NamedTuple, get_args, get_origin, get_type_hints

import msgspec

# Topics, partitions, members, tagged fields and so on in one message. Each takes a few hundred bytes of
# memory or some microseconds, and perhaps only one byte on the wire.
ELEMENTS_MAX: Final = 10_000
_VARINT_BITS_MAX: Final = 35  # of 32-bit numbers, seven in each byte


class Malformed(Exception):
    """The bytes are not a message of this version. The client is at fault."""


class Message(msgspec.Struct, frozen=True):
    """A message, or a part of one. A field that a version lacks has its default, or is empty."""


# --- types of fields -----------------------------------------------------------------------------------
class _Number(NamedTuple):
    format: str


class _Fixed(NamedTuple):
    size: int


class _Bytes(NamedTuple):
    is_text: bool
    is_long: bool  # the length has 32 bits in inflexible versions, not 16


class Versions(NamedTuple):
    """The versions in which a field exists."""

    first: int
    last: int = 1 << 15


class NullFrom(NamedTuple):
    """The first version in which a field may be null."""

    version: int


def since(version: int) -> Versions:
    return Versions(version)


Int8 = Annotated[int, _Number(">b")]
Int16 = Annotated[int, _Number(">h")]
Int32 = Annotated[int, _Number(">i")]
Int64 = Annotated[int, _Number(">q")]
Bool = Annotated[bool, _Number(">?")]
Uuid = Annotated[bytes, _Fixed(16)]
String = Annotated[str, _Bytes(is_text=True, is_long=False)]
NullableString = Annotated[str | None, _Bytes(is_text=True, is_long=False)]
# Read as a view of the message, so that nothing is copied. Whoever keeps it makes bytes of it.
Bytes = Annotated[bytes | memoryview, _Bytes(is_text=False, is_long=True)]
NullableBytes = Annotated[bytes | memoryview | None, _Bytes(is_text=False, is_long=True)]


# --- reading and writing -------------------------------------------------------------------------------
class Source:
    """The bytes of a message, and how far they are read."""

    __slots__ = ("at", "data", "elements")

    def __init__(self, data: bytes | memoryview, at: int = 0) -> None:
        self.data = memoryview(data)
        self.at = at
        self.elements = ELEMENTS_MAX  # that may still follow

    def varint(self) -> int:
        """Return an unsigned number with seven bits in each byte, the lowest first."""
        value = shift = 0
        while True:
            byte = self.data[self.at]
            self.at += 1
            value |= (byte & 0x7F) << shift
            if byte < 0x80:
                return value
            shift += 7
            if shift >= _VARINT_BITS_MAX:
                raise Malformed("a varint has more than 32 bits")

    def take(self, length: int) -> memoryview:
        begin = self.at
        self.at += length
        if length < 0 or self.at > len(self.data):
            raise Malformed(f"{length} bytes at {begin} of {len(self.data)}")
        return self.data[begin : self.at]

    def expect(self, elements: int) -> None:
        """Count elements that follow. Raises Malformed."""
        self.elements -= elements
        if self.elements < 0:
            raise Malformed(f"more than {ELEMENTS_MAX} elements")

    def skip_tags(self) -> None:
        count = self.varint()
        self.expect(count)
        for _ in range(count):
            self.varint()
            self.take(self.varint())


Parts = list[bytes | memoryview]  # of a message that is being written
Read = Callable[[Source], Any]
Write = Callable[[Any, Parts], None]


class Codec(NamedTuple):
    read: Read
    write: Write


def read_message[M: Message](kind: type[M], version: int, flexible: bool, source: Source) -> M:
    """Read a message. Some clients send more bytes than it has, which are ignored. Raises Malformed."""
    try:
        message: M = codec(kind, version, flexible).read(source)
        return message
    except (error, IndexError, UnicodeDecodeError) as wrong:
        raise Malformed(f"{kind.__name__} of version {version}: {wrong}") from None


def varint(value: int) -> bytes:
    out = bytearray()
    while value > 0x7F:
        out.append(value & 0x7F | 0x80)
        value >>= 7
    out.append(value)
    return bytes(out)


NO_TAGS: Final = varint(0)


@cache
def codec(kind: type[Message], version: int, flexible: bool) -> Codec:
    """Return the functions for one version of a message."""
    hints = get_type_hints(kind, include_extras=True)
    fields = msgspec.structs.fields(kind)
    reads: list[Read] = []
    writes: list[tuple[Callable[[Any], Any], Write]] = []
    for field in fields:
        hint = hints[field.name]
        exists = next((note for note in _notes(hint) if isinstance(note, Versions)), Versions(0))
        if exists.first <= version <= exists.last:
            field_codec = _field(hint, version, flexible)
            reads.append(field_codec.read)
            writes.append((attrgetter(field.name), field_codec.write))
        else:
            reads.append(_constant(_empty(hint) if field.default is msgspec.NODEFAULT else field.default))

    def read(source: Source) -> Any:
        values = [read_field(source) for read_field in reads]
        if flexible:
            source.skip_tags()
        return kind(*values)

    def write(value: Any, out: Parts) -> None:
        for get, write_field in writes:
            write_field(get(value), out)
        if flexible:
            out.append(NO_TAGS)

    return Codec(read, write)


def _constant(value: Any) -> Read:
    return lambda _: value


def _empty(hint: Any) -> Any:
    kind = get_args(hint)[0]
    if get_origin(kind) is UnionType:
        return None
    return () if get_origin(kind) is tuple else kind()


def _notes(hint: Any) -> tuple[Any, ...]:
    return get_args(hint)[1:] if get_origin(hint) is Annotated else ()


def _field(hint: Any, version: int, flexible: bool) -> Codec:
    notes = _notes(hint)
    kind = get_args(hint)[0] if notes else hint
    options = get_args(kind) if get_origin(kind) is UnionType else (kind,)
    null_from = next((note.version for note in notes if isinstance(note, NullFrom)), 0)
    is_nullable = NoneType in options and version >= null_from
    for note in notes:
        if isinstance(note, _Number):
            return _number(note)
        if isinstance(note, _Fixed):
            return _fixed(note.size)
        if isinstance(note, _Bytes):
            return _bytes(note, is_nullable, flexible)
    kind = next(option for option in options if option is not NoneType)
    if get_origin(kind) is tuple:
        return _list(_field(get_args(kind)[0], version, flexible), is_nullable, flexible)
    return codec(kind, version, flexible)


def _number(note: _Number) -> Codec:
    layout = Struct(note.format)
    unpack, pack, size = layout.unpack_from, layout.pack, layout.size

    def read(source: Source) -> Any:
        at = source.at
        source.at += size
        return unpack(source.data, at)[0]

    return Codec(read, lambda value, out: out.append(pack(value)))


def _fixed(size: int) -> Codec:
    return Codec(lambda source: bytes(source.take(size)), lambda value, out: out.append(value))


def _length(is_long: bool, is_nullable: bool, flexible: bool) -> tuple[Read, Callable[[int], bytes]]:
    """Functions for the length before a text or list; -1 stands for null."""
    fixed = _number(_Number(">i" if is_long else ">h")).read
    pack = Struct(">i" if is_long else ">h").pack

    def read(source: Source) -> int:
        length: int = source.varint() - 1 if flexible else fixed(source)
        if length < -1 or (length == -1 and not is_nullable):
            raise Malformed(f"a length of {length}")
        return length

    return read, (lambda length: varint(length + 1)) if flexible else pack


def _bytes(note: _Bytes, is_nullable: bool, flexible: bool) -> Codec:
    read_length, pack_length = _length(note.is_long, is_nullable, flexible)

    def read(source: Source) -> Any:
        length = read_length(source)
        if length < 0:
            return None
        data = source.take(length)
        return str(data, "utf-8") if note.is_text else data

    def write(value: Any, out: Parts) -> None:
        if value is None:
            out.append(pack_length(_null(is_nullable)))
            return
        data = value.encode() if note.is_text else value
        out.append(pack_length(len(data)))
        out.append(data)

    return Codec(read, write)


def _list(item_codec: Codec, is_nullable: bool, flexible: bool) -> Codec:
    read_length, pack_length = _length(True, is_nullable, flexible)
    read_one, write_one = item_codec

    def read(source: Source) -> Any:
        length = read_length(source)
        if length < 0:
            return None
        source.expect(length)
        return tuple([read_one(source) for _ in range(length)])

    def write(value: Any, out: Parts) -> None:
        if value is None:
            out.append(pack_length(_null(is_nullable)))
            return
        out.append(pack_length(len(value)))
        for element in value:
            write_one(element, out)

    return Codec(read, write)


def _null(is_nullable: bool) -> int:
    """Return the length that stands for null. Where none is allowed, it would crash some clients."""
    assert is_nullable, "this field must not be null"
    return -1
