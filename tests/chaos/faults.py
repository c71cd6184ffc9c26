"""The faults. Each one lasts for a while, and then the cluster must recover.

A majority of the voters survives every fault except `cut_in_two` and `kill_all`, during which writes pause
and nothing may be lost.
"""

import os
import subprocess
from dataclasses import dataclass

import trio

from tests.chaos.processes import wipe

RECOVERY_TIMEOUT_S = 60.0  # for every group to elect a leader and all replicas to catch up
# An empty node fetches all rows and five files of each post. This is enough for five busy nodes on two cores.
REFILL_S_PER_POST = 0.06
DURATION_S = (2.0, 6.0)


@dataclass
class Impact:
    """How much a fault slowed the clients down, from its begin until the cluster had recovered."""

    name: str
    lasted_s: float
    write_s: float  # the time of the slowest write
    read_s: float
    operations: int
    trail: tuple  # the attempts of the slowest write, with their errors


class Faults:
    recovery_s = RECOVERY_TIMEOUT_S

    def __init__(self, cluster, clients, rng):
        self.cluster, self.clients, self.rng = cluster, clients, rng
        self.impacts = []

    async def bring(self, name):
        """Cause one fault, and wait until the cluster has recovered and worked for a moment."""
        history = self.clients.history
        began = trio.current_time()
        await getattr(self, name)()
        self.cluster.proxy.heal()
        refill_s = REFILL_S_PER_POST * len(history.posts) if name == "wiped_disk" else 0
        await self.cluster.healthy(self.recovery_s + refill_s)
        # An operation that began during the fault counts for it, even if it ends later.
        await trio.sleep(0.5)
        ended = trio.current_time()
        operations = sum(span.kind == "write" and began <= span.ended <= ended for span in history.spans)
        write, read = history.worst("write", began, ended), history.worst("read", began, ended)
        self.impacts.append(
            Impact(
                name,
                ended - began,
                write.ended - write.began,
                read.ended - read.began,
                operations,
                write.trail,
            )
        )
        return self.impacts[-1]

    async def _lasts(self):
        await trio.sleep(self.rng.uniform(*DURATION_S))

    def _one(self):
        return self.rng.choice(self.cluster.up)

    async def _in_thread(self, work, *arguments):
        return await trio.to_thread.run_sync(work, *arguments)

    # --- processes -------------------------------------------------------------------------------------
    async def kill_and_restart(self):
        """Kills a node with kill -9 at a random moment."""
        node = self._one()
        await self._in_thread(node.kill)
        await self._lasts()
        await self.cluster.start(node)

    async def kill_all(self):
        """Kills all nodes at once, as in a power failure."""
        nodes = self.cluster.up
        for node in nodes:
            await self._in_thread(node.kill)
        async with trio.open_nursery() as nursery:
            for node in nodes:
                nursery.start_soon(self.cluster.start, node)

    async def stop_and_continue(self):
        """Suspends a node with SIGSTOP. Afterwards it continues as if no time had passed."""
        node = self._one()
        node.freeze()
        await self._lasts()
        node.resume()

    async def rolling_restart(self):
        """Stops and restarts each node in turn, and waits for the cluster to recover in between."""
        for node in self.cluster.up:
            code = await self._in_thread(node.process.stop)
            assert code == 0, f"node {node.number} ended with {code}: {node.process.words()[-2000:]}"
            await self.cluster.start(node)
            await self.cluster.healthy(RECOVERY_TIMEOUT_S)

    # --- connections -----------------------------------------------------------------------------------
    async def cut_off_one(self):
        """Closes all connections of a node and refuses new ones."""
        node = self._one()
        self.cluster.proxy.cut(*self.cluster.pairs(node))
        await self._lasts()

    async def hold_one(self):
        """Loses all packets from and to a node without breaking connections."""
        node = self._one()
        self.cluster.proxy.hold(*self.cluster.pairs(node))
        await self._lasts()

    async def one_way(self):
        """Loses all packets that a node sends. It still receives those of the others."""
        node = self._one()
        self.cluster.proxy.hold(*(pair for pair in self.cluster.pairs(node) if pair[0] == node.number))
        await self._lasts()

    async def cut_one_link(self):
        """Disconnects two nodes from each other. All others can reach both."""
        one, other = self.rng.sample(self.cluster.up, 2)
        self.cluster.proxy.cut((one.number, other.number))
        await self._lasts()

    async def slow_wires(self):
        """Delays all data between nodes by 80 ms."""
        nodes = self.cluster.up
        pairs = [(a.number, b.number) for a in nodes for b in nodes if a is not b]
        self.cluster.proxy.delay(0.08, *pairs)
        await self._lasts()

    async def cut_in_two(self):
        """Divides the cluster into two halves, so that writes pause until the connection is restored."""
        nodes = list(self.cluster.up)
        self.rng.shuffle(nodes)
        half = nodes[: len(nodes) // 2]
        self.cluster.proxy.cut(*self.cluster.pairs(*half))
        await self._lasts()

    # --- members and disks -----------------------------------------------------------------------------
    async def wiped_disk(self):
        """Destroys the disk of a node. The node is revoked and joins again under a new identity."""
        node = self._one()
        name = await self._in_thread(lambda: node.status()["node_id"])
        await self._in_thread(node.kill)
        await self._in_thread(wipe, node)
        other = self._one()
        await self.cluster.commanded(other, "cluster", "revoke", name)
        token = (await self.cluster.commanded(other, "cluster", "invite")).strip()
        flags = self.cluster.flags
        await self._in_thread(lambda: node.start("--join", token, flags=flags))

    async def growth(self):
        """Adds a node under load."""
        await self.cluster.join(self._one())

    async def full_disk(self):
        """Fills the file system of one node, and frees the space again."""
        node = next(node for node in self.cluster.up if is_small(node.data))
        filler = node.data.parent / "filler"
        await self._in_thread(_fill, filler)
        await self._lasts()
        filler.unlink()


def is_small(path):
    """Return whether the directory is on a separate, small file system."""
    return os.path.ismount(path.parent)


def _fill(path):
    with open(path, "wb") as file:
        block = bytes(1 << 20)
        while True:
            try:
                os.write(file.fileno(), block)
            except OSError:
                return


def mount_small(path, mib):
    """Mount a tmpfs of this size at `path`. Return False if the user may not mount."""
    path.mkdir(parents=True, exist_ok=True)
    command = ["mount", "-t", "tmpfs", "-o", f"size={mib}m", "heliograph-chaos", str(path)]
    return subprocess.run(command, capture_output=True).returncode == 0


def unmount(path):
    subprocess.run(["umount", "-l", str(path)], capture_output=True)


def impact_table(history, impact):
    """Return a table of the impact of each fault."""
    lines = [f"\n  {'fault':20} {'lasted':>8} {'operations':>10} {'worst write':>12} {'worst read':>11}"]
    lines += [
        f"  {one.name:20} {one.lasted_s:7.1f}s {one.operations:10} {one.write_s:11.2f}s {one.read_s:10.2f}s"
        for one in impact
    ]
    answers = history.answers
    lines.append(
        f"  {history.availability:.2%} of {sum(answers.values())} requests to running nodes were answered "
        f"({answers['refused']} refused, {answers['none']} without an answer), {history.stale} stale; "
        f"{len(history.posts)} posts, {len(history.comments)} comments acknowledged"
    )
    lines += [f"    {times} times: {reason}" for reason, times in history.reasons.most_common(6)]
    return "\n".join(lines)
