"""Plans how the groups that a node leads get the members and leaders of the layout; pure.

    groups = planner.unsettled(led, layout, members, now)       # those that differ from the layout
    steps = planner.steps(groups, statistics, layout, members, now)

The node carries the steps out, one of each group at a time, and asks again until no group differs.
`cluster.members.reconcile` chooses each step. This module decides which nodes are fit to lead, and when:

- A node is unfit if its clock is wrong, because leaders assign the times of commands.
- So is a node that is stopping, or has a hindrance such as a full disk or a backlog of entries. It
  announces that to the others; otherwise they would hand its leaderships back at once.
- An operator can keep leaderships where they are for a while.

`node.membership.rebalancer` carries the steps out in production, `cluster.simulation.membership` in virtual
time.
"""

from collections.abc import Iterable, Mapping
from typing import Final

from cluster.members.failure_detector import FailureDetector
from cluster.members.layout import Layout
from cluster.members.reconcile import Holders, Step, Transfer, hand_over, next_step
from cluster.raft.messages import Configuration
from cluster.raft.ready import RaftStatistics

ROUND_INTERVAL_MS: Final = 2000  # between two rounds without events, because replicas catch up silently
STEP_INTERVAL_MS: Final = 100  # between two rounds while there are steps to take
WATCH_INTERVAL_MS: Final = 100  # between two checks of reachability and clocks
TRANSFER_RETRY_DELAY_MS: Final = 3000  # after a failed transfer; meanwhile the partition accepts writes
UNFIT_MS: Final = 10_000  # how long an announcement counts, unless the node reconnects
ANNOUNCE_INTERVAL_MS: Final = UNFIT_MS // 2
HAND_OVER_TIMEOUT_MS: Final = 5000  # afterwards, commands that find no disk space here are rejected


