"""Decides which nodes of a large cluster are reachable, with constant work per node; pure.

    effects = membership.receive(sender, message, now) / membership.tick(now) / …
    … send the messages, and call `tick` again at `membership.next_deadline()` …

This is SWIM (Das, Gupta and Motivala 2002) with the extensions of Lifeguard (Dadgar, Phillips and Currey
2018). Each node pings a few others (`cluster.gossip.rings`). If one does not respond, other nodes ping it
too, because only the path to it may be broken. If they get no response either, it is suspected, and becomes
unreachable unless it refutes that in time.

    ALIVE ──► SUSPECT ──► UNREACHABLE        A higher incarnation, which only the node itself can announce,
      ▲          │             │             makes it ALIVE again.
      └──────────┴─────────────┘

- **Confirmations**: the more nodes suspect a node, the shorter is the time in which it can refute that.
- **Local health**: a node that misses many responses, or had to refute a suspicion, is probably slow itself.
  It then waits longer before it suspects others.
- **Heartbeats replace pings**: while all observed nodes are near and send Raft's heartbeats, and there is no
  news to pass on, pings are rare. A missing heartbeat then counts as a missing response.
- **Notifying the suspect**: every message to a node that is not ALIVE here contains this state.

The members are those of the meta group, and gossip neither adds nor removes any. An opinion about a node may
be wrong. It affects where requests are sent, but neither safety nor access rights. Times are in milliseconds
of a monotonic clock.
"""

from collections.abc import Callable, Collection, Iterable
from statistics import median_low
from typing import Final, NamedTuple

import msgspec

from cluster.gossip.messages import (
    ACCUSERS_MAX,
    NEWS_BYTES_MAX,
    Ack,
    Description,
    DescriptionNews,
    Gossip,
    IndirectPing,
    Message,
    Nack,
    Ping,
    State,
    StateNews,
)
from cluster.gossip.news import NewsQueue
from cluster.gossip.rings import RINGS, Rings

PROBE_INTERVAL_MS: Final = 250  # between two pings to the same node
TIMEOUT_MS_MIN: Final = 100  # for a response: a busy process may need that long
TIMEOUT_MS_MAX: Final = 500
HEARTBEAT_TIMEOUT_MS: Final = 250 + TIMEOUT_MS_MIN  # their interval, and the time for a response
RESTING_INTERVAL_MS: Final = 1000  # between two pings to any node, while heartbeats replace the others
ROUND_TRIP_MS_UNKNOWN: Final = 100  # assumed until the first response
ROUND_TRIPS: Final = 3  # the timeout in round trips, with which distant nodes are not suspected
HELPERS: Final = 3  # nodes that ping a silent node too
# The time to refute a suspicion: at least SUSPICION_MS_MIN, which covers short pauses of a process, and more
# in large clusters, in which news needs more steps.
SUSPICION_MS_MIN: Final = 400
SUSPICION_STEP_MS: Final = 130  # … per doubling of the cluster
SUSPICION_UNCONFIRMED: Final = 4  # this many times longer if no other node confirms the suspicion
HEALTH_MAX: Final = 8  # all timeouts are up to HEALTH_MAX + 1 times longer
EVIDENCE_MS: Final = 1000  # how long a missing response confirms the suspicion of another node
LATE_MS: Final = 50  # a tick that is later than this means that this process was paused
REVISIT_INTERVAL_MS: Final = 1000  # between pings to unreachable nodes, which may have returned
SPREAD_INTERVAL_MS: Final = 50  # between two messages that only carry news
SPREAD_TO: Final = 3  # nodes that get them
# How often a node sends new items, per doubling of the cluster. Descriptions may arrive later, by repetition.
STATE_TIMES: Final = 2
DESCRIPTION_TIMES: Final = 1
INDIRECT_PROBES_MAX: Final = 256  # pings for other nodes at the same time
DESCRIBE_INTERVAL_MS: Final = 1000  # between two descriptions of a node …
DESCRIBED_AT_ONCE: Final = 64  # … in a cluster of up to this many; in larger ones it is longer
BOOT_SHIFT: Final = 32  # an incarnation contains the boot, so that a restarted node has a higher one


