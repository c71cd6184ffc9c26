"""Simulated clients. Each sends one request at a time to any node, and retries as real clients do."""

from functools import partial
from typing import Any, Final

from cluster.partition.apply import Applied
from cluster.partition.commands import FEATURE_LEVEL, Declined, Execute
from cluster.routing.forwarding_state import State
from cluster.simulation.interfaces import NodeView, WorldView
from cluster.simulation.scheduler import MS
from cluster.simulation.traffic import Client, Download, Read, Step, Upload, Write

RETRY_DELAY_MS: Final = (50, 400)
HOP_US: Final = (100, 2_000)  # between a client and a node
RESPONSE_TIMEOUT_MS: Final = 12_000


class Session:
    """The requests of one client. `number` counts its attempts; responses to earlier attempts are ignored."""

    def __init__(self, world: WorldView, client: Client, pause_ms: int) -> None:
        self.world = world
        self.scheduler = world.scheduler
        self.client = client
        self.idle = True
        self._pause_ms = pause_ms
        self._number = 0
        self._step: Step | None = None
        self._id = b""
        self._node: NodeView | None = None
        self._life = 0
        self.scheduler.after(self.scheduler.between(0, 2 * pause_ms) * MS, self._next)

    def _next(self) -> None:
        if self.world.is_ending:
            self._step = None
            self.idle = True
            return
        self.idle = False
        self._step = self.client.next(self.scheduler.now)
        self._id = self.scheduler.draw_bytes(16)
        self._try()

    def _rest(self) -> None:
        self.idle = True
        self.scheduler.after(int(self.scheduler.random.expovariate(1 / self._pause_ms) * MS), self._next)

    def _again(self) -> None:
        self.world.history.retried += 1
        self._number += 1
        self._node = None
        self.scheduler.after(self.scheduler.between(*RETRY_DELAY_MS) * MS, self._try_again, self._number)

    def _try_again(self, number: int) -> None:
        if number == self._number:
            self._try()

    def _try(self) -> None:
        living = [node for node in self.world.nodes if node.alive]
        if not living:
            self._again()
            return
        self._number += 1
        node = self._node = living[self.scheduler.between(0, len(living) - 1)]
        self._life = node.life
        self.scheduler.after(self._hop(), self._arrive, node, node.life, self._number)
        self.scheduler.after(RESPONSE_TIMEOUT_MS * MS, self._broken, self._number)

    def _hop(self) -> int:
        return self.scheduler.between(*HOP_US)

    def node_died(self, node: NodeView) -> None:
        if node is self._node and not self.idle:
            self.scheduler.after(self._hop(), self._broken, self._number)

    def _broken(self, number: int) -> None:
        if number != self._number or self.idle:
            return
        self._number += 1
        self._node = None
        if isinstance(self._step, Write) and not self._step.scope:
            self._unsettled()
        elif self._step is not None:
            self._again()

    def _arrive(self, node: NodeView, life: int, number: int) -> None:
        step = self._step
        if not node.alive or node.life != life or number != self._number or step is None:
            return
        if self.scheduler.now < node.stalled_until:
            self.scheduler.after(node.wakes_in(), self._arrive, node, life, number)
            return
        if not isinstance(step, Write):
            saw = partial(self._reply, node, life, number, self._saw)
            failed = partial(self._reply, node, life, number, self._failed)
            match step:
                case Read():
                    node.service.read(step.partition, step.look, saw, failed)
                case Upload():
                    node.service.blobs.upload(step.digest, step.size, step.index, saw, failed)
                case Download():
                    node.service.blobs.download(step.digest, saw, failed)
            return
        random = self.scheduler.draw_bytes(16)
        command = Execute(
            node.clock_ms() + step.ahead_ms, FEATURE_LEVEL, random, step.scope, self._id, b"", step.body
        )
        ended = partial(self._reply, node, life, number, self._ended)
        node.service.execute(step.partition, command, ended)

    def _reply(self, node: NodeView, life: int, number: int, take: Any, *arguments: Any) -> None:
        if node.life == life:
            self.scheduler.after(self._hop(), self._take, number, take, arguments)

    def _take(self, number: int, take: Any, arguments: tuple[Any, ...]) -> None:
        if number == self._number:
            self._number += 1
            self._node = None
            take(*arguments)

    # --- responses -----------------------------------------------------------------------------------------
    def _ended(self, state: State, applied: Applied | None) -> None:
        step = self._step
        assert isinstance(step, Write)
        history = self.world.history
        if applied is not None:
            history.answered += 1
            history.refused += isinstance(applied.outcome, Declined)
            self.world.invariants.answered(step.partition, applied.index)
            self.scheduler.note(f"{step.name} in {step.partition}:{applied.index} has a response")
            self.client.answered(step, applied.outcome, self.scheduler.now)
            self._rest()
        elif state is State.OUTCOME_UNKNOWN:
            if step.scope:
                self._again()
            else:
                self._unsettled()
        else:
            history.unavailable += 1
            self._again()

    def _unsettled(self) -> None:
        assert self._step is not None
        self.world.history.unsettled += 1
        self.scheduler.note(f"the outcome of {self._step.name} is unknown")
        self.client.unsettled(self._step, self.scheduler.now)
        self._rest()

    def _saw(self, seen: Any) -> None:
        assert self._step is not None
        self.world.history.reads += 1
        self.client.answered(self._step, seen, self.scheduler.now)
        self._rest()

    def _failed(self) -> None:
        self._again()
