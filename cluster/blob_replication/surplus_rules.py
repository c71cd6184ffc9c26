"""Decides which blobs a node confirms to others, and which of its own copies it deletes; pure.

After a new layout was applied, the new owners fetch their blobs (`cluster.blob_replication.repair`). The
former ones ask them whether they have each blob. An owner reads it and compares its hash before it confirms.
A copy is deleted when all owners have confirmed.

Layouts reach the nodes at different times. So two nodes could confirm to each other, and then both delete
their copy. These rules prevent that:

- An owner confirms only if it uses the same version of the layout as the node that asks.
- A node deletes only while it still uses the version for which it has asked.
- A node does not confirm and delete the same blob at the same time.

To see that the last copy of a blob cannot be lost, consider the deletion whose questions began last. All
owners in its layout have confirmed since then. To delete its own copy, such an owner must use another layout,
so it must ask after it has confirmed. But no questions that led to a deletion began later. So all these
owners still have the blob.

The rules are coroutines, which await only `Effects`. `cluster.blob_replication.surplus` carries these out in
production, `cluster.simulation.blobs` in virtual time.
"""

from collections import Counter
from collections.abc import Sequence
from typing import Final, NamedTuple, Protocol

import msgspec

from cluster.blob_replication.copies import Owners
from cluster.peers.errors import PeerRefused
from cluster.peers.messages import ConfirmBlobs, Confirmed

FILES_AT_ONCE: Final = 100  # listed or asked for at the same time
BATCH_BYTES: Final = 64 << 20  # asked for at the same time: the owners read them all


class SurplusStatistics(msgspec.Struct, frozen=True):
    """Counted since the start of the process, except `left`."""

    rounds: int
    deleted: int
    bytes: int  # deleted
    left: int  # referenced blobs that not all owners had confirmed at the end of the last round
    version: int  # the layout of the last whole round; 0 before it


class Copy(NamedTuple):
    """The file of a blob on this node."""

    digest: bytes
    size: int  # bytes
    index: int  # type: ignore[assignment]  # in its name, see `storage.blobs`


class OwnersOf(Protocol):
    """The owners of all partitions, according to the layout that this node uses."""

    @property
    def version(self) -> int:
        """The version of the layout; 0 before the first one. It never falls while the process runs."""
        ...

    def of(self, partition: int) -> Owners: ...


class References(Protocol):
    """The methods of `cluster.blob_replication.fetching.ReferenceIndex` that are used here."""

    def home(self, digest: bytes) -> int: ...

    def reference(self, digest: bytes) -> object | None: ...


class Effects(Protocol):
    """Access to this node's files and to the other nodes, for the rules."""

    async def list_files(self, after: bytes, count: int) -> Sequence[Copy]:
        """Return the first `count` files with a hash above `after`, in order."""
        ...

    async def hold(self, blobs: Sequence[tuple[bytes, int]]) -> Sequence[bool]:
        """Return for each blob whether it exists, is intact, and now has at least the given index."""
        ...

    async def delete(self, files: Sequence[Copy]) -> Sequence[Copy]:
        """Delete the files, and return those that were deleted. A file whose index was raised since it was
        listed is needed again, so it stays, as do those that were written a moment ago."""
        ...

    async def rest(self, size: int) -> None:
        """Wait, because the owners have read this many bytes."""
        ...

    def is_reachable(self, node: bytes) -> bool: ...

    async def ask(self, owner: bytes, request: ConfirmBlobs) -> Sequence[bool]:
        """Return for each blob whether the owner confirms it; nothing if it does not respond."""
        ...


