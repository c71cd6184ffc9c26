"""Quiet groups: one heartbeat between two nodes replaces those of all their idle groups.

A leader with nothing to do tells its followers, and the group falls quiet: it neither sends messages nor
needs ticks. For each other node, a node knows which groups are quiet between the two, in either direction.
Both sides add up the same (group, term) pairs to a digest, so a heartbeat of three numbers confirms all
groups that the sender leads.

Groups wake if their leader's node is unreachable, has restarted, or sends a digest that differs twice in a
row while nothing else has changed. A single difference may be caused by a message that is still under way. A
group also wakes for every message that concerns it, and a follower that wakes alone wakes its leader with a
PreVote. Until that arrives, the leader still counts the group as quiet, so a digest that includes all such
groups agrees too. Otherwise, they and the groups that are quiet again could keep waking each other.

**Why this is safe.** A quiet follower does not start elections, and rejects other candidates, while its
leader's node is alive. That is all: being quiet grants no vote, commits nothing and confirms no read. A
leader that was deposed or disconnected without noticing still needs a majority in its own term for each of
these.

The encoding of a heartbeat is the msgpack array `[boot, groups, digest]`.
"""

from collections.abc import Collection, Iterable
from typing import Final, NamedTuple

import msgspec

DIFFERENCES_MAX: Final = 2  # equal heartbeats in a row with a wrong digest, after which groups wake
_MASK: Final = (1 << 64) - 1
_SPREAD: Final = 0x9E3779B97F4A7C15  # 2^64 divided by the golden ratio, which spreads consecutive numbers


class NodeHeartbeat(msgspec.Struct, array_like=True, frozen=True):
    boot: int  # how often the sender has started
    groups: int  # quiet groups that the sender leads and the receiver follows
    digest: int  # 64 bits, of these groups and their terms


class Wakes(NamedTuple):
    """Groups whose cores must be told: `freed` with `Raft.node_silent`, `lacking` with
    `Raft.node_heartbeat`."""

    freed: list[int]
    lacking: list[int]


class _Peer:
    """The quiet groups between this node and another, with their digests."""

    __slots__ = (
        "boot",
        "differences",
        "followed",
        "followed_digest",
        "lagging",
        "last_difference",
        "led",
        "led_digest",
    )

    def __init__(self) -> None:
        self.boot = 0
        self.differences = 0
        self.last_difference: tuple[int, int, int] | None = (
            None  # the last difference: their digest and count, our digest
        )
        self.led: dict[int, int] = {}  # term by group, for groups that this node leads
        self.led_digest = 0
        self.followed: dict[int, int] = {}  # term by group, for groups that the other node leads
        self.followed_digest = 0
        self.lagging: set[int] = set()  # groups of this node that fell quiet while the other was unreachable


class QuietGroups:
    """All quiet groups of the node `me`. The shell reports when a core falls quiet or wakes."""

    def __init__(self, me: bytes, boot: int) -> None:
        self._me = me
        self._boot = boot
        self._peers: dict[bytes, _Peer] = {}
        self._groups: dict[int, tuple[bytes, ...]] = {}  # the other nodes of each quiet group

    def fell_quiet(
        self,
        group: int,
        term: int,
        leader: bytes,
        followers: Iterable[bytes] = (),
        lagging: Iterable[bytes] = (),
    ) -> None:
        """A core fell quiet. If it leads, `followers` have the whole log; `lagging` are unreachable and lack
        entries."""
        self.woke(group)
        if leader != self._me:
            peer = self._peer(leader)
            peer.followed[group] = term
            peer.followed_digest = (peer.followed_digest + _mix(group, term)) & _MASK
            self._groups[group] = (leader,)
            return
        current, behind = tuple(followers), tuple(lagging)
        for node in current:
            peer = self._peer(node)
            peer.led[group] = term
            peer.led_digest = (peer.led_digest + _mix(group, term)) & _MASK
        for node in behind:
            self._peer(node).lagging.add(group)
        self._groups[group] = current + behind

    def woke(self, group: int) -> None:
        for node in self._groups.pop(group, ()):
            peer = self._peers[node]
            peer.lagging.discard(group)
            if (term := peer.led.pop(group, None)) is not None:
                peer.led_digest = (peer.led_digest - _mix(group, term)) & _MASK
            if (term := peer.followed.pop(group, None)) is not None:
                peer.followed_digest = (peer.followed_digest - _mix(group, term)) & _MASK

    def heartbeat(self, to: bytes, *, confirms: bool = True) -> NodeHeartbeat:
        """Without `confirms`, the heartbeat names no group, so the receiver wakes those that it follows."""
        if not confirms:
            return NodeHeartbeat(self._boot, 0, 0)
        peer = self._peer(to)
        return NodeHeartbeat(self._boot, len(peer.led), peer.led_digest)

    def compare(
        self,
        sender: bytes,
        heartbeat: NodeHeartbeat,
        *,
        is_backlog: bool = False,
        awake: Collection[tuple[int, int]] = (),
    ) -> Wakes:
        """Compare a heartbeat with what is quiet here. Returns the groups that must wake. `is_backlog`: it
        arrived together with the previous one, so it does not show that a difference lasts. `awake`: the
        groups, with their terms, that miss the sender as their leader."""
        peer = self._peer(sender)
        restarted = peer.boot not in (0, heartbeat.boot)
        peer.boot = heartbeat.boot
        with_awake = (peer.followed_digest + sum(_mix(group, term) for group, term in awake)) & _MASK
        expected = (len(peer.followed), peer.followed_digest), (len(peer.followed) + len(awake), with_awake)
        agrees = (heartbeat.groups, heartbeat.digest) in expected
        difference = None if agrees else (heartbeat.digest, heartbeat.groups, peer.followed_digest)
        if agrees:
            peer.differences = 0
        elif difference == peer.last_difference:
            peer.differences += not is_backlog
        else:
            peer.differences = 1
        peer.last_difference = difference
        if not restarted and peer.differences < DIFFERENCES_MAX:
            return Wakes([], sorted(peer.lagging))
        peer.differences = 0
        return Wakes(sorted(peer.followed), sorted(peer.lagging))

    def leaders(self) -> list[bytes]:
        """Return the nodes that lead quiet groups of this node."""
        return [node for node, peer in self._peers.items() if peer.followed]

    def lacking(self, node: bytes) -> list[int]:
        """Return the quiet groups led here in which `node` was unreachable and lacks entries."""
        return sorted(self._peer(node).lagging)

    def silent(self, node: bytes) -> list[int]:
        """`node` was unreachable for an election timeout. Returns the quiet groups that it leads."""
        return sorted(self._peer(node).followed)

    def _peer(self, node: bytes) -> _Peer:
        peer = self._peers.get(node)
        if peer is None:
            peer = self._peers[node] = _Peer()
        return peer


def _mix(group: int, term: int) -> int:
    return ((term << 16 | group) + 1) * _SPREAD & _MASK
