"""Forwards a command to the leader of its partition, exactly once, even if leaders and links fail.

`cluster.routing.forwarding_state` decides what to do; this module carries it out. Before a command is sent to
another node, this node begins to watch for it among the commands that it applies (`Engine.watch`). So even
without a response, it learns whether the command took effect.

If this node applies an entry of a later term first, the command is lost. But if only the link to the leader
broke, there may never be a later term. So the commands that a node sends to one leader form a *forwarding
lane* with a random number, until a response is lost. Then the node requests that the leader close the lane
(`CloseLane`), and begins another. The leader accepts nothing more from a closed lane, and returns the index
up to which a replica must apply to see every command that it has accepted from it. Commands that may take
effect twice are simply sent again, without a lane.

A node without a replica asks the present leader instead (`FindOutcome`). That closes the lane, commits an
empty command, after which the lost one can no longer be committed, and looks among its recent results.
"""

import os
from collections import defaultdict
from collections.abc import Callable
from types import TracebackType
from typing import Any, Final, Protocol

import msgspec
import structlog
import trio

from cluster.partition import commands
from cluster.partition.apply import Applied
from cluster.partition.commands import (
    COMMAND_BYTES_MAX,
    Deliver,
    Digest,
    DropDeadLetter,
    Execute,
    Outcome,
    RetryDeadLetter,
    SkipMessages,
    Trim,
)
from cluster.peers.errors import PeerRefused, PeerSilent, PeerUnreachable
from cluster.peers.messages import (
    OVERLOADED,
    UNKNOWN_REQUEST,
    CloseLane,
    FindOutcome,
    Index,
    Propose,
    Proposed,
)
from cluster.portals import without_portal
from cluster.raft.ready import LeaderStatus, Lost, NotLeader
from cluster.replication.engine import Engine, Overloaded, StorageFull
from cluster.replication.multiraft import Unknown
from cluster.replication.waiters import Postponed, TrackedCommand
from cluster.routing import forwarding_state
from cluster.routing.forwarding_state import WRITE_TIMEOUT_MS, Event, ForwardingState, State
from cluster.routing.timeout_log import TimeoutLog

log = structlog.stdlib.get_logger("heliograph.router")

RETRY_DELAY_S: Final = 0.05  # between attempts while no leader is known: short compared to an election
# If a leader was unreachable in two checks within this time, it counts as unreachable in between.
CUT_OFF_CHECK_MS: Final = 1000
CLOSE_LANE_TIMEOUT_S: Final = 2.0  # for one request; then it is repeated
CLOSED_LANES_MAX: Final = 1024  # stored closed lanes; each belonged to a link that broke
DELIVERY_TIMEOUT_S: Final = 1.0  # how long a response waits for the messages of its command
PENDING_MAX: Final = 8192  # commands at the same time; more are rejected, not queued

NO_OP: Final = commands.encode(Trim(()))

# Codes of responses to a proposal that was not accepted, besides OVERLOADED and UNKNOWN_REQUEST.
NOT_LEADER: Final = "not_leader"
LOST: Final = "lost"
STORAGE_FULL: Final = "storage_full"
# Code of a response to an accepted proposal, whose outcome is unknown because a snapshot replaced the log.
OUTCOME_UNKNOWN: Final = "not_known"
CODES: Final = {
    Event.NOT_LEADER: NOT_LEADER,
    Event.LOST: LOST,
    Event.OVERLOADED: OVERLOADED,
    Event.FULL: STORAGE_FULL,
    Event.UNKNOWN: OUTCOME_UNKNOWN,
}
EVENTS: Final = {code: event for event, code in CODES.items() if event is not Event.UNKNOWN} | {
    UNKNOWN_REQUEST: Event.OVERLOADED,
    OUTCOME_UNKNOWN: Event.LINK_LOST,  # the entries applied here may show it
}

# Commands that other nodes may send; only leaders create the others.
Forwarded = Execute | Deliver | Digest | RetryDeadLetter | DropDeadLetter | SkipMessages
_decode_forwarded = msgspec.msgpack.Decoder(Forwarded).decode
_decode_outcome = msgspec.msgpack.Decoder(Outcome).decode
_encode = msgspec.msgpack.Encoder().encode


