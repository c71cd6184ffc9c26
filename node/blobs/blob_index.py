"""Answers questions about blobs from this node's rows, for the parts of the cluster that store and fetch
blobs but do not know the application's rows (`cluster.blob_replication.fetching.ReferenceIndex`). Also
fetches missing blobs on use.

Every answer comes with a log index that was read before the rows, up to which this replica had applied the
log. A blob with a row was held at that index. If a blob has no row, every file of it with an index up to that
one was collected: the `Reserve` of that index made a row, and only `Collect` removes one. So each node may
delete a file according to its own rows, no matter which node collected the blob and when; a file whose
`Reserve` has not reached this replica yet carries a higher index, and stays.

While a snapshot replaces a partition's rows, from before the first deletion until after the last write, the
partition reports that it has applied nothing, so nothing is concluded about its blobs.

The rows of absent partitions come from their holders. If none answers, nothing is concluded either.
"""

from collections.abc import Awaitable, Callable, Container, Iterable, Iterator
from contextlib import AbstractContextManager, contextmanager
from typing import NamedTuple

from cluster.blob_replication.copies import BlobReference
from cluster.blob_replication.fetching import BlobUnavailable, Fetching
from cluster.replication.engine import Engine
from cluster.replication.waiters import Postponed
from node.runtime.database import Database
from node.social import blob_references
from node.social.blob_references import HASH_BYTES
from node.social.keys import BlobKey
from storage.blobs import BlobDamaged, BlobMissing
from storage.shard import Snapshot


def blobs_of(keys: Iterable[bytes]) -> list[bytes]:
    """Return the hashes of the blobs whose own rows are among these row keys."""
    return [key[-HASH_BYTES:] for key in keys if key[2] == BlobKey.KIND]


class RowsUnavailable(BlobUnavailable, Postponed):
    """No holder of a blob's rows answers."""


@contextmanager
def blob_rows(read: Callable[[], Snapshot]) -> Iterator[Snapshot]:
    """Open a snapshot whose reads raise RowsUnavailable."""
    try:
        with read() as rows:
            yield rows
    except Postponed as error:
        raise RowsUnavailable(str(error)) from error


class Collected(NamedTuple):
    """Files of this blob whose index is lower than `below` can be deleted."""

    digest: bytes
    below: int


class BlobIndex:
    """The blob index of a node. Used in the trio thread. Its methods raise RowsUnavailable."""

    def __init__(self, engine: Engine, database: Database | None = None) -> None:
        """Without `database`, the node must hold all partitions."""
        self._database = database
        self._snapshot = database.read if database else engine.snapshot
        self._applied = database.version if database else engine.committed_index
        self.partitions = blob_references.BLOB_PARTITIONS

    def home(self, digest: bytes) -> int:
        return blob_references.blob_partition(digest)

    def read(self) -> AbstractContextManager[Snapshot]:
        return blob_rows(self._snapshot)

    def _is_absent(self, partition: int) -> bool:
        return self._database is not None and partition in self._database.holdings.absent

    def _index(self, partition: int) -> int:
        """Return an index that later reads have reached; 0 if they prove nothing."""
        if not self._applied(partition) and self._is_absent(partition):
            with self.read() as rows:  # the first answer of a holder brings the index
                rows.get(BlobKey(partition, bytes(HASH_BYTES)).encode())
        return self._applied(partition)

    def reference(self, digest: bytes) -> BlobReference | None:
        index = self._index(self.home(digest))
        with self.read() as rows:
            held = blob_references.served(rows, digest)
            if held is None or not blob_references.is_file(
                rows, digest, held
            ):  # only the parts of a list are files
                return None
        return BlobReference(digest, held.size, index) if index else None

    def is_offloaded(self, digest: bytes) -> bool:
        """Return whether the blob is in a bucket, and so needs no copies."""
        with self.read() as rows:
            return blob_references.is_offloaded(rows, digest)

    def referenced(
        self, partition: int, beyond: bytes, limit: int, buckets: Container[int] | None = None
    ) -> list[BlobReference]:
        """Return the blobs that need copies. With `buckets`, those in other buckets do too."""
        index = self._index(partition)
        if not index:
            return []
        with self.read() as rows:
            references = blob_references.referenced(rows, partition, beyond, limit, buckets)
        return [BlobReference(digest, size, index) for digest, size in references]

    def collected(self, digests: Iterable[bytes]) -> tuple[list[Collected], list[bytes]]:
        """Return the blobs without a row, and the blobs for which this cannot be determined now."""
        by_partition: dict[int, list[bytes]] = {}
        for digest in digests:
            by_partition.setdefault(self.home(digest), []).append(digest)
        gone: list[Collected] = []
        open_: list[bytes] = []
        for partition, some in by_partition.items():
            try:
                index = self._index(partition)
                with self.read() as rows:
                    known = rows.get_many([BlobKey(partition, digest).encode() for digest in some])
            except RowsUnavailable:
                open_ += some
                continue
            unknown = sorted(set(some).difference(blobs_of(known)))
            # A changed index may be that of a snapshot whose rows were being written during this read.
            if index and self._applied(partition) == index:
                gone += [Collected(digest, index + 1) for digest in unknown]
            else:
                open_ += unknown
        return gone, open_


class CopiedBlobIndex(BlobIndex):
    """An index that knows only the blobs that need copies."""

    def reference(self, digest: bytes) -> BlobReference | None:
        return None if self.is_offloaded(digest) else super().reference(digest)


async def had[T](fetching: Fetching, digest: bytes, use: Callable[[], Awaitable[T]]) -> T:
    """Return the result of `use` on the blob; if the blob is missing here or damaged, fetch it and try once
    more.

    Raises BlobMissing, BlobDamaged, cluster.blob_replication.fetching.BlobUnavailable, and what `use` raises.
    """
    try:
        return await use()
    except (BlobMissing, BlobDamaged):
        await fetching.fetch(digest)
    return await use()
