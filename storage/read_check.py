"""Proves that rows which LMDB does not find are absent.

LMDB has no checksums. Each row has its own, so damage to a row that is found is detected. But a damaged
branch page can lead a lookup to the wrong leaf, where an existing row appears to be missing. So if a key is
not found, the keys before and after it are looked up too, each from the root of the tree. In an intact tree,
all three lookups end at the same gap between two rows. These two rows must also match their checksums,
because a damaged key hides its row.

This detects every lookup that ends on a wrong page. It does not detect a page that was replaced by an older
version of itself. Only a check of the whole shard finds that (`storage.shard_check`).
"""

from collections.abc import Iterable, Iterator
from typing import Any

from storage.records import is_intact


class ShardDamaged(Exception):
    """The file differs from what this node has committed. Restore a backup."""


def find_gap(transaction: Any, key: bytes) -> tuple[bytes, bytes]:
    """Return the last key before `key` and the first one from `key` on; empty if there is none. Raises
    ShardDamaged."""
    with transaction.cursor() as first, transaction.cursor() as second:
        after, value = first.item() if first.set_range(key) else (b"", b"")
        has_row = first.prev() if after else first.last()
        before, value_before = first.item() if has_row else (b"", b"")
        is_sound = (
            (not before or (before < key and is_intact(before, value_before)))
            and (not after or (after >= key and is_intact(after, value)))
            and (not after or _before(second, after) == before)
            and (not before or _from(second, before + b"\0") == after)
        )
    if not is_sound:
        raise ShardDamaged(f"lookups around key {key.hex()} contradict each other")
    return before, after


def _before(cursor: Any, key: bytes) -> bytes | None:
    """Return the key before `key`, which must exist."""
    if not cursor.set_range(key) or cursor.key() != key:
        return None
    before: bytes = cursor.key() if cursor.prev() else b""
    return before


def _from(cursor: Any, key: bytes) -> bytes:
    next_key: bytes = cursor.key() if cursor.set_range(key) else b""
    return next_key


def check_absent(transaction: Any, keys: Iterable[bytes]) -> None:
    """Raise ShardDamaged unless it is certain that no row has any of these keys. Keys in the same gap share
    its proof."""
    after = b""
    for key in sorted(keys):
        if key >= after and (after := find_gap(transaction, key)[1]) == key:
            raise ShardDamaged(f"one lookup finds key {key.hex()}, another does not")


def scan_checked(
    transaction: Any, start: bytes, stop: bytes, *, reverse: bool = False
) -> Iterator[tuple[bytes, bytes]]:
    """Iterate over rows with start <= key < stop. Raises ShardDamaged if rows are missing, at the end of the
    scan at the latest."""
    before, first = find_gap(transaction, stop if reverse else start)
    previous = before if reverse else first
    if not previous or not start <= previous < stop:
        return
    with transaction.cursor() as cursor:
        cursor.set_key(previous)
        expected: bytes | None = previous
        for key, value in cursor.iterprev() if reverse else cursor.iternext():
            if not start <= key < stop:
                break
            in_order = key == expected if expected else (key < previous if reverse else key > previous)
            if not in_order:
                raise ShardDamaged(f"key {key.hex()} follows key {previous.hex()}")
            expected, previous = None, key
            yield key, value
    before, first = find_gap(transaction, start if reverse else stop)
    if (first if reverse else before) != previous:
        raise ShardDamaged(f"rows are missing next to key {previous.hex()}")
