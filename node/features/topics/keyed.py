"""Selects the log to which a record belongs by its key; pure.

Kafka's clients for Java and Python use the same function, so records with one key stay in order whichever way
they are written.
"""

from functools import lru_cache
from typing import Final

_MASK: Final = 0xFFFFFFFF
_M: Final = 0x5BD1E995
_SEED: Final = 0x9747B28C


@lru_cache(maxsize=1 << 16)
def log_of(key: bytes, logs: int) -> int:
    """Return the number of the log, from 0."""
    return (murmur2(key) & 0x7FFFFFFF) % logs


def murmur2(data: bytes) -> int:
    """MurmurHash2 with 32 bits, in the variant of Kafka's clients."""
    length = len(data)
    value = (_SEED ^ length) & _MASK
    whole = length & ~3
    for at in range(0, whole, 4):
        part = int.from_bytes(data[at : at + 4], "little") * _M & _MASK
        part ^= part >> 24
        value = (value * _M & _MASK) ^ (part * _M & _MASK)
    if whole < length:
        value ^= int.from_bytes(data[whole:], "little")
        value = value * _M & _MASK
    value ^= value >> 13
    value = value * _M & _MASK
    return value ^ value >> 15
