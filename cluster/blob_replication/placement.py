"""Copies new blobs to their owners (`cluster.blob_replication.copies`).

A blob that was stored here is offered to all of them at the same time. Each fetches it, syncs it and
responds. Rows may refer to the blob once enough owners have it. The others continue in the background; if
that fails, `cluster.blob_replication.repair` fetches the blob later. A single node has no other nodes to wait
for.

On a slow network that takes long, also for a small blob behind large ones. So the timeout of an offer only
runs while the node fetches nothing from this one.

Clients may upload to any node, even to one without space. Such a node accepts no copies, and deletes an
uploaded blob as soon as enough other owners have it.
"""

from collections.abc import Callable
from contextlib import suppress
from functools import partial
from typing import Final

import msgspec
import trio

from cluster.blob_replication.copies import BlobReference, Copies, Owners, name
from cluster.blob_replication.fetching import TRANSFER_TIMEOUT_S, Fetching, Links
from cluster.peers.errors import PeerRefused, PeerSilent, PeerUnreachable
from cluster.peers.messages import Done, OfferBlob
from storage.blobs import BlobMismatch, Blobs, BlobsFull, BlobTooLarge

# For a small blob; clients wait this long, and an unreachable node is detected earlier.
PLACE_TIMEOUT_S: Final = 5.0
SLOW_BYTES_PER_S: Final = 1 << 20  # the additional time for larger blobs
RETRY_DELAY_S: Final = 0.2  # before the offer to an unreachable node is repeated
OFFERS_MAX: Final = 16  # to one node at the same time: enough to combine syncs, without overloading its disk
OFFERS_QUEUED_MAX: Final = 1024  # to one node; further offers are left to repair
PULLS_MAX: Final = 32  # from all nodes at the same time
# Codes of responses after which further offers would fail too.
FINAL: Final = frozenset({"storage_full", "unknown"})


class NotEnoughCopies(Exception):
    """Too few nodes have the blob durably, so rows must not refer to it. The client may retry."""


class PlacementStatistics(msgspec.Struct, frozen=True):
    offered: int  # copies accepted by other nodes
    left: int  # offers left to repair because the queue was full
    pulled: int  # blobs offered by other nodes
    under_way: int  # offers, including waiting ones


class _Attempt:
    """A blob and its copies. `changed` is set, and replaced by a new event, at each response."""

    def __init__(self, copies: Copies, offer: OfferBlob) -> None:
        self.copies = copies
        self.offer = offer
        self.began = trio.current_time()
        self.timeout_s = PLACE_TIMEOUT_S + offer.size / SLOW_BYTES_PER_S
        self.deadline = self.began + TRANSFER_TIMEOUT_S
        self.under_way = 0  # offers
        self.changed = trio.Event()

    def notify(self) -> None:
        self.changed.set()
        self.changed = trio.Event()