class Send(NamedTuple):
    """Send this message to a node. It may get lost."""

    to: bytes
    message: Message


class StateChanged(NamedTuple):
    """The state of another node has changed."""

    node: bytes
    before: State
    after: State


Effect = Send | StateChanged


class MembershipStatistics(msgspec.Struct, frozen=True):
    alive: int  # including this node
    suspect: int
    unreachable: int
    health: int  # 0: this node responds and gets its responses in time
    refuted: int  # suspicions of this node that were wrong


class _Member:
    __slots__ = ("incarnation", "missed_at", "round_trip_ms", "state", "suspected_at")

    def __init__(self) -> None:
        self.state = State.ALIVE  # until a ping fails
        self.incarnation = 0
        self.suspected_at = 0
        self.missed_at = -EVIDENCE_MS  # when it last failed to respond to this node
        self.round_trip_ms = ROUND_TRIP_MS_UNKNOWN


class _Probe:
    """A ping of this node, first a direct one, and then with the help of others."""

    __slots__ = ("deadline", "helpers", "nacks", "sent_at", "target")

    def __init__(self, target: bytes, now: int, deadline: int) -> None:
        self.target = target
        self.sent_at = now
        self.deadline = deadline
        self.helpers: list[bytes] | None = None  # None: only the direct ping was sent
        self.nacks = 0


