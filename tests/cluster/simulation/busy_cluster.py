"""A simulated cluster without faults, whose clients take the steps of a like as fast as they are answered.

A like confirms the session in the user's partition, executes a command in that of the post, and waits until
its message has arrived in the first one. Here the message pays 1, so the balances count the likes.
"""

from cluster.partition.commands import FEATURE_LEVEL, Execute
from cluster.partition.keys import INBOX_CURSORS, InboxCursorKey
from cluster.simulation.build import PRODUCTION
from cluster.simulation.network import Weather
from cluster.simulation.options import Options
from cluster.simulation.scheduler import MS, SECOND
from cluster.simulation.world import World
from node.simulation.workload import SocialApplication
from tests.cluster.bank_machine import Bank, balance, encode


class BankApplication(SocialApplication):
    def machine(self):
        return Bank()


class BusyCluster:
    def __init__(self, seed=1, partitions=8, build=PRODUCTION):
        options = Options(
            nodes=3, seconds=0, partitions=partitions, clients=0, faults="none", eager_beats=False
        )
        self.world = world = World(seed, BankApplication(), options, build)
        world.network.weather = Weather(stragglers=0)  # links keep the order
        self.partitions = range(partitions)
        self.likes, self.failures, self._is_liking = 0, [], True
        self.settle()
        self.run(4)  # leaderships move to where the layout wants them
        world.is_ending = True  # no more digests are proposed
        self.run(1)
        self.nodes = world.nodes

    def run(self, seconds):
        self.world.scheduler.run_until(self.world.scheduler.now + round(seconds * SECOND))

    def seconds_until(self, condition, step_s=0.01):
        for steps in range(round(60 / step_s)):
            if condition():
                return steps * step_s
            self.run(step_s)
        raise AssertionError("it has not happened within a minute")

    def settle(self):
        """Stop the clients, and wait until all messages are delivered and trimmed."""
        self._is_liking = False
        self.seconds_until(lambda: not any(self.world.build.convergence(self.world).pending()), step_s=0.5)
        self._is_liking = True

    def count(self, name):
        """Return the sum of a field of `RaftCounts`."""
        return sum(getattr(node.replicator.counts, name) for node in self.nodes)

    def leader(self, partition=0):
        (leader,) = [node for node in self.nodes if node.service.leads(partition)]
        return leader

    def others(self, excluded):
        return [node for node in self.nodes if node is not excluded]

    def is_replaced(self, lost):
        others = self.others(lost)
        return all(any(node.service.leads(number) for node in others) for number in self.world.partitions)

    def paid(self, node):
        return sum(balance(node.shard(number).rows, number) for number in self.partitions)

    # --- clients -------------------------------------------------------------------------------------------
    def start_clients(self, count, nodes=None, pause_s=0.0):
        nodes = nodes or self.nodes
        for number in range(count):
            self._like(nodes[number % len(nodes)], round(pause_s * SECOND))

    def pay(self, node, source, destination, ended=lambda state, applied: None):
        random = self.world.scheduler.draw_bytes(32)
        body = encode(["tell", destination, "pay", 1])
        command = Execute(node.clock_ms(), FEATURE_LEVEL, random[:16], 0, random[16:], b"", body)
        node.service.execute(source, command, ended)

    def _like(self, node, pause):
        home, post = self.world.scheduler.random.sample(self.partitions, 2)

        def write(_session=None):
            self.pay(node, post, home, ended)

        def ended(state, applied):
            if applied is None:
                return self.failures.append(state)
            self.likes += 1
            return wait_for(applied.sent[0].delivery.sequence)

        def wait_for(sequence):
            shard = node.shard(home)
            cursor = INBOX_CURSORS.get(shard.rows.last_commit(), InboxCursorKey(home, post))
            if cursor is None or cursor.sequence < sequence:
                node.service.reached(home, shard.committed[home] + 1, lambda: wait_for(sequence))
            else:
                node.after(MS + pause, self._like, node, pause)

        if self._is_liking:
            node.service.read(home, lambda rows: None, write, write)
