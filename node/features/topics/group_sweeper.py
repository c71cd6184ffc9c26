"""Removes members of groups whose lease has ended, and groups that nobody uses.

The leader of a partition proposes the command that does it (`state/offsets.py`). If a node
stops, the next leader continues. It gives each member a full new lease, because nobody could renew one
meanwhile. The same happens after a node was suspended, or had no majority.
"""

from collections.abc import Callable, Iterable
from typing import Final

from cluster.clock import now_ms
from cluster.partition.commands import Refused
from cluster.replication.waiters import Postponed
from node.features.topics.state.offsets import SweepGroups, next_due_ms
from node.runtime.database import Database
from node.runtime.leader_tasks import DueTimes, sleep_until_check
from node.runtime.logs import get_logger

log = get_logger("topics")

CHECK_INTERVAL_S: Final = 1.0
IDLE_INTERVAL_S: Final = 5.0  # while nothing changes or is due; well below GAP_MS
GAP_MS: Final = 10_000  # between two checks: the node was suspended, or its clock has jumped


class Leaderships:
    """Since when this node leads each partition, and was not suspended."""

    def __init__(self, term_of: Callable[[int], int | None]) -> None:
        """`term_of` returns the term in which this node leads a partition; None if it does not."""
        self._term_of = term_of
        self._since: dict[int, tuple[int, int]] = {}  # partition → (term, Unix ms)
        self._looked_ms = 0

    def look(self, partitions: Iterable[int], now: int) -> None:
        if not 0 <= now - self._looked_ms < GAP_MS:
            self._since.clear()
        self._looked_ms = now
        for partition in partitions:
            term = self._term_of(partition)
            if term is None:
                self._since.pop(partition, None)
            elif partition not in self._since or self._since[partition][0] != term:
                self._since[partition] = term, now

    def since_ms(self, partition: int) -> int:
        known = self._since.get(partition)
        return known[1] if known else self._looked_ms


async def sweep_groups(database: Database, partitions: Iterable[int]) -> None:
    """Run until cancelled."""
    partitions = tuple(partitions)
    engine = database.router.engine
    times = DueTimes(database, partitions, next_due_ms)

    def term_of(partition: int) -> int | None:
        can_renew = engine.leads(partition) and database.is_reachable(partition)
        return engine.leader_status(partition).term if can_renew else None

    leaderships = Leaderships(term_of)
    while True:
        await sleep_until_check(database, CHECK_INTERVAL_S, min(times.idle_s, IDLE_INTERVAL_S))
        leaderships.look(partitions, now_ms())
        for partition in times.due():
            try:
                command = SweepGroups(leaderships.since_ms(partition))
                await database.do(partition, command, int, grows=False)
                await database.visible(partition)
            except (Refused, Postponed) as error:
                log.info("groups_not_swept", partition=partition, reason=str(error))  # until the next check
