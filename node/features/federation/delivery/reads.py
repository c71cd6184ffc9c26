"""How deliveries to each server are going, for admins. Any node can read it."""

import msgspec

from node.features.federation.delivery_commands import (
    NO_STATUS,
    POSITIONS,
    SERVER_STATUSES,
    STREAM,
    ServerStatus,
    ServerStatusKey,
)
from node.social.keys import SITE_PARTITION
from storage.rows import Reader


class ServerDeliveries(msgspec.Struct, frozen=True):
    """Times are Unix ms, and 0 means never. A success may be noted a minute late."""

    delivered_ms: int
    failed_ms: int
    reason: str  # of that failure
    lag_ms: int  # the age of the oldest activity that waits; 0 unless the server fails or is 10 s behind
    is_given_up: bool  # it gets nothing until it sends something


def status_of(rows: Reader, host: str) -> ServerStatus:
    return SERVER_STATUSES.get(rows, ServerStatusKey(SITE_PARTITION, host)) or NO_STATUS


def deliveries_by_host(rows: Reader, partitions: int, now_ms: int) -> dict[str, ServerDeliveries]:
    """Return all servers to which something was lately sent. Reads every partition, so call it through
    `Database.with_rows`."""
    oldest_ms: dict[str, int] = {}
    for partition in range(partitions):
        for key, position in POSITIONS.scan(rows, partition):
            if key.host != STREAM:
                oldest_ms[key.host] = min(position.at_ms, oldest_ms.get(key.host, now_ms))
    statuses = dict.fromkeys(oldest_ms, NO_STATUS)
    statuses.update((key.host, status) for key, status in SERVER_STATUSES.scan(rows, SITE_PARTITION))
    return {
        host: ServerDeliveries(
            status.delivered_ms, status.failed_ms, status.reason, now_ms - oldest_ms.get(host, now_ms),
            status.is_given_up,
        )
        for host, status in statuses.items()
    }  # fmt: skip
