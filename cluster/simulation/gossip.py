"""Runs `cluster.gossip.membership` on many nodes in virtual time: loss, delay, slow and paused processes,
partitions and deaths.

    cluster = GossipCluster(6, seed=1)
    cluster.run(5 * SECOND)
    cluster.kill(2)
    cluster.run_until_known(State.UNREACHABLE, [2], 10 * SECOND)     # how long it took

The cluster counts the traffic, and notes which living nodes were wrongly considered unreachable.
"""

from collections.abc import Collection
from typing import Final

from cluster.gossip.membership import Effect, Membership, Send, StateChanged
from cluster.gossip.messages import Description, Message, State, encode
from cluster.simulation.scheduler import MS, Scheduler

DELAY_US: Final = (200, 1_200)  # one way: minimum and maximum


class GossipNode:
    """One process."""

    def __init__(self, cluster: GossipCluster, number: int, boot: int = 1) -> None:
        self.number = number
        self.boot = boot
        self.is_alive = True
        self.paused_until = 0
        self.response_us = (0, 0)  # how long it takes to process a message: minimum and maximum
        self.sent_bytes = 0
        self.sent_messages = 0
        self._cluster = cluster
        self._scheduler = cluster.scheduler
        self._ticks_at: int | None = None  # the time of the next scheduled tick
        random = cluster.scheduler.random
        self.membership = Membership(
            cluster.ids[number], boot, lambda n: int(random.random() * n), self._now()
        )
        self.membership.set_members(cluster.ids)
        self._scheduler.after(cluster.scheduler.between(0, 300 * MS), self._tick)

    def _now(self) -> int:
        return self._scheduler.now // MS

    def receive(self, sender: bytes, message: Message) -> None:
        """Process a message after a while, or when the process continues."""
        delay = self._scheduler.between(*self.response_us) if self.response_us[1] else 0
        delay = max(delay, self.paused_until - self._scheduler.now)
        if delay > 0:
            self._scheduler.after(delay, self._process, sender, message)
        else:
            self._process(sender, message)

    def _process(self, sender: bytes, message: Message) -> None:
        if self.is_alive:
            self.take(self.membership.receive(sender, message, self._now()))

    def _tick(self) -> None:
        self._ticks_at = None
        if not self.is_alive:
            return
        if self.paused_until > self._scheduler.now:
            self._schedule_tick(self.paused_until)
            return
        self.membership.describe(self._describe(), self._now())
        self.take(self.membership.tick(self._now()))

    def _describe(self) -> Description:
        """Return a description as long as a real one. It changes all the time, as in a busy cluster."""
        zone = f"zone-{self.number % 3}"
        return Description(
            f"192.168.10.{self.number % 250}:8002", zone, 57, 1 << 20, 3, 12, 10**9 + self._scheduler.now
        )

    def take(self, effects: list[Effect]) -> None:
        for effect in effects:
            if isinstance(effect, Send):
                size = len(encode(effect.message))
                self.sent_bytes += size
                self.sent_messages += 1
                self._cluster.send(self, effect.to, effect.message)
            else:
                self._cluster.state_changed(self, effect)
        self._schedule_tick(max(self.membership.next_deadline() * MS, self._scheduler.now))

    def _schedule_tick(self, at: int) -> None:
        """Make sure that there is a tick at this time. Earlier ones do no harm."""
        if self._ticks_at is None or at < self._ticks_at:
            self._ticks_at = at
            self._scheduler.after(at - self._scheduler.now, self._tick_if_due, at)

    def _tick_if_due(self, at: int) -> None:
        if self._ticks_at == at:
            self._tick()


class GossipCluster:
    """`loss`: the part of the messages that get lost. Real links lose none, but delay them."""

    def __init__(self, nodes: int, *, seed: int, loss: float = 0.0) -> None:
        self.scheduler = Scheduler(seed)
        self.loss = loss
        self.wrong: list[tuple[int, int, int]] = []  # living nodes considered unreachable: (time, by, node)
        self.ids = [self.scheduler.draw_bytes(16) for _ in range(nodes)]
        self._numbers = {node: number for number, node in enumerate(self.ids)}
        self._group = [0] * nodes  # only nodes of the same group can communicate
        self._died_at: dict[int, int] = {}
        self.nodes = [GossipNode(self, number) for number in range(nodes)]

    def run(self, duration_us: int) -> None:
        self.scheduler.run_until(self.scheduler.now + duration_us)

    # --- faults ----------------------------------------------------------------------------------------
    def kill(self, number: int) -> None:
        self.nodes[number].is_alive = False
        self._died_at[number] = self.scheduler.now

    def restart(self, number: int) -> None:
        self._died_at.pop(number)
        self.nodes[number] = GossipNode(self, number, self.nodes[number].boot + 1)

    def pause(self, number: int, duration_us: int) -> None:
        self.nodes[number].paused_until = self.scheduler.now + duration_us

    def separate(self, numbers: Collection[int]) -> None:
        """Disconnect these nodes from the others; an empty collection connects all again."""
        self._group = [int(number in numbers) for number in range(len(self.nodes))]

    # --- the network -----------------------------------------------------------------------------------
    def send(self, sender: GossipNode, to: bytes, message: Message) -> None:
        number = self._numbers[to]
        if self._group[sender.number] != self._group[number] or self.scheduler.chance(self.loss):
            return
        self.scheduler.after(
            self.scheduler.between(*DELAY_US), self._deliver, self.ids[sender.number], number, message
        )

    def _deliver(self, sender: bytes, number: int, message: Message) -> None:
        if self.nodes[number].is_alive:
            self.nodes[number].receive(sender, message)

    # --- results ---------------------------------------------------------------------------------------
    def state_changed(self, observer: GossipNode, change: StateChanged) -> None:
        number = self._numbers[change.node]
        is_separated = self._group[observer.number] != self._group[number]
        if change.after is State.UNREACHABLE and number not in self._died_at and not is_separated:
            self.wrong.append((self.scheduler.now, observer.number, number))

    def run_until_known(self, state: State, numbers: Collection[int], limit_us: int) -> int | None:
        """Run until all living nodes have this state of these nodes. Returns the time that it took, with an
        accuracy of 10 ms; None if the limit was reached first."""
        started = self.scheduler.now
        while self.scheduler.now - started <= limit_us:
            self.run(10 * MS)
            if all(
                observer.membership.state(self.ids[number]) is state
                for observer in self.nodes
                if observer.is_alive
                for number in numbers
                if number != observer.number
            ):
                return self.scheduler.now - started
        return None