class Unavailable(Postponed):
    """No majority was available, or there was no response in time. `settled`: the command certainly had no
    effect; otherwise it may have taken effect, or may still do so."""

    def __init__(self, partition: int, after_ms: int, *, settled: bool) -> None:
        effect = "it had no effect" if settled else "it is not known whether it took effect"
        super().__init__(
            f"partition {partition}: the command was not completed within {after_ms / 1000:.1f} s; {effect}"
        )
        self.partition = partition
        self.settled = settled


class CommandEffects(msgspec.Struct, frozen=True):
    """The effects of a command, whichever node applied it first."""

    index: int
    outcome: Outcome
    sent: tuple[tuple[int, int], ...]  # (destination, sequence) of each message
    cursors: dict[int, int]  # inbox cursors by source, after a Deliver
    is_delivered: bool = False  # this and the next as in `Proposed`
    waited_ms: int = 0


class Peers(Protocol):
    """The methods of `cluster.peers.links.Links` that are used here."""

    def reachable(self, node: bytes) -> bool: ...

    def round_trip_s(self, node: bytes) -> float: ...

    async def call(self, node: bytes, request: Any, *, deadline_s: float) -> Any: ...


class _PendingCommand:
    """A context manager for one command: it limits the time, and can cancel the request to a leader."""

    __slots__ = (
        "_forwarding",
        "call",
        "deadline",
        "deadline_event",
        "is_command",
        "partition",
        "scope",
        "stage",
        "started",
        "term",
    )

    def __init__(
        self, forwarding: Forwarding, partition: int, started: int, *, is_command: bool = True
    ) -> None:
        self.is_command = is_command
        self._forwarding = forwarding
        self.partition = partition
        self.started = started
        self.deadline, self.deadline_event = started + WRITE_TIMEOUT_MS, Event.DEADLINE
        self.scope = trio.CancelScope(deadline=self.deadline / 1000)
        self.call: trio.CancelScope | None = None
        self.term = 0  # the term of the request
        self.stage = "finding the leader"  # for the log, if it times out

    def __enter__(self) -> _PendingCommand:
        self._forwarding.pending += self.is_command
        self._forwarding._pending[self.partition].add(self)
        self.scope.__enter__()
        return self

    def __exit__(
        self, kind: type[BaseException] | None, error: BaseException | None, trace: TracebackType | None
    ) -> bool:
        self._forwarding.pending -= self.is_command
        self._forwarding._pending[self.partition].discard(self)
        return self.scope.__exit__(kind, error, trace)

    def update_deadline(self, now: int, leaderless_since: int | None) -> None:
        deadline, self.deadline_event = forwarding_state.deadline_of(now, self.started, leaderless_since)
        if deadline != self.deadline:
            self.deadline = deadline
            self.scope.deadline = deadline / 1000


