"""Divides a backup's list of blobs into portions, each of which is the work of one call of a thread."""

from collections.abc import Iterable, Iterator
from typing import Final, NamedTuple

LOCAL_BLOBS_MAX: Final = 1000  # of a portion on a local disk, where they share their syncs
REMOTE_BLOBS_MAX: Final = 16  # … and elsewhere, where each waits for the network
SMALL_BYTES_MAX: Final = 512 << 10  # of a blob that may be kept in memory; larger ones count as this much
PORTION_BYTES: Final = 8 << 20
TINY_BLOBS_MIN: Final = 256  # of a portion, which then have at most 32 KB on average


class ListedBlob(NamedTuple):
    digest: bytes
    size: int


Portion = list[ListedBlob]


def in_portions(entries: Iterable[tuple[bytes, int]], blobs_max: int) -> Iterator[Portion]:
    """`entries`: hash and size of each blob."""
    portion: Portion = []
    total_bytes = 0
    for digest, size in entries:
        portion.append(ListedBlob(digest, size))
        total_bytes += min(size, SMALL_BYTES_MAX)
        if len(portion) == blobs_max or total_bytes >= PORTION_BYTES:
            yield portion
            portion, total_bytes = [], 0
    if portion:
        yield portion


def is_tiny(portion: Portion) -> bool:
    """Return whether threads should take turns with such portions. If they make short system calls at the
    same time, passing the interpreter's lock costs more than their work."""
    return len(portion) >= TINY_BLOBS_MIN
