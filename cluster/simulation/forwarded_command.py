"""A client's command from its arrival at a node to its result, in virtual time.

The command is sent to the leader. If the response is lost, the entries that this node applies show the
outcome. The states are those of `cluster.routing.forwarding_state`, which `cluster.routing.forwarding` uses
in production.
"""

from functools import partial
from typing import Final

from cluster.partition import commands
from cluster.partition.apply import Applied
from cluster.partition.commands import Execute
from cluster.raft.ready import Lost, NotLeader
from cluster.replication.waiters import Overloaded, StorageFull, Tracking
from cluster.routing.forwarding_state import (
    FINAL_STATES,
    LEADERLESS_TIMEOUT_MS,
    WRITE_TIMEOUT_MS,
    Event,
    ForwardingState,
    State,
)
from cluster.simulation.interfaces import Done, Ended, Failed, ServiceView
from cluster.simulation.scheduler import MS

SEEK_INTERVAL_MS: Final = 40  # between two checks whether there is a leader


class LinkLost(Exception):
    """The request was sent, but there will be no response."""


class Unreachable(Exception):
    """The request was not sent."""


def event_of(error: Exception) -> Event:
    match error:
        case NotLeader():
            return Event.NOT_LEADER
        case Unreachable():
            return Event.UNREACHABLE
        case Lost():
            return Event.LOST
        case LinkLost():
            return Event.LINK_LOST
        case Overloaded():
            return Event.OVERLOADED
        case StorageFull():
            return Event.FULL
    return Event.UNKNOWN


class ForwardedCommand:
    def __init__(self, service: ServiceView, partition: int, command: Execute, ended: Ended) -> None:
        """`ended` is called once, with the final state and the result, if there is one."""
        self.progress = ForwardingState()
        self._service = service
        self._partition = partition
        self._command = command
        self._data = commands.encode(command)
        self._ended = ended
        self._tracking: Tracking | None = None
        self._outcome: Applied | Exception | None = None  # as seen in the entries applied here
        self._leaderless_since: int | None = None
        self._attempts = 0
        self._is_remote = False  # whether the last attempt was sent to another node
        service.node.after(WRITE_TIMEOUT_MS * MS, self._on, Event.DEADLINE, None)
        self._seek()

    def _seek(self) -> None:
        """Look for a leader, repeatedly until there is a result."""
        if self.progress.state in FINAL_STATES:
            return
        service = self._service
        leader = service.leader(self._partition)
        now = service.node.scheduler.now
        if leader is not None:
            self._leaderless_since = None
        elif self._leaderless_since is None:
            self._leaderless_since = now
        elif now - self._leaderless_since >= LEADERLESS_TIMEOUT_MS * MS:
            self._on(Event.NO_LEADER, None)
            return
        if self.progress.state is State.SEEKING and leader is not None:
            self._send(leader)
        elif self.progress.state is State.PENDING and self._is_deposed():
            self._on(Event.LINK_LOST, None)
            self._resolve()
        service.node.after(SEEK_INTERVAL_MS * MS, self._seek)

    def _is_deposed(self) -> bool:
        """Return whether the command was sent to another node that no longer leads. Then this node does not
        wait for the response, because the entries that it applies will show the outcome."""
        tracking = self._tracking
        return (
            self._is_remote
            and tracking is not None
            and self._service.status(self._partition).term > tracking.term
        )

    def _send(self, leader: bytes) -> None:
        service, partition = self._service, self._partition
        term = service.status(partition).term
        self._attempts += 1
        attempt = self._attempts
        self.progress.on(Event.LEADER)
        self._forget()
        settle = partial(self._settle, attempt)
        self._tracking = service.outcomes.track(partition, self._command.id, term, settle)
        done, failed = partial(self._done, attempt), partial(self._failed, attempt)
        self._is_remote = leader != service.node.id
        if not self._is_remote:
            service.accept(partition, term, self._data, done, failed)
        else:
            service.node.world.history.forwarded += 1
            self._forward(leader, term, done, failed)

    def _forward(self, leader: bytes, term: int, done: Done, failed: Failed) -> None:
        self._service.calls.call(leader, "propose", (self._partition, term, self._data), done, failed)

    def _done(self, attempt: int, applied: Applied) -> None:
        if attempt == self._attempts:
            self._on(Event.APPLIED, applied)

    def _failed(self, attempt: int, error: Exception) -> None:
        if attempt == self._attempts and self.progress.state is State.PENDING:
            self._on(event_of(error), None)
            self._resolve()

    def _settle(self, attempt: int, outcome: Applied | Exception) -> None:
        if attempt == self._attempts and self._outcome is None:
            self._outcome = outcome
            self._resolve()

    def _resolve(self) -> None:
        """Use the outcome seen here if the response was lost."""
        outcome = self._outcome
        if self.progress.state is not State.UNRESOLVED or outcome is None:
            return
        if isinstance(outcome, Applied):
            self._on(Event.APPLIED, outcome)
        else:
            self._on(event_of(outcome), None)

    def _on(self, event: Event, applied: Applied | None) -> None:
        if self.progress.state in FINAL_STATES:
            return
        state = self.progress.on(event)
        if state in FINAL_STATES:
            self._forget()
            self._ended(state, applied)

    def _forget(self) -> None:
        self._outcome = None
        if self._tracking is not None:
            self._service.outcomes.forget(self._tracking)
            self._tracking = None
