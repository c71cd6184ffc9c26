"""Injects faults into a history, and ends each after a while. There are several fault profiles, because each
finds bugs that the others miss."""

from collections.abc import Callable
from functools import partial
from typing import Final, NamedTuple

from cluster.raft.ready import ChangeRefused, NotLeader
from cluster.simulation.history import MINIMUM_PER_MINUTE
from cluster.simulation.interfaces import NodeView, WorldView
from cluster.simulation.network import FAIR, WEATHERS
from cluster.simulation.scheduler import MS, SECOND

_MIXED: Final = (
    *("kill", "kill", "kill", "kill_leader", "kill_leader", "kill_many"),
    *("cut_one", "cut_one", "cut_one_way", "cut_pair", "split", "weather", "weather"),
    *("jump", "stall", "slow_disk", "full_disk", "transfer", "lose_disk", "remove", "copy", "calm"),
    *("damage_file", "damage_file"),
)


class FaultProfile(NamedTuple):
    every_ms: int  # between two faults, on average
    kinds: tuple[str, ...]  # methods of `Faults`, drawn with equal chances


PROFILES: Final = {
    "mixed": FaultProfile(1_500, _MIXED),
    "mixed, frequent": FaultProfile(900, _MIXED),
    "mixed, very frequent": FaultProfile(600, _MIXED),
    "crashes": FaultProfile(
        700, ("kill", "kill_leader", "kill_leader", "kill_many", "slow_disk", "transfer", "calm", "lose_disk")
    ),
    "partitions": FaultProfile(
        900,
        (
            *("cut_one", "cut_one_way", "cut_one_way", "cut_pair", "split"),
            *("weather", "stall", "transfer", "remove"),
        ),
    ),
    "disks": FaultProfile(
        1_000,
        (
            *("kill", "kill_leader", "full_disk", "full_disk", "slow_disk", "failed_sync"),
            *("jump", "stall", "weather", "copy", "calm", "damage_file", "damage_file"),
        ),
    ),
    # Not drawn by seeds: these repeat one situation, to find one kind of bug quickly.
    "none": FaultProfile(0, ()),
    "isolated leaders": FaultProfile(1_500, ("cut_leader",)),
    "transfers": FaultProfile(200, ("transfer", "transfer", "transfer", "weather")),
    "rival candidates": FaultProfile(100, (*("transfer",) * 8, "slow_disk", "weather")),
    "hanging disks": FaultProfile(2_500, ("hang_disk",)),
    "damaged files": FaultProfile(150, ("damage_file",)),
}
DRAWN: Final = tuple(PROFILES)[:6]
QUIET_MS: Final = 2_500  # without faults, at the beginning
DOWN_MS: Final = (50, 6_000)
DEPOSED_MS: Final = (1_500, 3_500)  # long enough for the other nodes to elect a new leader
CUT_MS: Final = (100, 7_000)
WAITS_FOR_REPLICATION: Final = 0.3  # share of the faults that need it
REPLICATION_MS_MAX: Final = 8_000
ONLY_THE_LOOP: Final = 0.3  # share of the stalls in which the other threads go on
CALM_MS: Final = (2_000, 8_000)
TOP_UP_AT: Final = 0.9  # share of a history after which missing faults are added