class Placement:
    """Copies the blobs of one node. `run` must be running for `place` on a node that has peers."""

    def __init__(
        self,
        me: bytes,
        blobs: Blobs,
        fetching: Fetching,
        home: Callable[[bytes], int],
        owners: Callable[[int], Owners],
        is_full: Callable[[], bool],
    ) -> None:
        self._me = me
        self._blobs = blobs
        self._fetching = fetching
        self._home = home  # returns the partition that owns a blob
        self._owners = owners  # returns those of a partition
        self._is_full = is_full
        self._links: Links | None = None
        self._nursery: trio.Nursery | None = None
        self._offers: dict[bytes, trio.CapacityLimiter] = {}  # by node
        self._pulls = trio.CapacityLimiter(PULLS_MAX)
        self._offered = self._left_to_repair = self._pulled = self._under_way = 0

    def attach(self, links: Links) -> None:
        """Connect to the peers."""
        self._links = links
        links.serve(OfferBlob, self._receive_offer)

    async def run(self, *, task_status: trio.TaskStatus[None] = trio.TASK_STATUS_IGNORED) -> None:
        async with trio.open_nursery() as self._nursery:
            task_status.started()
            await trio.sleep_forever()

    def statistics(self) -> PlacementStatistics:
        return PlacementStatistics(self._offered, self._left_to_repair, self._pulled, self._under_way)

    # --- sending --------------------------------------------------------------------------------------
    async def place(self, digest: bytes, size: int, index: int) -> None:
        """Return when enough owners have the blob, which is already durable here under `index`.

        Raises NotEnoughCopies, with the copies and errors. If this is cancelled, there may still be enough
        copies later.
        """
        if self._links is None:
            return
        owners = self._owners(self._home(digest))
        copies = Copies(self._me, owners)
        if not copies.others:
            return
        if self._nursery is None:
            raise NotEnoughCopies("the node is stopping")
        attempt = _Attempt(copies, OfferBlob(digest, size, index))
        for node in copies.others:
            self._begin(attempt, node)
        while attempt.under_way and not copies.is_enough and not copies.cannot_succeed:
            await attempt.changed.wait()
        if not copies.is_enough:
            for node in copies.unanswered:
                copies.failed(node, f"no response within {attempt.timeout_s:.0f} s", final=False)
            raise NotEnoughCopies(f"blob {name(digest)}…: {copies.evidence()}")
        present = self._owners(self._home(digest))
        if present.version != owners.version and present.counted != owners.counted:
            await self.place(digest, size, index)  # a node whose copy was counted may have left the cluster
        elif self._is_full():
            self._nursery.start_soon(self._remove_own_copy, attempt, owners)

    async def _remove_own_copy(self, attempt: _Attempt, owners: Owners) -> None:
        """Remove the copy of this node, which has no space, once enough others have one. If the owners have
        changed, the others may delete theirs because this node has one."""
        copies, offer = attempt.copies, attempt.offer
        while attempt.under_way and not copies.is_enough_elsewhere:
            await attempt.changed.wait()
        if copies.is_enough_elsewhere and self._owners(self._home(offer.hash)) == owners:
            with suppress(BlobsFull):  # some file systems need space to delete a file; then the file stays
                await trio.to_thread.run_sync(self._blobs.unlink, offer.hash, offer.index + 1)

    def _begin(self, attempt: _Attempt, node: bytes) -> None:
        limiter = self._offers.get(node)
        if limiter is None:
            limiter = self._offers[node] = trio.CapacityLimiter(OFFERS_MAX)
        if limiter.statistics().tasks_waiting >= OFFERS_QUEUED_MAX:
            self._left_to_repair += 1
            attempt.copies.failed(node, f"{OFFERS_QUEUED_MAX} blobs are already queued for it", final=True)
            return
        assert self._nursery is not None
        attempt.under_way += 1
        self._nursery.start_soon(self._offer, attempt, node, limiter)

    async def _offer(self, attempt: _Attempt, node: bytes, limiter: trio.CapacityLimiter) -> None:
        """Offer the blob until the node has it or refuses it, or until enough other nodes have it."""
        copies = attempt.copies
        self._under_way += 1
        try:
            async with trio.open_nursery() as nursery:
                nursery.start_soon(self._cancel_without_progress, attempt, node, nursery.cancel_scope)
                async with limiter:
                    while True:
                        await self._offer_once(attempt, node)
                        is_late = trio.current_time() >= attempt.began + attempt.timeout_s
                        if copies.is_settled(node) or copies.is_enough or is_late:
                            break
                        await trio.sleep(RETRY_DELAY_S)
                nursery.cancel_scope.cancel()
        finally:
            self._under_way -= 1
            attempt.under_way -= 1
            attempt.notify()

    async def _cancel_without_progress(self, attempt: _Attempt, node: bytes, scope: trio.CancelScope) -> None:
        scope.deadline, due = attempt.deadline, attempt.began + attempt.timeout_s
        while due > trio.current_time():
            await trio.sleep_until(due)
            due = self._fetching.last_sent_at(node) + attempt.timeout_s
        scope.cancel()

    async def _offer_once(self, attempt: _Attempt, node: bytes) -> None:
        assert self._links is not None
        copies, now = attempt.copies, trio.current_time()
        try:
            await self._links.call(node, attempt.offer, deadline_s=attempt.deadline - now)
        except PeerUnreachable as error:
            copies.failed(node, str(error), final=False)
        except PeerSilent:
            copies.failed(node, f"no response within {trio.current_time() - now:.0f} s", final=False)
        except PeerRefused as error:
            copies.failed(node, str(error), final=error.code in FINAL)
        else:
            copies.done(node)
            self._offered += 1
        attempt.notify()

    # --- receiving ------------------------------------------------------------------------------------
    async def _receive_offer(self, sender: bytes, offer: OfferBlob) -> Done:
        """Respond when the blob is durable here under the offer's index. Raises PeerRefused."""
        disk = self._fetching.disk
        raised = partial(self._blobs.raise_index, offer.hash, offer.index)
        try:
            if await trio.to_thread.run_sync(raised, limiter=disk):
                return Done()
            if self._is_full():
                raise PeerRefused("storage_full", "there is no space left")
            async with self._pulls:
                await self._fetching.pull(sender, BlobReference(offer.hash, offer.size, offer.index))
        except BlobsFull as error:
            raise PeerRefused("storage_full", str(error)) from None
        except (PeerUnreachable, PeerSilent, BlobMismatch, BlobTooLarge, OSError, ValueError) as error:
            raise PeerRefused("unavailable", f"the blob could not be fetched: {error}") from None
        self._pulled += 1
        return Done()