class Forwarding:
    """The pending commands of one node. All methods must be called in the event loop."""

    def __init__(self, engine: Engine, require_space: Callable[[], None]) -> None:
        self.links: Peers | None = None  # None on a single node
        self.hands_over: Callable[[int], bool] = lambda partition: False  # see Router.on_hand_over
        self.pending = 0  # number of commands without a result
        self.forwarded = 0  # commands sent to other nodes
        self.served = 0  # commands received from other nodes
        self.repeated = 0  # retries
        self.unavailable = 0
        self._serving = 0  # commands of other nodes without a result
        self._engine = engine
        self._timeouts = TimeoutLog(engine)
        self._partitions = frozenset(engine.partitions)
        self._require_space = require_space  # raises StorageFull
        self._lanes: dict[bytes, int] = {}  # leader → number of the current forwarding lane
        self._closed: dict[tuple[bytes, int], None] = {}  # (node, lane), the latest last
        self._pending: defaultdict[int, set[_PendingCommand]] = defaultdict(set)  # by partition
        self._changed: dict[int, trio.Event] = {}
        self._leaderless: dict[int, int] = {}  # partition → since when (ms) no leader is known
        self._unreachable: dict[bytes, tuple[int, int]] = {}  # leader → unreachable since (ms), last check
        engine.on_leader_status(lambda partition, _: self._on_leader_status(partition))
        engine.holdings.leader_listeners.append(self._on_leader_status)
        engine.holdings.reset_listeners.append(self._on_leader_status)

    # --- leaders --------------------------------------------------------------------------------------
    def _on_leader_status(self, partition: int) -> None:
        status = self._engine.leader_status(partition)
        if status.leader is None:
            self._leaderless.setdefault(partition, _now())
        else:
            self._leaderless.pop(partition, None)
        for pending in self._pending.get(partition, ()):
            pending.update_deadline(_now(), self._leaderless_since(partition))
            if pending.call is not None and status.term > pending.term:
                pending.call.cancel()  # it no longer leads, so the entries applied here will show the outcome
        changed = self._changed.pop(partition, None)
        if changed is not None:
            changed.set()

    def leader(self, partition: int) -> LeaderStatus | None:
        """Return the status of the group, if this node leads it or can reach its leader; otherwise None."""
        status = self._engine.leader_status(partition)
        leader = status.leader
        if leader is None or leader == self._engine.me:
            return status if leader else None
        if self.links is None or not self.links.reachable(leader):
            self._note_unreachable(leader)
            return None
        self._unreachable.pop(leader, None)
        return status

    def expects_leader(self, partition: int) -> bool:
        """Return whether the group has lacked a reachable leader so briefly that one may be known soon."""
        since = self._leaderless_since(partition)
        return since is None or _now() - since < forwarding_state.LEADERLESS_TIMEOUT_MS

    def _leaderless_since(self, partition: int) -> int | None:
        """Return since when (ms) the group has had no reachable leader, or None if it has one now."""
        if self.leader(partition) is not None:
            return None
        leader = self._engine.leader_status(partition).leader
        if leader is None:
            return self._leaderless.setdefault(partition, _now())
        return self._unreachable[leader][0]

    def leader_for(self, pending: _PendingCommand) -> LeaderStatus | None:
        """Return what `leader` does, and give the command less time for as long as that is None."""
        status = self.leader(pending.partition)
        if status is None:
            pending.stage = "finding the leader"
        else:
            pending.stage = "leading" if status.leader == self._engine.me else "waiting for the leader"
        pending.update_deadline(_now(), None if status else self._leaderless_since(pending.partition))
        return status

    def _note_unreachable(self, leader: bytes) -> None:
        now = _now()
        since, checked = self._unreachable.get(leader, (now, now))
        self._unreachable[leader] = (since if now - checked < CUT_OFF_CHECK_MS else now, now)

    async def changed(self, partition: int) -> None:
        """Wait until the leader changes, but at most RETRY_DELAY_S."""
        event = self._changed.get(partition)
        if event is None:
            event = self._changed[partition] = trio.Event()
        with trio.move_on_after(RETRY_DELAY_S):
            await event.wait()

    def _begin(self, partition: int) -> _PendingCommand:
        """Return a context manager that limits the time of a command. `deadline_event` is the reason for a
        timeout."""
        if self.pending >= PENDING_MAX:
            raise Overloaded(f"{self.pending} commands are waiting for their leaders")
        self._note_command()
        return _PendingCommand(self, partition, _now())

    def time_limit(self, partition: int) -> _PendingCommand:
        """Return the same limit for a wait that precedes a command."""
        return _PendingCommand(self, partition, _now(), is_command=False)

    def _note_command(self) -> None:
        if self._engine.peers:  # a node without any forms its batches in `ProposalBatches`
            self._engine.beat.command_began(self.pending + self._serving + 1)

    # --- commands that must take effect once ----------------------------------------------------------
    async def execute_once(
        self, partition: int, command: Execute, grows: bool, awaits: int | None = None
    ) -> CommandEffects:
        """Execute a command that must take effect once. `awaits`: as in `Propose`, if another node leads.
        Raises Overloaded, StorageFull, Unavailable, and Stopped of the engine."""
        progress = ForwardingState()
        result: Result = None
        with self._begin(partition) as pending:
            while progress.state not in forwarding_state.FINAL_STATES:
                status = self.leader_for(pending)
                if status is None:
                    await self.changed(partition)
                    continue
                progress.on(Event.LEADER)
                if status.leader == self._engine.me:
                    event, result = await self._propose(partition, commands.encode(command), 0, grows)
                    progress.on(event)
                else:
                    event, result = await self._forward_once(
                        progress, pending, status, command, grows, awaits
                    )
                if event in (Event.NOT_LEADER, Event.UNREACHABLE):
                    await self.changed(partition)
        if progress.state not in forwarding_state.FINAL_STATES:
            progress.on(pending.deadline_event)
        self.repeated += max(0, progress.attempts - 1)
        if isinstance(result, CommandEffects):
            return result
        if progress.state is State.REJECTED and result is not None:
            raise result
        settled = progress.state is State.NO_EFFECT
        raise self.timed_out(pending, settled)

    async def _forward_once(
        self,
        progress: ForwardingState,
        pending: _PendingCommand,
        status: LeaderStatus,
        command: Execute,
        grows: bool,
        awaits: int | None,
    ) -> tuple[Event, Result]:
        """Send the command to the leader. If the response is lost, find out whether the command took
        effect."""
        leader, lane = status.leader or b"", self._lane(status.leader or b"")
        was_held = pending.partition not in self._engine.holdings.absent
        with self._engine.watch(pending.partition, command.id, status.term) as watch:
            pending.term, after = status.term, self._committed_before(pending.partition)
            with trio.CancelScope() as pending.call:
                data = commands.encode(command)
                request = Propose(pending.partition, status.term, data, grows, lane, awaits)
                event, result = await self._call(leader, request)
            if pending.call.cancelled_caught:
                event, result = Event.LINK_LOST, None
            elif event is Event.LINK_LOST and self._lanes.get(leader) == lane:
                del self._lanes[leader]
            pending.call = None
            if progress.on(event) is State.UNRESOLVED:
                holdings, event = self._engine.holdings, Event.UNKNOWN
                if was_held:
                    pending.stage = "resolving a lost response"
                    event, result = await self._resolve(watch, leader, lane)
                if event is Event.UNKNOWN and (holdings.is_distributed or not was_held):
                    if self._lanes.get(leader) == lane:
                        del self._lanes[leader]
                    question = FindOutcome(pending.partition, status.term, lane, command.id, after)
                    event, result = await self._ask_for_outcome(pending, question)
                progress.on(event)
            return event, result

    def _committed_before(self, partition: int) -> int:
        """Return an index of the partition that is committed, as high as this node knows one."""
        holdings = self._engine.holdings
        if partition not in holdings.absent:
            return self._engine.committed_index(partition)
        report = holdings.reports.get(partition)
        return max(holdings.reads_of(partition).shown_index(partition), report.index if report else 0)

    async def _ask_for_outcome(
        self, pending: _PendingCommand, request: FindOutcome
    ) -> tuple[Event, Result]:
        """Find out from the present leader whether the command took effect. Has no timeout."""
        assert self.links is not None
        while True:
            status = self.leader_for(pending)
            try:
                if status is not None and status.leader == self._engine.me:
                    return Event.APPLIED, _effects_in(await self.find_outcome(self._engine.me, request))
                if status is not None and status.leader:
                    response = await self.links.call(status.leader, request, deadline_s=CLOSE_LANE_TIMEOUT_S)
                    return Event.APPLIED, _effects_in(response)
            except (PeerUnreachable, PeerSilent, PeerRefused) as error:
                if isinstance(error, PeerRefused) and error.code in (LOST, OUTCOME_UNKNOWN):
                    return Event.LOST if error.code == LOST else Event.UNKNOWN, None
                log.debug("outcome_not_found", partition=request.partition, reason=str(error))
            await self.changed(request.partition)

    def _lane(self, leader: bytes) -> int:
        lane = self._lanes.get(leader)
        if lane is None:
            lane = self._lanes[leader] = int.from_bytes(os.urandom(8), "big")
        return lane

    async def _resolve(self, watch: TrackedCommand, leader: bytes, lane: int) -> tuple[Event, Result]:
        """Find out from the entries applied here whether the command took effect. Has no timeout."""
        found: tuple[Event, Result] | None = None

        async def observe() -> None:
            nonlocal found
            found = await _outcome_of(watch)
            nursery.cancel_scope.cancel()

        async with trio.open_nursery() as nursery:
            nursery.start_soon(observe)
            index = await self._wait_until_settled(watch, leader, lane)
            if found is None and self._engine.committed_index(watch.partition) < index:
                found = Event.UNKNOWN, None  # the partition has become absent
            nursery.cancel_scope.cancel()
        # All commands accepted from the lane are applied, and this one was not among them.
        return found or (Event.LOST, None)

    async def _wait_until_settled(self, watch: TrackedCommand, leader: bytes, lane: int) -> int:
        """Wait until this node has applied everything that the leader accepted from the lane in this term,
        and return that index. If the term ends first, `watch` finds the outcome."""
        partition, request = watch.partition, CloseLane(watch.partition, watch.term, lane)
        while True:
            links = self.links
            term_ended = self._engine.leader_status(partition).term > watch.term
            if links is not None and links.reachable(leader) and not term_ended:
                try:
                    response = await links.call(leader, request, deadline_s=CLOSE_LANE_TIMEOUT_S)
                except (PeerUnreachable, PeerSilent, PeerRefused) as error:
                    log.debug("lane_not_closed", partition=partition, reason=str(error))
                else:
                    await self._engine.reached(partition, response.indexes[0])
                    return int(response.indexes[0])
            await self.changed(partition)

    # --- commands that may take effect twice ----------------------------------------------------------
    async def execute_repeatable(self, partition: int, command: Forwarded) -> CommandEffects:
        """Execute a command that may take effect twice: repeat it until there is a result. Raises Overloaded,
        StorageFull, Unavailable, Stopped."""
        data = commands.encode(command)
        with self._begin(partition) as pending:
            while True:
                status = self.leader_for(pending)
                result: Result = None
                if status is not None and status.leader == self._engine.me:
                    _, result = await self._propose(partition, data, 0, grows=False)
                elif status is not None:
                    request = Propose(partition, 0, data, grows=False)
                    pending.term = status.term
                    with trio.CancelScope() as pending.call:  # ends when another leader is elected
                        _, result = await self._call(status.leader or b"", request)
                if isinstance(result, CommandEffects):
                    return result
                if result is not None:
                    raise result
                await self.changed(partition)
        raise self.timed_out(pending, settled=False)

    def timed_out(self, pending: _PendingCommand, settled: bool) -> Unavailable:
        self.unavailable += 1
        waited_ms = _now() - pending.started
        stage = pending.stage if pending.is_command else f"confirming earlier writes: {pending.stage}"
        self._timeouts.note(pending.partition, stage, waited_ms)
        return Unavailable(pending.partition, waited_ms, settled=settled)

    # --- one attempt ----------------------------------------------------------------------------------
    async def _propose(self, partition: int, data: bytes, term: int, grows: bool) -> tuple[Event, Result]:
        """Propose the command on this node. Only the leader checks for disk space. A follower without space
        acknowledges nothing, but the majority does not wait for it. A leader without space that is handing
        over its leadership responds as if it no longer led, so that the command goes to the next leader."""
        try:
            if grows:
                self._require_space()
            return Event.APPLIED, _effects_of(await self._engine.propose_encoded(partition, data, term))
        except NotLeader:
            return Event.NOT_LEADER, None
        except Lost:
            return Event.LOST, None
        except Overloaded as overloaded:
            return Event.OVERLOADED, overloaded
        except StorageFull as full:
            if self.hands_over(partition):
                return Event.NOT_LEADER, None
            return Event.FULL, full
        except Unknown:
            return Event.UNKNOWN, None

    async def _call(self, leader: bytes, request: Propose) -> tuple[Event, Result]:
        """Send the command to the leader."""
        assert self.links is not None
        self.forwarded += 1
        try:
            response = await self.links.call(leader, request, deadline_s=WRITE_TIMEOUT_MS / 1000)
        except PeerUnreachable:
            return Event.UNREACHABLE, None
        except PeerSilent:
            return Event.LINK_LOST, None
        except PeerRefused as refused:
            # With an unknown code, the command may have taken effect.
            event = EVENTS.get(refused.code, Event.LINK_LOST)
            if event is Event.NOT_LEADER and refused.leader != leader:
                self._engine.holdings.forget_leader(request.partition, leader)
            if event is Event.OVERLOADED:
                return event, Overloaded(refused.detail)
            return event, StorageFull(refused.detail) if event is Event.FULL else None
        return Event.APPLIED, _effects_in(response)

    @without_portal
    async def serve(self, sender: bytes, request: Propose) -> Proposed:
        """Execute a command for another member, as the leader. Raises PeerRefused."""
        if request.partition not in self._partitions or len(request.command) > COMMAND_BYTES_MAX:
            raise PeerRefused(UNKNOWN_REQUEST, f"partition {request.partition}, {len(request.command)} bytes")
        try:
            _decode_forwarded(request.command)
        except msgspec.DecodeError as error:  # in the log, this command would stop every replica
            raise PeerRefused(UNKNOWN_REQUEST, f"the command cannot be decoded: {error}") from None
        if (sender, request.lane) in self._closed:
            raise PeerRefused(LOST, "the lane is closed")
        self.served += 1
        self._note_command()
        self._serving += 1
        began = _now()
        try:
            event, result = await self._propose(
                request.partition, request.command, request.term, request.grows
            )
        except trio.Cancelled:
            # The sender's time limit began earlier. A request also ends if its link breaks or the term ends.
            if (waited_ms := _now() - began) >= WRITE_TIMEOUT_MS // 2:
                self._timeouts.note(request.partition, "leading for another node", waited_ms)
            raise
        finally:
            self._serving -= 1
        if not isinstance(result, CommandEffects):
            raise self._refusal(request.partition, event, result)
        delivery = await self._wait_for_delivery(request, result)
        return Proposed(
            result.index, _encode(result.outcome), result.sent, tuple(result.cursors.items()), *delivery
        )

    async def _wait_for_delivery(self, request: Propose, effects: CommandEffects) -> tuple[bool, int]:
        """Return `is_delivered` and `waited_ms` of the response, which must still meet its deadline."""
        awaited = [(request.partition, *sent) for sent in effects.sent if sent[0] == request.awaits]
        if not awaited:
            return False, 0
        is_delivered, began = False, _now()
        left_s = max(0.0, trio.current_effective_deadline() - trio.current_time())
        with trio.move_on_after(min(DELIVERY_TIMEOUT_S, left_s / 2)):
            is_delivered = await self._engine.has_delivered(max(awaited))  # they take effect in order
        return is_delivered, _now() - began

    def _refusal(self, partition: int, event: Event, result: Result) -> PeerRefused:
        leader = self._engine.leader_status(partition).leader or b""
        return PeerRefused(CODES[event], str(result or event.value), leader)

    async def close_lane(self, sender: bytes, request: CloseLane) -> Index:
        """Close a lane of another member. The index of an empty command proposed now is above that of every
        command accepted from the lane. Raises PeerRefused."""
        if request.partition not in self._partitions:
            raise PeerRefused(UNKNOWN_REQUEST, f"partition {request.partition}")
        self._close(sender, request.lane)
        event, result = await self._propose(request.partition, NO_OP, request.term, grows=False)
        if isinstance(result, CommandEffects):
            return Index((result.index,))
        raise self._refusal(request.partition, event, result)

    def _close(self, sender: bytes, lane: int) -> None:
        self._closed[sender, lane] = None
        while len(self._closed) > CLOSED_LANES_MAX:
            del self._closed[next(iter(self._closed))]

    async def find_outcome(self, sender: bytes, request: FindOutcome) -> Proposed:
        """Return the result of a command whose response was lost, as the leader. Raises PeerRefused."""
        partition = request.partition
        if partition not in self._partitions:
            raise PeerRefused(UNKNOWN_REQUEST, f"partition {partition}")
        self._close(sender, request.lane)
        term = max(self._engine.leader_status(partition).term, request.term)
        event, _ = await self._propose(partition, NO_OP, term, grows=False)
        if event is not Event.APPLIED:
            raise self._refusal(partition, Event.NOT_LEADER, None)
        recent = self._engine.outcomes.recent
        if recent is not None and (found := recent.find(partition, request.command_id, request.after)):
            return Proposed(found.at, _encode(found.outcome), found.sent, ())
        is_lost = recent is not None and recent.has_all(partition, request.after)
        raise self._refusal(partition, Event.LOST if is_lost else Event.UNKNOWN, None)


Result = CommandEffects | Overloaded | StorageFull | None


async def _outcome_of(watch: TrackedCommand) -> tuple[Event, Result]:
    try:
        return Event.APPLIED, _effects_of(await watch.outcome())
    except Lost:
        return Event.LOST, None
    except Unknown:
        return Event.UNKNOWN, None


def _effects_in(response: Proposed) -> CommandEffects:
    outcome = _decode_outcome(response.outcome)
    return CommandEffects(
        response.index,
        outcome,
        response.sent,
        dict(response.cursors),
        response.is_delivered,
        response.waited_ms,
    )


def _effects_of(applied: Applied) -> CommandEffects:
    sent = tuple([(message.destination, message.delivery.sequence) for message in applied.sent])
    return CommandEffects(applied.index, applied.outcome, sent, applied.cursors)


def _now() -> int:
    """Return the time in ms, by the clock of the event loop."""
    return round(trio.current_time() * 1000)