class Faults:
    def __init__(self, world: WorldView) -> None:
        self.world = world
        self.scheduler = world.scheduler
        drawn = DRAWN[self.scheduler.between(0, len(DRAWN) - 1)]
        self._every_ms, self._kinds = PROFILES[world.options.faults or drawn]
        self._ended = False
        self._calm_until = 0
        if self._kinds:
            self.scheduler.after(QUIET_MS * MS, self._next)
        if not world.options.faults:
            self.scheduler.after(int(TOP_UP_AT * world.options.seconds * SECOND), self._top_up)

    def end(self) -> None:
        self._ended = True

    def _next(self) -> None:
        if self._ended:
            return
        kind = self.scheduler.random.choice(self._kinds)
        if self.scheduler.now >= self._calm_until or kind in ("lose_disk", "remove", "copy"):
            getattr(self, kind)()
        self.scheduler.after(int(self.scheduler.random.expovariate(1 / self._every_ms) * MS), self._next)

    def _top_up(self) -> None:
        """Freeze nodes if the history has too few faults, because calm periods may follow each other."""
        least = MINIMUM_PER_MINUTE["faults"] * self.world.options.seconds // 60
        while not self._ended and self.world.history.faults < least:
            self.stall()

    def _later(self, span: tuple[int, int], call: partial[None]) -> None:
        self.scheduler.after(self.scheduler.between(*span) * MS, self._unless_ended, call)

    def _unless_ended(self, call: partial[None]) -> None:
        if not self._ended:
            call()

    def _living(self) -> list[NodeView]:
        return [node for node in self.world.nodes if node.alive]

    def _any(self) -> NodeView:
        return self.scheduler.random.choice(self.world.nodes)

    # --- nodes ---------------------------------------------------------------------------------------------
    def kill(self) -> None:
        living = self._living()
        if living:
            self._kill(self.scheduler.random.choice(living))

    def kill_leader(self) -> None:
        number = self.scheduler.random.choice(self.world.partitions)
        for node in self._living():
            if node.service.leads(number):
                self._kill(node)
                return

    def kill_many(self) -> None:
        living = self._living()
        for node in self.scheduler.random.sample(living, self.scheduler.between(0, len(living))):
            self._kill(node)

    def lose_disk(self) -> None:
        self._when_replicated(lambda: self.world.operators.replace(self._any(), kill=True))

    def remove(self) -> None:
        self._when_replicated(lambda: self.world.operators.replace(self._any(), kill=False))

    def copy(self) -> None:
        if self.world.operators.may_copy():
            self.world.operators.copy(self._any())

    def _when_replicated(self, call: Callable[[], None]) -> None:
        """Call this if the cluster can lose a node. While admins change the layout, that is rare, so pause
        them and other faults now and then, and wait for it."""
        if self.world.operators.may_lose():
            call()
        elif self.world.options.operations_ms and self.scheduler.chance(WAITS_FOR_REPLICATION):
            until = self.scheduler.now + REPLICATION_MS_MAX * MS
            self._calm_until = self.world.layout_operations.paused_until = until
            self._wait_until_replicated(until, call)

    def _wait_until_replicated(self, until: int, call: Callable[[], None]) -> None:
        if self._ended or self.scheduler.now >= until:
            return
        if self.world.operators.may_lose():
            self._calm_until = self.world.layout_operations.paused_until = 0
            call()
        else:
            self.scheduler.after(SECOND // 2, self._wait_until_replicated, until, call)

    def calm(self) -> None:
        """Pause most faults for a while, so that longer operations can complete."""
        self._calm_until = self.scheduler.now + self.scheduler.between(*CALM_MS) * MS

    def _kill(self, node: NodeView) -> None:
        self.world.kill(node)
        self._later(DOWN_MS, partial(self._start, node))

    def _start(self, node: NodeView) -> None:
        if not node.alive and node in self.world.nodes:
            node.start()

    def stall(self) -> None:
        node = self._any()
        self.world.history.stalls += 1
        duration = self.scheduler.between(100, 4_000) * MS
        if self.scheduler.chance(ONLY_THE_LOOP):
            node.block_loop(duration)
        else:
            node.stalled_until = self.scheduler.now + duration
            self.scheduler.note(f"{node} is frozen")

    def jump(self) -> None:
        node = self._any()
        self.world.history.jumps += 1
        node.clock_off_ms = self.scheduler.between(-20_000, 20_000)
        node.clock_rate = self.scheduler.random.uniform(0.8, 1.25)
        self.scheduler.note(f"the clock of {node} jumps")

    # --- disks ---------------------------------------------------------------------------------------------
    def slow_disk(self) -> None:
        node = self._any()
        node.disk_is_slow = True
        self.scheduler.note(f"{node} has a slow disk")
        self._later(CUT_MS, partial(self._good_disk, node))

    def hang_disk(self) -> None:
        """Block the node's syncs, and so its Raft thread. Its event loop goes on answering, and does not
        learn of new leaders."""
        node = self._any()
        node.disk_hangs_until = self.scheduler.now + self.scheduler.between(*DEPOSED_MS) * MS
        self.scheduler.note(f"the disk of {node} hangs")

    def failed_sync(self) -> None:
        """Make the node's next sync fail. The disk works again after the next start."""
        node = self._any()
        node.disk.journal.fail()
        self.scheduler.note(f"the disk of {node} fails")
        self._later(DOWN_MS, partial(self._start, node))

    def damage_file(self) -> None:
        """Damage a blob on one node. All owners have it, so that one copy can be lost."""
        node, invariants = self._any(), self.world.blob_invariants
        digests = [digest for digest in node.disk.blobs if invariants.is_complete(digest)]
        if digests:
            digest = self.scheduler.random.choice(digests)
            self.world.history.damaged += 1
            invariants.damage(node, digest)
            self.scheduler.note(f"{node} has a damaged blob {digest.hex()[:8]}")

    def full_disk(self) -> None:
        node = self._any()
        self.world.history.full += 1
        node.disk.journal.disk_full = True
        self.scheduler.note(f"{node} has a full disk")
        self._later(CUT_MS, partial(self._good_disk, node))

    def _good_disk(self, node: NodeView) -> None:
        node.disk_is_slow = False
        node.disk.journal.disk_full = False

    # --- the network ---------------------------------------------------------------------------------------
    def cut_one(self) -> None:
        isolated = self._any().number
        others = self._others(isolated)
        self._cut({(isolated, other) for other in others} | {(other, isolated) for other in others})

    def cut_leader(self) -> None:
        """Disconnect a leader. For a while it still acts as the leader, although the other nodes elect a new
        one."""
        number = self.scheduler.random.choice(self.world.partitions)
        for node in self._living():
            if node.service.leads(number):
                others = self._others(node.number)
                ways = {(node.number, other) for other in others} | {(other, node.number) for other in others}
                self._cut(ways, DEPOSED_MS)
                return

    def cut_one_way(self) -> None:
        isolated = self._any().number
        others = self._others(isolated)
        if self.scheduler.chance(0.5):
            self._cut({(isolated, other) for other in others})
        else:
            self._cut({(other, isolated) for other in others})

    def _others(self, excluded: int) -> list[int]:
        return [node.number for node in self.world.nodes if node.number != excluded]

    def cut_pair(self) -> None:
        first = self._any().number
        for other in self._others(first)[:1]:
            self._cut({(first, other), (other, first)})

    def split(self) -> None:
        numbers = [node.number for node in self.world.nodes]
        self.scheduler.random.shuffle(numbers)
        size = self.scheduler.between(0, len(numbers))
        here, there = numbers[:size], numbers[size:]
        self._cut({(a, b) for a in here for b in there} | {(b, a) for a in here for b in there})

    def _cut(self, ways: set[tuple[int, int]], span: tuple[int, int] = CUT_MS) -> None:
        self.world.history.cuts += 1
        self.world.network.cuts |= ways
        self.scheduler.note(f"cut {sorted(ways)}")
        self._later(span, partial(self._heal, ways))

    def _heal(self, ways: set[tuple[int, int]]) -> None:
        self.world.network.cuts -= ways

    def weather(self) -> None:
        self.world.history.storms += 1
        self.world.network.weather = self.scheduler.random.choice(WEATHERS)
        self.scheduler.note(f"weather {self.world.network.weather}")
        self._later(CUT_MS, partial(self._fair))

    def _fair(self) -> None:
        self.world.network.weather = FAIR

    # --- leadership ----------------------------------------------------------------------------------------
    def transfer(self) -> None:
        number = self.scheduler.random.choice(self.world.partitions)
        for node in self._living():
            if node.service.leads(number):
                target = self.scheduler.random.choice(node.groups.configuration(number).voters)
                node.put(partial(self._transfer, node, number, target))

    def _transfer(self, node: NodeView, number: int, target: bytes) -> None:
        try:
            node.groups.transfer(number, target)
            self.world.history.transfers += 1
        except (NotLeader, ChangeRefused):
            pass  # the group cannot transfer its leadership now, so this fault does not happen
