"""Encodes how far a client has read the change streams: the id of each event.

All nodes have the same streams with the same offsets. So the id consists of the next offset of every
partition, and any node can continue after it. For 256 partitions it has 500 to 1,000 characters. It is
encrypted, because offsets would reveal how much happens on the site. Pure."""

from base64 import urlsafe_b64decode, urlsafe_b64encode
from collections.abc import Iterable, Sequence
from typing import Final

from cryptography.exceptions import InvalidTag
from cryptography.hazmat.primitives.ciphers.aead import AESGCMSIV

NONCE: Final = bytes(12)  # constant, as in node/runtime/cursors.py: it reveals only that two ids are equal
OFFSET_BYTES_MAX: Final = 9  # 7 bits in each byte
FORM: Final = b"\x01"  # of the encoding; a node does not understand other ones


class Positions:
    """The next offset of each partition. Mutable."""

    __slots__ = ("_offsets", "_parts")

    def __init__(self, offsets: Iterable[int]) -> None:
        self._offsets = list(offsets)
        self._parts = [_encode(offset) for offset in self._offsets]  # so that one change is cheap to encode

    def __getitem__(self, partition: int) -> int:
        return self._offsets[partition]

    def __setitem__(self, partition: int, offset: int) -> None:
        self._offsets[partition] = offset
        self._parts[partition] = _encode(offset)

    @property
    def offsets(self) -> Sequence[int]:
        return self._offsets

    def copy(self) -> Positions:
        duplicate = Positions(())
        duplicate._offsets, duplicate._parts = [*self._offsets], [*self._parts]
        return duplicate

    def encode(self) -> bytes:
        return b"".join(self._parts)

    @classmethod
    def decode(cls, data: bytes, partitions: int) -> Positions:
        """Raises ValueError."""
        offsets: list[int] = []
        offset = shift = 0
        for byte in data:
            offset |= (byte & 0x7F) << shift
            shift += 7
            if byte < 0x80:
                offsets.append(offset)
                offset = shift = 0
            elif shift >= 7 * OFFSET_BYTES_MAX:
                raise ValueError("an offset is too large")
        if shift or len(offsets) != partitions:
            raise ValueError(f"{len(offsets)} offsets for {partitions} partitions")
        return cls(offsets)


class EventIds:
    """Encrypts positions with a secret of 32 bytes, which all nodes of a cluster have."""

    def __init__(self, secret: bytes, partitions: int) -> None:
        self._cipher = AESGCMSIV(secret)
        self._partitions = partitions

    def seal(self, positions: Positions) -> bytes:
        return urlsafe_b64encode(self._cipher.encrypt(NONCE, FORM + positions.encode(), None)).rstrip(b"=")

    def open(self, text: str) -> Positions | None:
        """Return None for anything but an id of this cluster."""
        try:
            sealed = urlsafe_b64decode(text.encode("ascii") + b"=" * (-len(text) % 4))
            plain = self._cipher.decrypt(NONCE, sealed, None)
            return Positions.decode(plain[1:], self._partitions) if plain[:1] == FORM else None
        except (ValueError, InvalidTag):
            return None


def _encode(offset: int) -> bytes:
    data = bytearray()
    while offset > 0x7F:
        data.append(offset & 0x7F | 0x80)
        offset >>= 7
    data.append(offset)
    return bytes(data)
