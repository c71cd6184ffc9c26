"""What admins can do with the bucket."""

from collections import deque
from functools import partial
from typing import TYPE_CHECKING, Final

import msgspec
import trio

from cluster.partition.commands import Refused
from cluster.status import BucketReport
from node.features.offload.tiers import Tiers
from node.features.offload.views import Lifecycle
from node.runtime.caller import Caller

if TYPE_CHECKING:
    from node.features.offload.mover import Mover
    from node.features.offload.restorer import Restorer

BACKLOG_SAMPLE_S: Final = 1200.0
BACKLOG_SAMPLES: Final = 4  # a backlog grows if each of these is larger than the one before


class Offloading:
    """The services that move and restore blobs. They are None on a node without a bucket."""

    def __init__(self, after_days: float, *, is_edge: bool) -> None:
        self.mover: Mover | None = None
        self.restorer: Restorer | None = None
        self._after_days = after_days
        self._is_edge = is_edge
        self._backlogs: deque[int] = deque(maxlen=BACKLOG_SAMPLES)

    def require_mover(self) -> Mover:
        if self.mover is None:
            raise Refused(
                "conflict", "this node has no bucket: it is an edge node, or storage.bucket_url is not set"
            )
        return self.mover

    async def sample_backlog(self) -> None:
        """Run until cancelled."""
        while True:
            await trio.sleep(BACKLOG_SAMPLE_S)
            self._backlogs.append(self.require_mover().statistics(with_prefixes=False).backlog)

    def report(self) -> BucketReport | None:
        if self.mover is None or self.restorer is None:
            return None if self._is_edge else BucketReport()
        store, backlogs = self.mover.store, list(self._backlogs)
        now = self.mover.statistics(with_prefixes=False)
        urls = {number: bucket.url for number, bucket in store.buckets.items()}
        has_grown = len(backlogs) == BACKLOG_SAMPLES and backlogs == sorted(set(backlogs))
        return BucketReport(
            url=urls.get(store.policy.bucket, ""),
            old_url=urls.get(store.policy.old_bucket, ""),
            after_days=self._after_days,
            backlog=now.backlog,
            backlog_bytes=now.backlog_bytes,
            is_backlog_growing=has_grown and now.backlog >= backlogs[-1],
            restores=self.restorer.waiting,
            missing=now.last_sweep.missing if now.last_sweep else 0,
            requests=now.requests,
            errors=now.errors,
            last_error=now.last_error,
            last_error_ms=now.last_error_ms,
            is_failing=now.is_failing,
        )


async def sweep(caller: Caller, *, adopts: bool) -> dict[str, int]:
    """Return the numbers of `rules.Swept`. Raises Refused `conflict` and `unavailable`."""
    caller.require_admin()
    return msgspec.structs.asdict(await caller.node.get(Offloading).require_mover().sweep(adopts=adopts))


async def set_lifecycle(caller: Caller, tiers: Tiers, *, applies: bool) -> Lifecycle:
    """Raises Refused `conflict` and `unavailable`."""
    from node.features.offload.lifecycle import lifecycle

    caller.require_admin()
    store = caller.node.get(Offloading).require_mover().store
    if not store.policy.bucket:
        raise Refused("conflict", "storage.bucket_url is not set")
    bucket, after_days = store.buckets[store.policy.bucket], caller.node.settings.storage.bucket_after_days
    return await trio.to_thread.run_sync(partial(lifecycle, bucket, tiers, after_days, applies=applies))
