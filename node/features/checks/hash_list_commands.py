"""Lists of hashes of forbidden pictures, which every node has.

The hashes of a list are rows of SITE_PARTITION, CHUNK_BYTES in each, so they are replicated, backed up and
checked like all rows. Each node makes an index of them for itself (`picture_lists.py`). Importing
takes several commands; a list is used once it is complete.

    MakeHashList ──▶ AddHashes … ──▶ FinishHashList
"""

from collections.abc import Callable, Iterator
from itertools import islice
from typing import Any, Final

import msgspec

from cluster.partition.apply import Apply
from cluster.partition.commands import Refused
from node.social.findings import CATEGORIES
from node.social.keys import SITE_PARTITION
from node.social.media import check_text
from node.social.state_machine import encode
from storage.keys import U16, U32, U64, Descending, Key
from storage.records import Codec
from storage.rows import Reader, Table

NAME_MAX: Final = 100  # characters
LISTS_MAX: Final = 20
HASHES_MAX: Final = 2_000_000  # of a list: 64 MB of rows, and an index of 270 MB on each node
CHUNK_BYTES: Final = 32 << 10  # of the hashes in a row
CHUNKS_PER_COMMAND: Final = 24  # a command has less than a megabyte
CHUNKS_PER_PIECE: Final = 500  # rows that one piece of work deletes
ABANDONED_MS: Final = 3600 * 1000  # an import that is not finished by then was interrupted


class HashListKey(Key, kind=0x68):
    """The lists, the newest first."""

    partition: U16
    list: Descending


class HashChunkKey(Key, kind=0x69):
    partition: U16
    list: U64
    number: U32


class HashListInfo(msgspec.Struct, array_like=True, frozen=True):
    name: str
    category: str  # of its findings: a key of `cases.CATEGORIES`
    by: int  # the admin; 0: the operator
    made_ms: int
    counts: tuple[tuple[str, int], ...]  # hashes of each kind
    complete: bool


class HashChunk(msgspec.Struct, array_like=True, frozen=True):
    kind: str  # a key of `node.images.hash_index.KINDS`
    digests: bytes  # joined; those of all rows of a kind are sorted


HASH_LISTS: Final = Table(HashListKey, Codec(HashListInfo))
HASH_CHUNKS: Final = Table(HashChunkKey, Codec(HashChunk))


class MakeHashList(msgspec.Struct, array_like=True, frozen=True, tag=350):
    """Sent to SITE_PARTITION, as all commands of this module. Returns `MadeList`. Refused `invalid_field`,
    `conflict`."""

    by: int
    name: str
    category: str
    counts: tuple[tuple[str, int], ...]


class MadeList(msgspec.Struct, array_like=True, frozen=True):
    list: int


class AddHashes(msgspec.Struct, array_like=True, frozen=True, tag=351):
    """Refused `not_found`, `conflict` for a complete list."""

    list: int
    number: int  # of the first chunk
    chunks: tuple[HashChunk, ...]


class FinishHashList(msgspec.Struct, array_like=True, frozen=True, tag=352):
    """Refused `not_found`."""

    list: int


class RemoveHashList(msgspec.Struct, array_like=True, frozen=True, tag=353):
    """Refused `not_found`."""

    list: int


class ForgetHashes(msgspec.Struct, array_like=True, frozen=True, tag=350):
    """Work: delete the hashes of a removed list."""

    list: int


def make_list(apply: Apply, command: MakeHashList) -> MadeList:
    check_text("name", command.name, NAME_MAX)
    if not command.name.strip():
        raise Refused("invalid_field", "name: empty")
    if command.category not in CATEGORIES:
        raise Refused("invalid_field", f"category: want one of {', '.join(CATEGORIES)}")
    total = sum(count for _, count in command.counts)
    if not 0 < total <= HASHES_MAX:
        raise Refused("invalid_field", f"hashes: {total}, want 1 to {HASHES_MAX}")
    known = list(HASH_LISTS.scan(apply, apply.partition))
    abandoned = [
        key.list for key, info in known if not info.complete and info.made_ms < apply.now - ABANDONED_MS
    ]
    for abandoned_id in abandoned:
        _remove(apply, abandoned_id)
    if len(known) - len(abandoned) >= LISTS_MAX:
        raise Refused("conflict", f"there are {LISTS_MAX} lists, the most that are used; remove one first")
    list_id = apply.mint()
    info = HashListInfo(command.name, command.category, command.by, apply.now, command.counts, False)
    HASH_LISTS.put(apply, HashListKey(apply.partition, list_id), info)
    return MadeList(list_id)


def _require(apply: Apply, list_id: int) -> HashListInfo:
    info = HASH_LISTS.get(apply, HashListKey(apply.partition, list_id))
    if info is None:
        raise Refused("not_found", f"there is no list {list_id}")
    return info


def add_hashes(apply: Apply, command: AddHashes) -> None:
    if _require(apply, command.list).complete:
        raise Refused("conflict", f"list {command.list} is complete")
    if len(command.chunks) > CHUNKS_PER_COMMAND:
        raise Refused("invalid_field", f"chunks: {len(command.chunks)}, at most {CHUNKS_PER_COMMAND}")
    for number, chunk in enumerate(command.chunks, command.number):
        HASH_CHUNKS.put(apply, HashChunkKey(apply.partition, command.list, number), chunk)


def finish_list(apply: Apply, command: FinishHashList) -> None:
    complete = msgspec.structs.replace(_require(apply, command.list), complete=True)
    HASH_LISTS.put(apply, HashListKey(apply.partition, command.list), complete)


def remove_list(apply: Apply, command: RemoveHashList) -> None:
    _require(apply, command.list)
    _remove(apply, command.list)


def _remove(apply: Apply, list_id: int) -> None:
    HASH_LISTS.delete(apply, HashListKey(apply.partition, list_id))
    apply.add_work(encode(ForgetHashes(list_id)))


def forget_hashes(apply: Apply, work: ForgetHashes) -> ForgetHashes | None:
    keys = [key for key, _ in islice(HASH_CHUNKS.scan(apply, apply.partition, work.list), CHUNKS_PER_PIECE)]
    for key in keys:
        HASH_CHUNKS.delete(apply, key)
    return work if len(keys) == CHUNKS_PER_PIECE else None


# --- reads ---------------------------------------------------------------------------------------------
def find(rows: Reader, list_id: int) -> HashListInfo | None:
    return HASH_LISTS.get(rows, HashListKey(SITE_PARTITION, list_id))


def all_lists(rows: Reader) -> list[tuple[int, HashListInfo]]:
    """Return pairs (id, list), the newest first, also those whose import is under way."""
    return [(key.list, info) for key, info in HASH_LISTS.scan(rows, SITE_PARTITION)]


def chunks(rows: Reader, list_id: int, first: int, limit: int) -> Iterator[HashChunk]:
    """Yield up to `limit` chunks of a list, from the number `first` on."""
    beyond = HashChunkKey(SITE_PARTITION, list_id, first - 1) if first else None
    for _, chunk in islice(HASH_CHUNKS.scan(rows, SITE_PARTITION, list_id, beyond=beyond), limit):
        yield chunk


_Functions = dict[type, Callable[..., Any]]
COMMANDS: Final[_Functions] = {
    MakeHashList: make_list,
    AddHashes: add_hashes,
    FinishHashList: finish_list,
    RemoveHashList: remove_list,
}
WORK: Final[_Functions] = {ForgetHashes: forget_hashes}
