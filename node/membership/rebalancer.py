"""Moves members and leaders of groups to where the layout wants them.

Each node does this for the groups that it leads, one step of each group at a time, until none is left. Then
it costs nothing until members, links or leaders change. `cluster.members.rebalance` decides which steps to
take and which nodes are fit to lead; this module observes the node and its links, and carries the steps out.

A node that is stopping, or has a hindrance such as a full disk, hands its leaderships over. Its partitions
accept writes again after the one round trip of a transfer, without waiting for an election.
"""

import os
from collections.abc import Callable, Iterable, Mapping
from contextlib import suppress
from statistics import median_low
from typing import Any, Final

import msgspec
import trio

from cluster.clock import aligned_delay_s, now_ms
from cluster.members import meta, meta_rows
from cluster.members.clock_offsets import OFF_MS_MAX, Pauses
from cluster.members.failure_detector import ClockChanged, Event, State, StateChanged
from cluster.members.layout import Layout
from cluster.members.next_layout import present_layout
from cluster.members.rebalance import (
    ROUND_INTERVAL_MS,
    STEP_INTERVAL_MS,
    WATCH_INTERVAL_MS,
    RebalancePlanner,
)
from cluster.members.reconcile import Step, Transfer
from cluster.partition.commands import Accepted, Execute
from cluster.partition.keys import META_PARTITION
from cluster.peers.errors import PeerRefused, PeerSilent, PeerUnreachable
from cluster.peers.messages import Order, decode_frame
from cluster.portals import without_portal
from cluster.raft.messages import Configuration
from cluster.raft.ready import ChangeRefused, LeaderStatus, Lost, NotLeader, Overfull, Promote
from cluster.raft.roles import Role
from cluster.replication.engine import Engine, Overloaded, StorageFull
from cluster.routing.router import Router
from node.runtime.logs import get_logger
from storage.shard import Snapshot

log = get_logger("cluster")

STEPS_AT_ONCE: Final = 32  # groups that change at the same time
LEAVE_TIMEOUT_S: Final = 2.0  # to hand all leaderships over before a stop; the other nodes elect the rest
ANNOUNCE_TIMEOUT_S: Final = 0.5  # … of which this for the announcement
# Replaces WATCH_INTERVAL_MS while gossip finds failed nodes, unless this process was paused recently.
CALM_INTERVAL_MS: Final = 250
APPLY_POLL_S: Final = 0.02
LEAVE: Final = "leave"  # sent as an `Order`, which an older node answers with an error and otherwise ignores