class RebalancePlanner:
    """The view of the node `me`. `now` is in milliseconds of a monotonic clock."""

    def __init__(self, me: bytes) -> None:
        self.detector = FailureDetector(me)
        self.hindrance = ""  # why this node should not lead; empty if there is no reason
        self._me = me
        self._is_stopping = False
        self._hindered_since = 0
        self._announce_at = 0
        self._unfit_until: dict[bytes, int] = {}  # nodes that announced that they should not lead
        self._kept_until: dict[int, int] = {}  # partitions whose leadership stays here
        self._edges: frozenset[bytes] = frozenset()  # nodes that never vote
        self._led_since: dict[int, int] = {}
        self._transferred_at: dict[int, int] = {}

    # --- events ----------------------------------------------------------------------------------------
    def leader_changed(self, partition: int, now: int, *, is_me: bool) -> None:
        if is_me:
            self._led_since.setdefault(partition, now)
        else:
            self._led_since.pop(partition, None)

    def set_hindrance(self, reason: str, now: int) -> bool:
        """Set why this node should not lead. Returns whether it has become unfit, or fit again."""
        has_changed = bool(reason) != bool(self.hindrance)
        if reason and has_changed:
            self._hindered_since = now
        self.hindrance = reason
        return has_changed

    def set_edges(self, nodes: frozenset[bytes]) -> None:
        """Set the members that are edge nodes."""
        self._edges = nodes

    def stop(self) -> None:
        """Note that this node is stopping."""
        self._is_stopping = True

    def announced(self, node: bytes, now: int) -> None:
        """Note that another node announced that it should not lead."""
        self._unfit_until[node] = now + UNFIT_MS

    def connected(self, node: bytes) -> None:
        """Note that a link to a node was made. If the node had stopped, it has started again."""
        self._unfit_until.pop(node, None)

    def keep(self, partitions: Iterable[int], until: int) -> None:
        """Keep these leaderships on this node, whatever the layout says."""
        self._kept_until.update(dict.fromkeys(partitions, until))

    def release(self, partitions: Iterable[int]) -> None:
        for partition in partitions:
            self._kept_until.pop(partition, None)

    # --- who can lead ----------------------------------------------------------------------------------
    @property
    def is_stopping(self) -> bool:
        return self._is_stopping

    def unfit(self, now: int) -> frozenset[bytes]:
        """Return the nodes that must not get a leadership."""
        self._unfit_until = {node: until for node, until in self._unfit_until.items() if until > now}
        mine = {self._me} if self._is_stopping or self.hindrance else set()
        return self.detector.unfit() | self._unfit_until.keys() | mine | self._edges

    def fit(self, now: int) -> frozenset[bytes]:
        """Return the reachable nodes that can lead, perhaps including this one."""
        return frozenset(self.detector.alive() - self.unfit(now))

    def is_handing_over(self, partition: int, configuration: Configuration, now: int) -> bool:
        """Return whether a node without the hindrance of this one will lead the partition soon."""
        since = max(self._hindered_since, self._led_since.get(partition, 0))
        return (
            bool(self.hindrance)
            and now - since <= HAND_OVER_TIMEOUT_MS
            and bool(self.fit(now).intersection(configuration.voters))
        )

    def should_announce(self, now: int) -> bool:
        """Return whether to announce the hindrance now. It is repeated, because announcements expire."""
        if not self.hindrance or now < self._announce_at:
            return False
        self._announce_at = now + ANNOUNCE_INTERVAL_MS
        return True

    # --- steps -----------------------------------------------------------------------------------------
    def unsettled(
        self, led: Mapping[int, Configuration], layout: Layout, members: tuple[bytes, ...], now: int
    ) -> dict[int, Configuration]:
        """Return the groups, out of those led here, whose members or leader differ from the layout."""
        self._kept_until = {number: until for number, until in self._kept_until.items() if until > now}
        if self._me in self.unfit(now) | layout.leaving:
            return dict(led)
        return {
            number: configuration
            for number, configuration in led.items()
            if not self._is_settled(number, configuration, layout, members)
        }

    def _is_settled(
        self, number: int, configuration: Configuration, layout: Layout, members: tuple[bytes, ...]
    ) -> bool:
        if set(configuration.members) != set(layout.of(number).members if layout.is_distributed else members):
            return False
        if len(members) == 2:  # with two members, the one that has the vote keeps it
            return len(configuration.voters) == 1
        target_voters = layout.of(number).voters
        if set(configuration.voters) != set(target_voters):
            return False
        return self._me == target_voters[0] or number in self._kept_until

    def steps(
        self,
        groups: Mapping[int, Configuration],
        statistics: Mapping[int, RaftStatistics],
        layout: Layout,
        members: tuple[bytes, ...],
        now: int,
    ) -> list[tuple[int, Step]]:
        """Return the next step of each group that can take one now. A node that is stopping only hands its
        leaderships over."""
        alive, unfit = self.detector.alive(), self.unfit(now) | layout.leaving
        steps: list[tuple[int, Step]] = []
        for number, configuration in groups.items():
            known = configuration, self._wanted(number, layout), members, statistics[number], self._me
            step: Step | None
            if self._is_stopping:
                step = hand_over(*known, alive, unfit)
            elif layout.is_distributed:
                step = next_step(*known, alive, unfit, Holders(layout.of(number).members, layout.optional))
            else:
                step = next_step(*known, alive, unfit)
            if step is not None and self._is_due(number, step, now):
                steps.append((number, step))
        return steps

    def _wanted(self, number: int, layout: Layout) -> tuple[bytes, ...]:
        """Return the wanted voters, the preferred leader first."""
        voters = layout.of(number).voters
        if number not in self._kept_until or self._me not in voters:
            return voters
        return (self._me, *(node for node in voters if node != self._me))

    def _is_due(self, number: int, step: Step, now: int) -> bool:
        """Do not repeat a transfer that is in progress, because each one pauses the partition's writes."""
        if not isinstance(step, Transfer):
            return True
        if now - self._transferred_at.get(number, -TRANSFER_RETRY_DELAY_MS) < TRANSFER_RETRY_DELAY_MS:
            return False
        self._transferred_at[number] = now
        return True
