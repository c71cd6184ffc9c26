"""Finds out by gossip which members are reachable, and tells them about this node.

The rules are in `cluster.gossip.membership`. This module sends the messages over the links of this node, and
observes the clock.

The answers of `Links.reachable` come from here. Elections do not depend on them.
"""

import random
import time
from collections.abc import Callable
from typing import Final

import msgspec
import trio

from cluster.blob_replication.sources import Source
from cluster.gossip import messages
from cluster.gossip.membership import Effect, Membership, MembershipStatistics, Send
from cluster.gossip.messages import Description, State
from cluster.members import meta_rows
from cluster.partition.commands import FEATURE_LEVEL
from cluster.partition.keys import META_PARTITION
from cluster.peers.links import Links
from cluster.peers.messages import decode_frame
from cluster.peers.tunnels import TUNNEL_LEVEL
from cluster.portals import without_portal
from cluster.replication.engine import Engine
from node.runtime.logs import get_logger

log = get_logger("cluster")

DESCRIBE_INTERVAL_S: Final = 1.0
# Steps of the numbers that a node reports, so that small changes are not sent to all others.
LOAD_STEP: Final = 10  # percent of a core
DISK_STEP: Final = 256  # MiB
MIB: Final = 1 << 20


class Reachability:
    """The view of one node. Start `run` in its nursery, and call `attach` when there are peers."""

    def __init__(self, me: bytes, boot: int, engine: Engine, disk_free: Callable[[], int]) -> None:
        """`disk_free` returns the free bytes of the disk with the data directory."""
        self.bad_messages = 0  # that could not be decoded
        self.has_picture_model: Callable[[], bool] = lambda: False  # The picture search replaces it.
        self._me = me
        self._engine = engine
        self._disk_free = disk_free
        self._core = Membership(me, boot, random.Random().randrange, _now())
        self._links: Links | None = None
        self._wake = trio.Event()
        self._sleep = trio.CancelScope()  # of `run`, with the core's next deadline
        self._described_at = (0.0, 0.0)  # the last time, and the processor time until then

    # --- events ----------------------------------------------------------------------------------------
    def attach(self, links: Links) -> None:
        """Connect to the peers."""
        self._links = links
        links.on_gossip(self._message_received)
        links.on_raft(self._frame_received)
        links.on_connected(self._link_changed)
        links.allow_tunnels(self._allows_tunnels)

    def _allows_tunnels(self) -> bool:
        """A joining node does not know the feature level yet, and may need a tunnel to learn it. Links only
        use helpers that support tunnels."""
        return self._engine.level >= TUNNEL_LEVEL or not self._engine.committed_index(META_PARTITION)

    def members_changed(self) -> None:
        """Note that the members or the feature level may have changed."""
        self._core.set_members(self._engine.peers)
        self._update_relays()
        self._wake.set()

    def _message_received(self, sender: bytes, data: bytes) -> None:
        """Process a message. Others may have reached the feature level a little earlier."""
        try:
            message = messages.decode(data)
        except msgspec.DecodeError as error:
            self.bad_messages += 1
            log.debug("bad_gossip", node=sender.hex(), reason=str(error))
            return
        self._carry_out(self._core.receive(sender, message, _now()))

    def _frame_received(self, sender: bytes, data: bytes) -> None:
        try:
            has_heartbeat = decode_frame(data).heartbeat is not None
        except msgspec.DecodeError:
            return  # the engine counts it
        if has_heartbeat:
            self._core.heartbeat_received(sender, _now())
            self._update_deadline()

    def _link_changed(self, node: bytes, is_connected: bool) -> None:
        if not is_connected and self._is_active:
            self._carry_out(self._core.link_lost(node, _now()))

    # --- the core --------------------------------------------------------------------------------------
    @property
    def _is_active(self) -> bool:
        return self._links is not None

    @without_portal
    async def run(self) -> None:
        """Run until cancelled."""
        while not self._is_active:
            self._wake = trio.Event()
            await self._wake.wait()
        assert self._links is not None
        self._links.ask_membership(lambda node: self._core.state(node) is not State.UNREACHABLE)
        log.info("gossip_started", members=len(self._engine.peers) + 1)
        self._update_relays()
        while True:
            self._wake = trio.Event()
            if trio.current_time() - self._described_at[0] >= DESCRIBE_INTERVAL_S:
                self._core.describe(self._describe(), _now())
                self._engine.set_round_trips(
                    {node: round(1000 * self._links.round_trip_s(node)) for node in self._engine.peers}
                )
            self._carry_out(self._core.tick(_now()))
            with trio.move_on_at(self._core.next_deadline() / 1000) as self._sleep:
                await self._wake.wait()

    def _update_relays(self) -> None:
        """Let the relays use the reachable nodes."""
        if not self._is_active:
            return
        with self._engine.snapshot() as rows:
            members = meta_rows.members(rows)
        self._engine.relay_to(
            {
                node: members[node].zone if node in members else ""
                for node in (self._me, *self._engine.peers)
                if self._core.state(node) is not State.UNREACHABLE
            }
        )

    def _carry_out(self, effects: list[Effect]) -> None:
        has_changed = False
        for effect in effects:
            if isinstance(effect, Send):
                if self._links is not None:
                    self._links.send_gossip(effect.to, messages.encode(effect.message))
            elif State.UNREACHABLE in (effect.before, effect.after):
                log.info("gossip_" + effect.after.name.lower(), node=effect.node.hex())
                has_changed = True
        if has_changed:
            self._update_relays()
        self._update_deadline()

    def _update_deadline(self) -> None:
        self._sleep.deadline = self._core.next_deadline() / 1000

    def _describe(self) -> Description:
        """Return what the other nodes should know about this one."""
        (before, used), engine = self._described_at, self._engine
        now, used_now = self._described_at = trio.current_time(), time.process_time()
        with engine.snapshot() as rows:
            member = meta_rows.member(rows, self._me)
            layout = meta_rows.layout_version(rows)
        return Description(
            address=member.address if member is not None else "",
            zone=member.zone if member is not None else "",
            load=int(100 * (used_now - used) / (now - before) / LOAD_STEP) * LOAD_STEP,
            disk_free=self._disk_free() // MIB // DISK_STEP * DISK_STEP,
            level=FEATURE_LEVEL,
            layout=layout,
            committed=engine.holdings.progress(engine.partitions, engine.committed_index),
            has_picture_model=self.has_picture_model(),
        )

    def description(self, node: bytes) -> Description | None:
        """Return what a member, or this node, has said about itself; None if nothing has arrived."""
        return self._core.description(node)

    def source(self, node: bytes) -> Source:
        """Return where a node is, and how busy."""
        description = self._core.description(node)
        return Source(node, description.zone, description.load) if description is not None else Source(node)

    def is_reachable(self, node: bytes) -> bool:
        """Return whether a member probably answers. Before gossip begins, all are assumed to."""
        return node == self._me or not self._is_active or self._core.state(node) is not State.UNREACHABLE

    def round_trip_ms(self) -> int:
        """Return the usual round trip to the reachable members; 0 before gossip begins."""
        return self._core.round_trip_ms() if self._is_active else 0

    def statistics(self) -> MembershipStatistics:
        return self._core.statistics()


def _now() -> int:
    return int(trio.current_time() * 1000)