class SurplusRules:
    """The rules as the node `me` follows them."""

    def __init__(self, me: bytes, references: References, owners: OwnersOf, effects: Effects) -> None:
        self._me = me
        self._references = references
        self._owners = owners
        self._effects = effects
        self._confirming: Counter[bytes] = Counter()  # blobs whose files are being read to confirm them
        self._deleting: set[bytes] = set()
        self._rounds = self._deleted = self._bytes = self._left = self._version = 0

    def statistics(self) -> SurplusStatistics:
        return SurplusStatistics(self._rounds, self._deleted, self._bytes, self._left, self._version)

    # --- former owners ---------------------------------------------------------------------------------
    async def run_round(self) -> None:
        """Ask for all surplus blobs of this node, and delete those that are confirmed. Before the first
        layout, only edge nodes have any."""
        version, left = self._owners.version, 0
        if version or self._me not in self._owners.of(0).nodes:
            pending: dict[tuple[bytes, ...], list[Copy]] = {}  # by the owners, who are asked together
            after = b""
            while files := await self._effects.list_files(after, FILES_AT_ONCE):
                after = files[-1].digest
                for file in files:
                    owners = self._owners_of(file.digest)
                    if self._is_surplus(owners.nodes):
                        confirming = owners.confirming
                        pending.setdefault(confirming, []).append(file)
                        if _is_full(pending[confirming]):
                            left += await self._release(version, confirming, pending.pop(confirming))
            for confirming, rest in pending.items():
                left += await self._release(version, confirming, rest)
        self._rounds += 1
        self._left = left
        if self._uses(version):
            self._version = version

    async def _release(self, version: int, owners: Sequence[bytes], files: Sequence[Copy]) -> int:
        """Delete those of the files that all owners confirm. Returns how many referenced ones they do not."""
        confirmed = files if all(map(self._effects.is_reachable, owners)) else ()
        for owner in owners:
            if confirmed:
                confirmed = await self._confirmed_by(owner, version, confirmed)
        if not self._uses(version):
            return len(files)
        busy = self._deleting.union(digest for digest, readers in self._confirming.items() if readers)
        chosen = [file for file in confirmed if file.digest not in busy]
        self._deleting.update(file.digest for file in chosen)
        try:
            deleted = await self._effects.delete(chosen)
        finally:
            self._deleting.difference_update(file.digest for file in chosen)
        self._deleted += len(deleted)
        self._bytes += sum(file.size for file in deleted)
        await self._effects.rest(sum(file.size for file in confirmed))
        lacking = set(files).difference(confirmed)
        return sum(self._references.reference(file.digest) is not None for file in lacking)

    async def _confirmed_by(self, owner: bytes, version: int, files: Sequence[Copy]) -> Sequence[Copy]:
        request = ConfirmBlobs(version, tuple((file.digest, file.index) for file in files))
        held = await self._effects.ask(owner, request)
        return [file for file, is_held in zip(files, held, strict=False) if is_held]

    def _is_surplus(self, owners: Sequence[bytes]) -> bool:
        """Return whether other nodes should store a blob. A joining node does not know the owners yet."""
        return bool(owners) and self._me not in owners

    def _uses(self, version: int) -> bool:
        """Return whether this is still the layout of this node."""
        return version == self._owners.version

    def _owners_of(self, digest: bytes) -> Owners:
        return self._owners.of(self._references.home(digest))

    # --- owners ----------------------------------------------------------------------------------------
    async def confirm(self, request: ConfirmBlobs) -> Confirmed:
        """Return which of the blobs this node owns and has, intact and under the given index. Raises
        PeerRefused."""
        self._check_version(request.version)
        references = [
            (digest, index)
            for digest, index in request.blobs
            if digest not in self._deleting and self._me in self._owners_of(digest).nodes
        ]
        digests = [digest for digest, _ in references]
        self._confirming.update(digests)
        try:
            held = await self._effects.hold(references)
        finally:
            self._confirming.subtract(digests)
            self._confirming += Counter()  # forgets those that nobody confirms any more
        self._check_version(request.version)
        confirmed = {digest for digest, is_held in zip(digests, held, strict=True) if is_held}
        return Confirmed(tuple(digest in confirmed for digest, _ in request.blobs))

    def _check_version(self, version: int) -> None:
        if not self._uses(version):
            raise PeerRefused("conflict", f"this node uses layout {self._owners.version}, not {version}")


def _is_full(files: Sequence[Copy]) -> bool:
    return len(files) >= FILES_AT_ONCE or sum(file.size for file in files) >= BATCH_BYTES
