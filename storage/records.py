"""Records: the values of rows, with a version and a checksum, and upgrades of old versions.

A record's bytes are `crc32 u32 | version u8 | msgpack array`, or fields of fixed size instead of the array.
LMDB has no checksums, so each record has one. It also covers the key, because a damaged page may show a value
under the wrong key. Each type declares its version, and how to convert records of the previous one. Examples
of all versions are in tests/fixtures.

    PROFILES = Table(ProfileKey, Codec(Profile, version=2, upgrades={1: from_version_1}))
"""

import struct
from collections.abc import Callable, Mapping
from typing import Any, TypeVar, cast

import msgspec
from isal.isal_zlib import crc32

T = TypeVar("T")
_HEADER_BYTES = 5
_LONG_MAP_HEAD = b"\xde\x00"  # begins a msgpack map whose size takes two bytes
_encode = msgspec.msgpack.Encoder().encode
_decode_untyped = msgspec.msgpack.Decoder().decode


class RecordDamaged(Exception):
    """The bytes differ from those that were written, because the disk has damaged them. They are never
    served."""


class RecordTooNew(Exception):
    """The record was written by a newer version of the program."""


def is_intact(key: bytes, data: bytes) -> bool:
    """Return whether a row of any type matches its checksum."""
    return crc32(data[4:], crc32(key)).to_bytes(4, "big") == data[:4] and len(data) >= _HEADER_BYTES


def check_intact(key: bytes, data: bytes) -> None:
    """Raise RecordDamaged if a row of any type does not match its checksum. Use this for rows that are copied
    without decoding them."""
    if not is_intact(key, data):
        raise RecordDamaged(f"the record at key {key.hex()}: the checksum does not match")


def encode_stored(value: object) -> bytes:
    """Return msgpack whose bytes do not depend on how many fields a record omits. Use this for all that
    replicas store, because versions whose records differ in that must write the same bytes.

    msgspec gives a struct of more than 15 fields a long head, even if it omits most of them. Encoding it
    again as a plain map shortens the head. That changes nothing if the two bytes occur by chance."""
    body = _encode(value)
    return _encode(_decode_untyped(body)) if _LONG_MAP_HEAD in body else body


class Codec[T]:
    """Encodes and decodes the records of one type, with its version and upgrades."""

    def __init__(
        self,
        type_: type[T],
        version: int = 1,
        upgrades: Mapping[int, Callable[[Any], Any]] | None = None,
        *,
        keeps_long_head: bool = False,
    ) -> None:
        """`keeps_long_head`: the type was released with the head that `encode_stored` shortens."""
        self.version = version
        self._type = type_
        self._upgrades = dict(upgrades or {})
        self._encode: Callable[[Any], bytes] = _encode
        self._shortens_heads = not keeps_long_head
        self._decode = msgspec.msgpack.Decoder(type_).decode
        self._version_byte = bytes((version,))

    def encode(self, key: bytes, value: T) -> bytes:
        body = self._encode(value)
        if self._shortens_heads and _LONG_MAP_HEAD in body:  # as `encode_stored` does, without a call
            body = _encode(_decode_untyped(body))
        body = self._version_byte + body
        return crc32(body, crc32(key)).to_bytes(4, "big") + body

    def decode(self, key: bytes, data: bytes) -> T:
        """Raises RecordDamaged for a wrong checksum or content, RecordTooNew for a newer version."""
        # This is `is_intact`, without the cost of a call for every row.
        if crc32(data[4:], crc32(key)).to_bytes(4, "big") != data[:4] or len(data) < _HEADER_BYTES:
            raise RecordDamaged(f"{self._name(key)}: the checksum does not match")
        if data[4] != self.version:
            return self._upgrade(key, data)
        try:
            return self._decode(data[_HEADER_BYTES:])
        except msgspec.DecodeError as error:
            raise RecordDamaged(f"{self._name(key)}: {error}") from error

    def _upgrade(self, key: bytes, data: bytes) -> T:
        version = data[4]
        if version > self.version:
            raise RecordTooNew(f"{self._name(key)}: version {version} > {self.version}")
        try:
            value: Any = msgspec.msgpack.decode(data[_HEADER_BYTES:])
            while version < self.version:
                if version not in self._upgrades:
                    raise RecordDamaged(f"{self._name(key)}: no upgrade from version {version}")
                value = self._upgrades[version](value)
                version += 1
            return msgspec.convert(value, self._type)
        except msgspec.DecodeError as error:  # includes ValidationError
            raise RecordDamaged(f"{self._name(key)}: {error}") from error

    def _name(self, key: bytes) -> str:
        return f"{self._type.__name__} at key {key.hex()}"


class GrownCodec(Codec[T]):
    """A codec for records whose last field was added later. While it has its default value, it is not
    written. So versions of the program without the field write the same bytes, and can read them."""

    def __init__(self, type_: type[T], *, times: int = 1) -> None:
        """`times`: how many of the last fields were added later."""
        super().__init__(type_)
        fields = msgspec.structs.fields(cast(type[msgspec.Struct], type_))
        self.times = times
        for count in range(len(fields), len(fields) - times, -1):
            self._leave_out(fields[count - 1].name, fields[count - 1].default, count)

    def _leave_out(self, name: str, default: object, count: int) -> None:
        """Drop a field that has its default value, if it is the last of `count` that are written."""
        encode, end = self._encode, len(msgspec.msgpack.encode(default))
        head, shorter = _array_head(count), _array_head(count - 1)
        start = len(head)

        def encode_short(value: Any) -> bytes:
            body: bytes = encode(value)
            return (
                body
                if getattr(value, name) != default or body[:start] != head
                else shorter + body[start:-end]
            )

        self._encode = encode_short


def _array_head(count: int) -> bytes:
    """Return the first bytes of a msgpack array."""
    return bytes((0x90 | count,)) if count < 16 else b"\xdc" + count.to_bytes(2, "big")


class FixedCodec(Codec[T]):
    """A codec for records whose fields have a fixed size, so that many encoded records can be compared at
    once.

    `layout` is a struct format without byte order. The fields are big-endian, so encoded integers sort like
    their values.
    """

    def __init__(
        self,
        type_: type[T],
        layout: str,
        version: int = 1,
        upgrades: Mapping[int, Callable[[Any], Any]] | None = None,
    ) -> None:
        super().__init__(type_, version, upgrades)
        fields = struct.Struct(">" + layout)

        def decode(body: Any) -> T:
            if len(body) != fields.size:
                raise msgspec.DecodeError(f"{len(body)} bytes instead of {fields.size}")
            return type_(*fields.unpack(body))

        self._shortens_heads = False  # its bytes are not msgpack
        self._encode = lambda value: fields.pack(*msgspec.structs.astuple(value))
        self._decode = decode