class Rebalancer:
    """Rebalances the groups that this node leads. Start `run` in its nursery; call `attach` when there are
    peers."""

    def __init__(
        self, me: bytes, engine: Engine, router: Router, partitions: int, round_trip_ms: Callable[[], int]
    ) -> None:
        """`round_trip_ms` returns the usual round trip to the other nodes."""
        self.changing = 0  # groups led here whose members or leader differ from the layout
        self.clock_off_ms = 0  # this clock minus the median of all
        self._me = me
        self._engine = engine
        self._router = router
        self._read = router.read
        self._partitions = partitions  # without the meta group
        self._round_trip_ms = round_trip_ms
        self._planner = RebalancePlanner(me)
        self._pauses = Pauses()
        self._links: Any = None
        self._layout: Layout | None = None
        self._hindrances: list[Callable[[], str]] = [lambda: engine.hindrance]
        self._wake = trio.Event()
        self._attached = trio.Event()
        engine.on_leader_status(self._leader_changed)

    # --- events ----------------------------------------------------------------------------------------
    def attach(self, links: Any) -> None:
        """Connect to the peers."""
        self._links = links
        self._attached.set()
        links.on_raft(self._frame_received)
        links.on_connected(self._link_changed)
        self.on_hindrance(lambda: links.hindrance)

    def hurry(self) -> None:
        """Start a round soon, because members, links or leaders have changed."""
        self._wake.set()

    def _leader_changed(self, partition: int, status: LeaderStatus) -> None:
        self._planner.leader_changed(partition, _monotonic_ms(), is_me=status.role is Role.LEADER)
        self.hurry()

    def _link_changed(self, node: bytes, is_connected: bool) -> None:
        if is_connected:
            self._planner.connected(node)
        self._report(self._planner.detector.link_changed(node, is_connected, _monotonic_ms()))
        self.hurry()

    def _frame_received(self, node: bytes, frame: bytes) -> None:
        detector, now = self._planner.detector, _monotonic_ms()
        if not detector.needs_clock_sample(node, now):
            self._report(detector.frame_received(node, now))
            return
        try:
            sent_ms = decode_frame(frame).sent_ms
        except msgspec.DecodeError:
            return  # the engine counts it
        self._report(detector.clock_received(node, sent_ms, now_ms(), now))

    @without_portal
    async def _watch(self) -> None:
        detector = self._planner.detector
        while True:
            is_calm = self._links.asks_membership and not self._pauses.percent(_monotonic_ms())
            delay_s = aligned_delay_s(CALM_INTERVAL_MS / 1000) if is_calm else WATCH_INTERVAL_MS / 1000
            due = _monotonic_ms() + round(1000 * delay_s)
            await trio.sleep(delay_s)
            self._pauses.timer_fired(due, _monotonic_ms())
            if self._links.asks_membership:
                # Only nodes that share a group exchange frames, so gossip says who else is alive.
                for node in filter(self._links.reachable, self._engine.peers):
                    self._report(detector.frame_received(node, _monotonic_ms()))
            self._report(detector.tick(_monotonic_ms(), self._frame_delay_ms()))
            self.clock_off_ms = detector.clock_off_ms(_monotonic_ms())

    def _frame_delay_ms(self) -> int:
        """Return how long frames may have waited, so that clocks seem to differ. Gossip does not measure
        round trips that are longer than its timeout, but the pings of links do."""
        if self._links is None:
            return 0
        pings_s: list[float] = [self._links.round_trip_s(node) for node in self._engine.peers] or [0.0]
        own_ms = self._pauses.delay_ms(_monotonic_ms())
        return max(self._round_trip_ms(), round(1000 * median_low(pings_s)), own_ms)

    @property
    def paused_percent(self) -> int:
        """The share of the last seconds in which the event loop did not run."""
        return self._pauses.percent(_monotonic_ms())

    def _report(self, events: list[Event]) -> None:
        for event in events:
            match event:
                case StateChanged(node, before, after) if State.UNREACHABLE in (before, after):
                    log.info("node_" + after.value, node=node.hex())
                    self.hurry()
                case ClockChanged(node, is_off, off_ms):
                    if node == self._me and is_off:
                        log.error("clock_off", off_ms=off_ms, hands_over="its leaderships")
                    elif is_off and off_ms < 0 and self._links.round_trip_s(node) * 1000 > OFF_MS_MAX / 2:
                        log.warning("node_slow", node=node.hex(), late_ms=-off_ms)  # its frames are late
                    else:
                        log.warning("clock_off" if is_off else "clock_even", node=node.hex(), off_ms=off_ms)
                    self.hurry()

    # --- requests --------------------------------------------------------------------------------------
    def keep(self, partitions: Iterable[int], seconds: float) -> None:
        """Keep these leaderships here for a while, on an operator's request."""
        self._planner.keep(partitions, _monotonic_ms() + round(seconds * 1000))
        self.hurry()

    def let_go(self, partitions: Iterable[int]) -> None:
        """End `keep`."""
        self._planner.release(partitions)

    def leaves(self, node: bytes) -> None:
        """Note that a node is stopping, or has a reason not to lead."""
        self._planner.announced(node, _monotonic_ms())
        self.hurry()

    # --- who can lead ----------------------------------------------------------------------------------
    def on_hindrance(self, hindrance: Callable[[], str]) -> None:
        """Register `hindrance`, which returns why this node should not lead; empty if there is no reason."""
        self._hindrances.append(hindrance)

    def _check_hindrances(self) -> None:
        planner = self._planner
        reason = next(filter(None, (hindrance() for hindrance in self._hindrances)), "")
        if not planner.set_hindrance(reason, _monotonic_ms()):
            return
        if reason:
            self.hurry()
            log.warning("leaderships_handed_over", reason=reason)
        else:
            log.info("leaderships_taken_again")

    def hands_over(self, partition: int) -> bool:
        """Return whether this node is handing the partition's leadership to a node that can accept writes."""
        self._check_hindrances()
        if self._links is None or not self._planner.hindrance:
            return False
        configuration = self._engine.configuration(partition)
        return self._planner.is_handing_over(partition, configuration, _monotonic_ms())

    def others_can_lead(self) -> bool:
        """Return whether another member is reachable and has no reason not to lead."""
        return self._links is not None and bool(self._planner.fit(_monotonic_ms()) - {self._me})

    # --- rounds ----------------------------------------------------------------------------------------
    async def run(self) -> None:
        """Run until cancelled."""
        await self._attached.wait()
        async with trio.open_nursery() as nursery:
            nursery.start_soon(self._watch)
            while True:
                self._wake = trio.Event()
                steps = 0 if self._planner.is_stopping else await self._round()
                if steps:
                    await trio.sleep(STEP_INTERVAL_MS / 1000)
                else:
                    with trio.move_on_after(ROUND_INTERVAL_MS / 1000):
                        await self._wake.wait()

    async def _round(self) -> int:
        """Take one step of each group that needs one. Returns their number."""
        engine, planner = self._engine, self._planner
        with self._read() as rows:
            layout = self._current_layout(rows)
            members = tuple(meta_rows.members(rows))
            planner.set_edges(meta_rows.edges(rows))
            engine.level = meta_rows.usable_level(rows)
            level, supported = meta_rows.level(rows), meta_rows.supported_level(rows)
        if supported > level:
            await self._raise_level(supported)
        planner.detector.set_members(members, _monotonic_ms())
        layout = layout or await self._compute_layout()
        self._check_hindrances()
        if planner.should_announce(_monotonic_ms()):
            await self._announce()
        led = {
            number: engine.configuration(number)
            for number in engine.partitions
            if number in layout.groups and engine.leads(number)
        }
        unsettled = planner.unsettled(led, layout, members, _monotonic_ms())
        self.changing = len(unsettled)
        return await self._take_steps(unsettled, layout, members) if unsettled else 0

    async def _take_steps(
        self, groups: Mapping[int, Configuration], layout: Layout, members: tuple[bytes, ...]
    ) -> int:
        statistics = await self._engine.group_statistics(groups)
        steps = self._planner.steps(groups, statistics, layout, members, _monotonic_ms())
        limiter = trio.CapacityLimiter(STEPS_AT_ONCE)

        async def take(number: int, step: Step) -> None:
            # Outside the limiter, so that the other steps need not wait for the leader of the meta group.
            if isinstance(step, Promote) and not await self._is_layout_current():
                log.debug("step_not_taken", partition=number, step=str(step), reason="outdated layout")
                return
            async with limiter:
                await self._take_step(number, step)

        async with trio.open_nursery() as nursery:
            for number, step in steps:
                nursery.start_soon(take, number, step)
        return len(steps)

    async def _is_layout_current(self) -> bool:
        """Return whether the layout that was planned for is still valid. A node that has meanwhile left the
        cluster must not get a vote, because it could not use it."""
        if not await self._router.confirm(META_PARTITION):
            return False
        with self._read() as rows:
            return self._current_layout(rows) is not None

    async def _take_step(self, number: int, step: Step) -> None:
        try:
            if isinstance(step, Transfer):
                await self._engine.transfer(number, step.target)
            else:
                await self._engine.change(number, step)
        except (NotLeader, ChangeRefused, Overfull, Overloaded) as error:
            log.debug("step_not_taken", partition=number, step=str(step), reason=str(error))
        else:
            log.debug("step", partition=number, step=type(step).__name__)

    async def _raise_level(self, level: int) -> None:
        """Raise the cluster's feature level, because all members support it. The state machine checks that
        again."""
        if await self._propose(meta.RaiseLevel(level)):
            log.info("level_raised", level=level)

    async def _propose(self, command: meta.Command) -> bool:
        """Propose a command to the meta group, if this node leads it. Returns whether it took effect;
        otherwise the next round retries."""
        if not self._engine.leads(META_PARTITION):
            return False
        random = os.urandom(32)
        body = meta.encode(command)
        execute = Execute(now_ms(), self._engine.level, random[:16], 0, random[16:], b"", body)
        try:
            applied = await self._engine.propose(META_PARTITION, execute)
        except (NotLeader, Lost, Overloaded, StorageFull) as error:
            log.debug("not_proposed", command=type(command).__name__, reason=str(error))
            return False
        return isinstance(applied.outcome, Accepted)

    def _current_layout(self, rows: Snapshot) -> Layout | None:
        """Return the layout, if it still matches the rows."""
        layout = self._layout
        return layout if layout is not None and layout.version == meta_rows.layout_version(rows) else None

    async def _compute_layout(self) -> Layout:
        """Compute the layout in a thread, because that takes tens of milliseconds."""
        with self._read() as rows:
            state = meta_rows.layout_state(rows)
        self._layout = await trio.to_thread.run_sync(present_layout, state, self._partitions)
        return self._layout

    # --- before a stop ---------------------------------------------------------------------------------
    async def leave(self) -> None:
        """Hand over all leaderships for which another node is available, then apply the rest of all logs.

        Damage to a journal is harmless only if its records are applied (`journal_start`). Both steps together
        take at most LEAVE_TIMEOUT_S.
        """
        if self._links is None:
            return
        self._planner.stop()
        with trio.move_on_after(LEAVE_TIMEOUT_S) as scope:
            await self._announce()
            while groups := self._led_with_others():
                layout = self._layout or await self._compute_layout()
                with self._read() as rows:
                    members = tuple(meta_rows.members(rows))
                await self._take_steps(groups, layout, members)
                self._wake = trio.Event()
                with trio.move_on_after(STEP_INTERVAL_MS / 1000):
                    await self._wake.wait()
            while await self._has_unapplied():
                await trio.sleep(APPLY_POLL_S)
        log.info("leads_handed_over", in_time=not scope.cancelled_caught, left=len(self._led_with_others()))

    async def _has_unapplied(self) -> bool:
        """Return whether a log has entries that will soon be applied: another node leads the group, and its
        next heartbeat says what is committed."""
        groups = await self._engine.group_statistics(self._engine.partitions)
        others = self._planner.detector.alive() - {self._me}
        return any(
            group.leader in others and self._engine.applied_index(number) < group.last
            for number, group in groups.items()
        )

    def _led_with_others(self) -> dict[int, Configuration]:
        """Return the groups led here that another voter could lead."""
        engine, fit = self._engine, self._planner.fit(_monotonic_ms())
        led = {
            number: engine.configuration(number)
            for number in engine.partitions
            if engine.leader_status(number).role is Role.LEADER
        }
        return {number: group for number, group in led.items() if fit.intersection(group.voters)}

    async def _announce(self) -> None:
        """Announce that this node should not lead. Otherwise the layout's preferred leader would hand a
        leadership back at once."""
        links = self._links

        async def announce_to(node: bytes) -> None:
            with suppress(PeerUnreachable, PeerSilent, PeerRefused):
                await links.call(node, Order(LEAVE), deadline_s=ANNOUNCE_TIMEOUT_S)

        async with trio.open_nursery() as nursery:
            for node in self._planner.detector.alive() - {self._me}:
                nursery.start_soon(announce_to, node)


def _monotonic_ms() -> int:
    return int(trio.current_time() * 1000)
