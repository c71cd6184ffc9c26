"""Runs `cluster.gossip.fan_out` on many nodes in virtual time, with loss and dying relays.

    cluster = FanOutCluster(1000, zones=10, seed=1)
    cluster.commit()                    # the leader commits one entry
    cluster.run(SECOND)

There is one partition with three voters. Raft is reduced to its result: the other voters learn of a committed
entry a moment after the leader.
"""

from typing import Final

from cluster.gossip.fan_out import Deliver, Effect, FanOut, Group, Send, Supply
from cluster.gossip.relay_messages import Message, Relay, Run
from cluster.peers.messages import encode
from cluster.simulation.scheduler import MS, Scheduler

PARTITION: Final = 7
TERM: Final = 3
VOTERS: Final = 3
DELAY_US: Final = (200, 1_200)  # one way: minimum and maximum


class Receiver:
    """One node with its log. It is a `cluster.gossip.fan_out.Logs`."""

    partitions = (PARTITION,)

    def __init__(self, cluster: FanOutCluster, number: int) -> None:
        self.number = number
        self.id = cluster.scheduler.draw_bytes(16)
        self.is_alive = True
        self.log: list[bytes] = []
        self.delivered_at: list[int] = []
        self.received = 0  # messages with entries
        self.sent = 0  # … that it sent
        self.sent_bytes = 0  # of all messages
        random = cluster.scheduler.random
        self.voters: tuple[bytes, ...] = ()
        self.fan_out = FanOut(self.id, self, lambda n: int(random.random() * n), 0)

    def commit_index(self, partition: int) -> int:
        return len(self.log)

    def group(self, partition: int) -> Group:
        return Group(self.voters, self.voters[0])


class FanOutCluster:
    """The leader is the first node. `loss`: the part of the messages that get lost."""

    def __init__(self, nodes: int, *, zones: int, seed: int, loss: float = 0.0) -> None:
        self.scheduler = Scheduler(seed)
        self.loss = loss
        self.nodes = [Receiver(self, number) for number in range(nodes)]
        self.committed_at: list[int] = []
        self._zones = zones
        self._by_id = {node.id: node for node in self.nodes}
        self.update_views()
        for node in self.nodes:
            self._schedule_tick(node)

    def run(self, duration_us: int) -> None:
        self.scheduler.run_until(self.scheduler.now + duration_us)

    def update_views(self) -> None:
        """Tell all nodes which ones are alive, as membership does a moment after a failure."""
        zones = {node.id: f"zone-{node.number % self._zones}" for node in self.nodes if node.is_alive}
        voters = tuple(node.id for node in self.nodes[:VOTERS])
        for node in self.nodes:
            node.voters = voters
            node.fan_out.set_nodes(zones)

    def commit(self, entry: bytes = b"post") -> None:
        """Commit an entry on the leader."""
        self.committed_at.append(self.scheduler.now)
        run = Run(PARTITION, len(self.committed_at), TERM, [entry])
        for node in self.nodes[:VOTERS]:
            delay = 0 if node is self.nodes[0] else self.scheduler.between(*DELAY_US)
            self.scheduler.after(delay, self._commit_on, node, run)

    def _commit_on(self, node: Receiver, run: Run) -> None:
        if run.first != len(node.log) + 1:  # Raft delivers entries in order
            self.scheduler.after(DELAY_US[0], self._commit_on, node, run)
            return
        self._append(node, run)
        self._take(node, node.fan_out.committed([run]))

    def _append(self, node: Receiver, run: Run) -> None:
        assert run.first == len(node.log) + 1
        node.log += run.entries
        node.delivered_at += [self.scheduler.now] * len(run.entries)

    # --- effects and messages --------------------------------------------------------------------------
    def _take(self, node: Receiver, effects: list[Effect]) -> None:
        for effect in effects:
            match effect:
                case Send(to, message):
                    self._send(node, to, message)
                case Deliver(run):
                    self._append(node, run)
                case Supply(to, _, first, last):
                    self._send(node, to, Relay((Run(PARTITION, first, TERM, node.log[first - 1 : last]),)))
        self._schedule_tick(node)

    def _send(self, node: Receiver, to: bytes, message: Message) -> None:
        node.sent += isinstance(message, Relay)
        node.sent_bytes += len(encode(message))
        if not self.scheduler.chance(self.loss):
            self.scheduler.after(
                self.scheduler.between(*DELAY_US), self._deliver, node.id, self._by_id[to], message
            )

    def _deliver(self, sender: bytes, node: Receiver, message: Message) -> None:
        if node.is_alive:
            node.received += isinstance(message, Relay)
            self._take(node, node.fan_out.receive(sender, message, self.scheduler.now // MS))

    def _schedule_tick(self, node: Receiver) -> None:
        at = max(node.fan_out.next_deadline() * MS, self.scheduler.now)
        self.scheduler.after(at - self.scheduler.now, self._tick, node)

    def _tick(self, node: Receiver) -> None:
        if node.is_alive and node.fan_out.next_deadline() * MS <= self.scheduler.now:
            self._take(node, node.fan_out.tick(self.scheduler.now // MS))

    # --- results ---------------------------------------------------------------------------------------
    def delays_us(self) -> list[int]:
        """Return, in order, how long each entry took to each living node. All must have all entries."""
        delays: list[int] = []
        for node in self.nodes:
            if node.is_alive:
                assert len(node.log) == len(self.committed_at), f"node {node.number} lacks entries"
                delays += [at - start for at, start in zip(node.delivered_at, self.committed_at, strict=True)]
        return sorted(delays)