class _IndirectProbe:
    """A ping for another node."""

    __slots__ = ("deadline", "number", "requester", "sent_at", "target")

    def __init__(self, requester: bytes, request: IndirectPing, now: int) -> None:
        self.requester = requester
        self.number = request.number
        self.target = request.target
        self.sent_at = now
        self.deadline = now + max(1, request.timeout_ms * 4 // 5)  # so that the Nack arrives in time


class Membership:
    """The view of the node `me`, which has started `boot` times. `random(n)` returns a number from 0 to
    n - 1."""

    def __init__(self, me: bytes, boot: int, random: Callable[[int], int], now: int) -> None:
        self.health = 0  # see Lifeguard: 0 is good
        self.refuted = 0
        self._me = me
        self._random = random
        self._incarnation = boot << BOOT_SHIFT
        self._revision = boot << BOOT_SHIFT
        self._members: dict[bytes, _Member] = {}
        self._rings = Rings((me,))
        self._neighbours: list[bytes] | None = None  # that observe this node or are observed; None: unknown
        self._suspects: set[bytes] = set()
        self._unreachable: set[bytes] = set()
        self._states: NewsQueue[StateNews] = NewsQueue()
        self._descriptions: NewsQueue[DescriptionNews] = NewsQueue()
        self._described_at: int | None = None
        self._number = 0
        self._probes: dict[int, _Probe] = {}
        self._indirect_probes: dict[int, _IndirectProbe] = {}
        self._to_probe: list[bytes] = []  # the rest of the present round
        self._probe_at = now
        self._heartbeats: dict[bytes, int] = {}  # by node: when its next one is overdue
        self._resting_on: list[bytes] = []  # the observed nodes, while their heartbeats replace pings
        self._revisit_at = now + REVISIT_INTERVAL_MS
        self._spread_at = now
        self._effects: list[Effect] = []
        self._states.put(me, StateNews(me, self._incarnation, State.ALIVE))

    # --- results --------------------------------------------------------------------------------------
    def state(self, node: bytes) -> State:
        """Return the state of a node. This node is alive; one that is not a member is unreachable."""
        if node == self._me:
            return State.ALIVE
        member = self._members.get(node)
        return member.state if member is not None else State.UNREACHABLE

    def description(self, node: bytes) -> Description | None:
        """Return the latest description of a node, perhaps of this one; None if none has arrived."""
        news = self._descriptions.get(node)
        return news.description if news is not None else None

    def neighbours(self) -> list[bytes]:
        """Return the nodes with which this one exchanges messages regularly: about twice RINGS."""
        if self._neighbours is None:
            near = self._rings.observed_by(self._me, self._counts)
            near += self._rings.observers_of(self._me, self._counts)
            self._neighbours = list(dict.fromkeys(near))
        return self._neighbours

    def round_trip_ms(self) -> int:
        """Return the usual round trip to the nodes that this one pings: the median of their longest recent
        ones."""
        observed = self._rings.observed_by(self._me, self._counts)
        known = [self._members[node].round_trip_ms for node in observed]
        return median_low(known) if known else 0

    def statistics(self) -> MembershipStatistics:
        suspect, unreachable = len(self._suspects), len(self._unreachable)
        alive = 1 + len(self._members) - suspect - unreachable
        return MembershipStatistics(alive, suspect, unreachable, self.health, self.refuted)

    def next_deadline(self) -> int:
        """Return when to call `tick`."""
        deadlines = [self._probe_at, self._revisit_at]
        deadlines += [probe.deadline for probe in self._probes.values()]
        deadlines += [indirect.deadline for indirect in self._indirect_probes.values()]
        deadlines += [self.expires_at(node) for node in self._suspects]
        deadlines += [self._heartbeats[node] for node in self._resting_on]
        if self._must_spread():
            deadlines.append(self._spread_at)
        return min(deadlines)

    # --- events ---------------------------------------------------------------------------------------
    def set_members(self, nodes: Collection[bytes]) -> None:
        """Set the members of the cluster. Others are forgotten."""
        new_members = {*nodes, self._me}
        if new_members == {*self._members, self._me}:
            return
        for node in [node for node in self._members if node not in new_members]:
            del self._members[node]
            self._heartbeats.pop(node, None)
            self._states.remove(node)
            self._descriptions.remove(node)
            self._suspects.discard(node)
            self._unreachable.discard(node)
        for node in sorted(new_members - {self._me} - self._members.keys()):
            self._members[node] = _Member()
        self._rings = Rings(new_members)
        self._neighbours = None
        self._to_probe = []
        self._resting_on = []

    def describe(self, description: Description, now: int) -> None:
        """Set the description of this node. It is sent to the others if it has changed, but not too often."""
        interval = DESCRIBE_INTERVAL_MS * (1 + len(self._members) // DESCRIBED_AT_ONCE)
        is_too_early = self._described_at is not None and now - self._described_at < interval
        if is_too_early or description == self.description(self._me):
            return
        self._described_at = now
        self._revision += 1
        self._descriptions.put(self._me, DescriptionNews(self._me, self._revision, description))
        self._check_rest(now)

    def heartbeat_received(self, node: bytes, now: int) -> None:
        """Note that the node is alive, and will show that again soon. `next_deadline` may become later."""
        if node in self._members:
            self._heartbeats[node] = now + HEARTBEAT_TIMEOUT_MS

    def link_lost(self, node: bytes, now: int) -> list[Effect]:
        """Note that the link to a node broke. It is probed at once, since its process may have ended."""
        if node in self._members and self.state(node) is State.ALIVE:
            self._probe(node, now)
        return self._take_effects()

    def receive(self, sender: bytes, message: Message, now: int) -> list[Effect]:
        """Process a message of another node. It may be a member that this node does not know yet."""
        for state in message.states:
            self._learn_state(state, now)
        for news in message.descriptions:
            self._learn_description(news)
        match message:
            case Ping():
                self._send(sender, Ack, message.number)
            case IndirectPing():
                self._probe_indirectly(sender, message, now)
            case Ack():
                self._acknowledged(sender, message.number, now)
            case Nack():
                probe = self._probes.get(message.number)
                if probe is not None and probe.helpers and sender in probe.helpers:
                    probe.nacks += 1
        self._check_rest(now)
        self._spread(now)
        return self._take_effects()

    def tick(self, now: int) -> list[Effect]:
        """Do what is due."""
        self._correct_for_pause(now)
        self._check_rest(now)
        self._probe_silent(now)
        for number, probe in [item for item in self._probes.items() if item[1].deadline <= now]:
            self._probe_overdue(number, probe, now)
        for number, indirect in [item for item in self._indirect_probes.items() if item[1].deadline <= now]:
            del self._indirect_probes[number]
            self._note_missed(indirect.target, now)
            self._send(indirect.requester, Nack, indirect.number)
        for node in sorted(node for node in self._suspects if self.expires_at(node) <= now):
            suspicion = self._states.get(node)
            assert suspicion is not None  # every state except the first one is news
            news = msgspec.structs.replace(suspicion, state=State.UNREACHABLE)
            self._set_state(node, self._members[node], news)
        self._check_rest(now)
        if self._probe_at <= now:
            self._probe_next(now)
        if self._revisit_at <= now:
            self._revisit_at = now + REVISIT_INTERVAL_MS
            if self._unreachable:
                self._ping(sorted(self._unreachable)[self._random(len(self._unreachable))])
        self._spread(now)
        return self._take_effects()

    def _correct_for_pause(self, now: int) -> None:
        """If this process was paused, responses and refutations have probably arrived, but were not processed
        yet. So wait a little longer for them."""
        if now - self.next_deadline() <= LATE_MS:
            return
        self._change_health(1)
        for probe in self._probes.values():
            probe.deadline = max(probe.deadline, now + TIMEOUT_MS_MIN)
        for node in self._suspects:
            if self.expires_at(node) <= now:
                self._members[node].suspected_at = now

    def _take_effects(self) -> list[Effect]:
        effects, self._effects = self._effects, []
        return effects

    # --- probes ---------------------------------------------------------------------------------------
    def _probe_next(self, now: int) -> None:
        """Probe the observed nodes in turn, in another order in each round."""
        if not self._to_probe:
            observed = self._rings.observed_by(self._me, self._counts)
            while observed:
                self._to_probe.append(observed.pop(self._random(len(observed))))
        step = PROBE_INTERVAL_MS // max(1, min(len(self._members) - len(self._unreachable), RINGS))
        self._probe_at = now + step * (self.health + 1)
        if self._to_probe and self._counts(node := self._to_probe.pop()):
            self._probe(node, now)
        if self._is_calm():
            observed = self._rings.observed_by(self._me, self._counts)
            is_covered = all(
                self._heartbeats.get(node, now) > now and self._is_near(node) for node in observed
            )
            self._resting_on = observed if is_covered else []
            if self._resting_on:
                self._probe_at = now + RESTING_INTERVAL_MS

    def _is_calm(self) -> bool:
        has_news = self._states.sent_least() is not None or self._descriptions.sent_least() is not None
        return not (has_news or self.health or self._suspects)

    def _is_near(self, node: bytes) -> bool:
        return self._timeout_ms(node) <= TIMEOUT_MS_MIN

    def _check_rest(self, now: int) -> None:
        """Ping regularly again if heartbeats do not suffice any more."""
        if self._resting_on and not self._is_calm():
            self._resting_on, self._probe_at = [], now

    def _probe_silent(self, now: int) -> None:
        """Ask helpers at once about nodes whose heartbeats are overdue."""
        silent = [node for node in self._resting_on if self._heartbeats[node] <= now]
        if silent:
            self._resting_on, self._probe_at = [], now
        for node in silent:
            if all(probe.target != node for probe in self._probes.values()):
                self._number += 1
                self._probes[self._number] = _Probe(node, now, now)

    def _probe(self, node: bytes, now: int) -> None:
        if all(probe.target != node for probe in self._probes.values()):
            number = self._ping(node)
            self._probes[number] = _Probe(node, now, now + self._timeout_ms(node))

    def _ping(self, node: bytes) -> int:
        self._number += 1
        self._send(node, Ping, self._number)
        return self._number

    def _timeout_ms(self, node: bytes) -> int:
        usual = ROUND_TRIPS * self._members[node].round_trip_ms
        return min(max(usual, TIMEOUT_MS_MIN), TIMEOUT_MS_MAX) * (self.health + 1)

    def _probe_overdue(self, number: int, probe: _Probe, now: int) -> None:
        node = probe.target
        if node not in self._members:
            del self._probes[number]
        elif probe.helpers is None:
            timeout = self._timeout_ms(node)
            probe.helpers = self._choose_helpers(node)
            probe.deadline = now + timeout
            self._send(node, Ping, number)  # the first ping may have been lost
            for helper in probe.helpers:
                self._send(helper, IndirectPing, number, node, timeout)
        else:
            del self._probes[number]
            self._note_missed(node, now)
            # Helpers that do not even send a Nack suggest that the problem is here.
            self._change_health(len(probe.helpers) - probe.nacks if probe.helpers else 1)
            self._accuse(node, now)

    def _choose_helpers(self, node: bytes) -> list[bytes]:
        """Choose nodes that observe the silent one too, since they are connected to it."""
        candidates = self._rings.observers_of(node, lambda other: self.state(other) is State.ALIVE)
        candidates = [other for other in candidates if other != self._me]
        return [candidates.pop(self._random(len(candidates))) for _ in range(min(HELPERS, len(candidates)))]

    def _probe_indirectly(self, sender: bytes, request: IndirectPing, now: int) -> None:
        if request.target in self._members and len(self._indirect_probes) < INDIRECT_PROBES_MAX:
            number = self._ping(request.target)
            self._indirect_probes[number] = _IndirectProbe(sender, request, now)

    def _acknowledged(self, sender: bytes, number: int, now: int) -> None:
        indirect = self._indirect_probes.get(number)
        if indirect is not None and indirect.target == sender:
            del self._indirect_probes[number]
            self._note_response(sender, now - indirect.sent_at)
            self._send(indirect.requester, Ack, indirect.number)
        probe = self._probes.get(number)
        if probe is None:
            return
        if sender == probe.target:
            self._note_response(sender, now - probe.sent_at)
        elif not probe.helpers or sender not in probe.helpers:
            return
        del self._probes[number]
        self._change_health(-1)

    def _note_response(self, node: bytes, round_trip_ms: int) -> None:
        """Remember the longest of the recent round trips."""
        if (member := self._members.get(node)) is not None:
            member.missed_at = -EVIDENCE_MS
            member.round_trip_ms = max(round_trip_ms, member.round_trip_ms * 7 // 8)

    def _note_missed(self, node: bytes, now: int) -> None:
        if node in self._members:
            self._members[node].missed_at = now

    def _change_health(self, change: int) -> None:
        self.health = min(max(self.health + change, 0), HEALTH_MAX)

    # --- states ---------------------------------------------------------------------------------------
    def _counts(self, node: bytes) -> bool:
        """Return whether a node takes part in the rings."""
        return node not in self._unreachable and (node in self._members or node == self._me)

    def _accuse(self, node: bytes, now: int) -> None:
        """Suspect a node, and tell it so."""
        self._learn_state(StateNews(node, self._members[node].incarnation, State.SUSPECT, (self._me,)), now)
        if self.state(node) is State.SUSPECT:
            self._ping(node)

    def _learn_state(self, news: StateNews, now: int) -> None:
        """Adopt a state if it is newer than the known one.

        That others consider a node unreachable only counts as a suspicion: after a partition, such news
        reaches the side of the node, which needs time to refute it.
        """
        member = self._members.get(news.node)
        if member is None:
            if news.node == self._me:
                self._refute(news)
            return
        if news.incarnation <= member.incarnation:  # nearly always
            if news.incarnation < member.incarnation or news.state is State.ALIVE:
                return
            if member.state is not State.ALIVE:
                if member.state is State.SUSPECT:
                    self._add_accusers(news.node, news.accusers)
                return
        if news.state is not State.ALIVE:
            member.suspected_at = now
            news = self._with_own_evidence(
                StateNews(news.node, news.incarnation, State.SUSPECT, news.accusers), member, now
            )
        self._set_state(news.node, member, news)

    def _set_state(self, node: bytes, member: _Member, news: StateNews) -> None:
        before = member.state
        member.incarnation, member.state = news.incarnation, news.state
        # The others need no refutation if a node has just started and nobody missed it.
        has_refuted = news.incarnation & ((1 << BOOT_SHIFT) - 1) > 0
        self._states.put(node, news, is_hot=before is not news.state or has_refuted)
        if before is news.state:
            return
        self._effects.append(StateChanged(node, before, news.state))
        for state, nodes in ((State.SUSPECT, self._suspects), (State.UNREACHABLE, self._unreachable)):
            (nodes.add if news.state is state else nodes.discard)(node)
        if State.UNREACHABLE in (before, news.state):
            self._neighbours = None

    def _refute(self, news: StateNews) -> None:
        """Announce a higher incarnation if others do not consider this node alive. News of another boot is
        ignored: it is old, or this process runs on a copy of the data directory and will be stopped."""
        is_same_boot = news.incarnation >> BOOT_SHIFT == self._incarnation >> BOOT_SHIFT
        if news.state is State.ALIVE or news.incarnation < self._incarnation or not is_same_boot:
            return
        self._incarnation = news.incarnation + 1
        self.refuted += 1
        self._change_health(1)
        self._states.put(self._me, StateNews(self._me, self._incarnation, State.ALIVE))

    # --- suspicions -----------------------------------------------------------------------------------
    def _with_own_evidence(self, news: StateNews, member: _Member, now: int) -> StateNews:
        """Confirm a suspicion if the node has not responded to this one either. If this node observes it, and
        does not know, probe it now."""
        if self._me in news.accusers:
            return news
        if now - member.missed_at < EVIDENCE_MS:
            accusers = (*news.accusers, self._me)[:ACCUSERS_MAX]
            return msgspec.structs.replace(news, accusers=accusers)
        if news.node in self._rings.observed_by(self._me, self._counts):
            self._probe(news.node, now)
        return news

    def _add_accusers(self, node: bytes, accusers: Iterable[bytes]) -> None:
        known = self._states.get(node)
        assert known is not None
        together = tuple(dict.fromkeys((*known.accusers, *accusers)))[:ACCUSERS_MAX]
        if len(together) > len(known.accusers):
            self._states.put(node, msgspec.structs.replace(known, accusers=together))

    def expires_at(self, node: bytes) -> int:
        """Return when a suspected node becomes unreachable. The time decreases with the logarithm of the
        accusers. If fewer nodes are left than could confirm it, fewer are needed."""
        known = self._states.get(node)
        accusers = len(known.accusers) if known is not None else 1
        others = len(self._members) - len(self._suspects) - len(self._unreachable) + 1
        shortest = max(SUSPICION_MS_MIN, SUSPICION_STEP_MS * len(self._members).bit_length())
        longest = SUSPICION_UNCONFIRMED * shortest
        if accusers >= min(others, ACCUSERS_MAX):
            remaining_percent = 0
        else:
            remaining_percent = 100 if accusers <= 1 else 37  # 1 - log 2 / log 3
        return self._members[node].suspected_at + shortest + (longest - shortest) * remaining_percent // 100

    # --- messages -------------------------------------------------------------------------------------
    def _learn_description(self, news: DescriptionNews) -> None:
        known = self._descriptions.get(news.node)
        if news.node in self._members and (known is None or known.revision < news.revision):
            self._descriptions.put(news.node, news)

    def _send(self, to: bytes, kind: Callable[..., Message], *fields: int | bytes) -> None:
        """Send a message with news. It contains the incarnation of this node, because the receiver may hold
        an older one against it, and the state of the receiver if it is not alive here."""
        first = (self._me,) if self.state(to) is State.ALIVE else (self._me, to)
        steps = (len(self._members) + 1).bit_length()
        states, size = self._states.take(NEWS_BYTES_MAX, STATE_TIMES * steps, first)
        descriptions, _ = self._descriptions.take(NEWS_BYTES_MAX - size, DESCRIPTION_TIMES * steps)
        message = kind(*fields, states=tuple(states), descriptions=tuple(descriptions))
        self._effects.append(Send(to, message))

    def _must_spread(self) -> bool:
        """Return whether a new state was not sent to SPREAD_TO nodes yet."""
        sent = self._states.sent_least()
        return sent is not None and sent < SPREAD_TO and bool(self.neighbours())

    def _spread(self, now: int) -> None:
        """Send new states at once, instead of with the next pings."""
        if now < self._spread_at or not self._must_spread():
            return
        self._spread_at = now + SPREAD_INTERVAL_MS
        near = list(self.neighbours())
        for _ in range(min(SPREAD_TO, len(near))):
            self._send(near.pop(self._random(len(near))), Gossip)
