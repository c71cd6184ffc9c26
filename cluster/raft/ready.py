"""The interface of a Raft core besides its messages: settings, initial state, `Ready`, errors, member
changes.

What the shell must do with a `Ready`:

- Write `hard_state`, `truncate` and `appends` to the journal, in this order and in the order of `number`.
  Several writes may be under way. After a sync, call `Raft.synced(number)` with the last number that it
  covers.
- Send `messages` at once, and `after_sync` only when `number` is synced.
- `install`: replace the partition's state with the one that was received with this message. Do so after the
  records of the same `Ready` are synced and before `Raft.synced(number)`. Store the index and term of the
  Install in the same transaction: the journal's entries up to there may be another leader's, and no `Start`
  may contain them.
- Apply `committed` in order, each entry once, and call `Raft.applied(index)`. No-ops and configurations are
  among the entries; keep the last applied configuration with the state.
- Answer each of `needs`: with `Raft.supply`, or by sending the state and then an `Install`. Report the
  outcome of the latter with `Raft.snapshot_sent` or `Raft.snapshot_failed`.
- After each input, check `Raft.quiet`. A quiet core needs no ticks. When it falls quiet or wakes, tell
  `cluster.raft.quiescence.QuietGroups`, with `Raft.quiet_followers`.
"""

from typing import Final, NamedTuple

import msgspec

from cluster.raft.messages import Configuration, Install, Message
from cluster.raft.roles import Role


class RaftSettings(msgspec.Struct, frozen=True):
    """Times are in ticks, whose length the shell chooses."""

    election_ticks: int = 10  # minimum election timeout; the maximum is almost twice as long
    heartbeat_ticks: int = 1
    quiet_ticks: int = 5  # without requests, after which a group falls quiet; 0: never
    append_bytes: int = 256 << 10  # per Append, unless a single entry is longer
    append_entries: int = 1024
    inflight_messages: int = 64  # Appends to one follower without a response
    inflight_bytes: int = 2 << 20
    window_bytes: int = 256 << 10  # of applied entries that stay in memory
    uncommitted_bytes: int = 8 << 20  # above this, proposals are refused
    uncommitted_entries: int = 8192
    promote_lag: int = 256  # entries that a learner may lack when it becomes a voter


DEFAULTS: Final = RaftSettings()


class HardState(NamedTuple):
    """What a replica must remember after a restart, besides its log. `storage.entries.HardState` stores
    it."""

    term: int
    vote: bytes  # empty: no vote in this term
    commit: int


class Run(NamedTuple):
    """Consecutive entries of one term."""

    first: int
    term: int
    entries: list[bytes]


class Start(msgspec.Struct, frozen=True):
    """The initial state of a core. The default is an empty replica that is not a member yet.

    The log has the entries after `base`, up to `last`. `terms` has the (first index, term) of each run of
    equal terms, and `recent` the newest entries, including all after `applied`. `base` is at or after the
    last installed snapshot, and `base_term` is the term of that entry. If the journal ends before `applied`,
    then `base` and `last` are equal to `applied`.
    """

    configuration: Configuration = Configuration(())  # as of `applied`
    hard_state: HardState = HardState(0, b"", 0)
    base: int = 0
    base_term: int = 0
    terms: tuple[tuple[int, int], ...] = ()
    last: int = 0
    recent: tuple[bytes, ...] = ()
    applied: int = 0
    dropped: tuple[int, int] | None = None  # term and index at which the log of a dropped replica ended


class NeedEntries(NamedTuple):
    """A follower needs entries that are only in the journal. Pass them to `Raft.supply`."""

    node: bytes
    term: int  # of the leader
    first: int
    last: int
    bytes_max: int  # the first entry is sent even if it is longer


class NeedSnapshot(NamedTuple):
    """A follower needs compacted entries. Send it the state, and then an `Install`."""

    node: bytes
    term: int


class ReadState(NamedTuple):
    """Any replica that has applied `index` may serve the read."""

    token: int
    index: int  # type: ignore[assignment]


class LeaderStatus(NamedTuple):
    """The role of this replica, and the leader that it knows."""

    role: Role
    term: int
    leader: bytes | None


class Ready(msgspec.Struct):
    number: int = 0  # of this Ready if it `writes`, otherwise of the last one that did
    writes: bool = False  # whether there are records for the journal or a snapshot to install
    hard_state: HardState | None = None
    truncate: int = 0  # remove the entries from this index on, before the appends; 0: none
    appends: list[Run] = []
    install: Install | None = None
    messages: list[tuple[bytes, Message]] = []
    after_sync: list[tuple[bytes, Message]] = []
    committed: list[Run] = []
    reads: list[ReadState] = []
    reads_lost: list[int] = []  # tokens of reads that no majority confirmed; request them again
    needs: list[NeedEntries | NeedSnapshot] = []
    leader_status: LeaderStatus | None = None  # if it has changed


class NotLeader(Exception):
    """This replica does not lead the group. `leader` does, if it is known."""

    def __init__(self, group: int, leader: bytes | None) -> None:
        known = leader.hex() if leader else "unknown"
        super().__init__(f"group {group}: this node is not the leader; the leader is {known}")
        self.leader = leader


class Lost(Exception):
    """Another leader has replaced the entry, so the command has had no effect and may be proposed again."""


class LogLost(AssertionError):
    """This replica lacks entries that it has confirmed, so its disk was set back. The node must stop.
    Simulations never set a disk back, so there it is a broken invariant."""


class CommitLost(AssertionError):
    """The leader lacks entries that are committed here, so the disks of its voters were set back. The node
    must stop."""


class Overfull(Exception):
    """Too many requests wait for a majority. This one was not accepted; try again later."""


class HandingOver(Overfull):
    """Another voter is about to become the leader. The request was not accepted; try again soon."""

    def __init__(self, group: int) -> None:
        super().__init__(f"group {group}: another voter is about to become the leader")
        self.group = group


class ChangeRefused(Exception):
    """This change of the members is impossible, or not possible yet. Nothing was proposed."""


# --- changes of the members, one at a time (§4.1 of Ongaro's dissertation) ---
class AddLearner(msgspec.Struct, frozen=True, tag=True):
    node: bytes


class Promote(msgspec.Struct, frozen=True, tag=True):
    """A learner becomes a voter. It must have caught up."""

    node: bytes


class Demote(msgspec.Struct, frozen=True, tag=True):
    """A voter becomes a learner."""

    node: bytes


class Remove(msgspec.Struct, frozen=True, tag=True):
    node: bytes


Change = AddLearner | Promote | Demote | Remove


class LogSummary(msgspec.Struct, array_like=True, frozen=True):
    """What is needed of a replica to find the newest one of a group."""

    group: int
    term: int
    commit: int
    last: int
    terms: tuple[tuple[int, int], ...]  # (first index, term) of the entries from `commit` on
    voters: tuple[bytes, ...]  # as the log has them

    def term_at(self, index: int) -> int | None:
        """Return the term of an entry; None unless it lies between `commit` and `last`."""
        terms = [term for first, term in self.terms if first <= index <= self.last]
        return terms[-1] if terms else None


class GroupReport(msgspec.Struct, array_like=True, frozen=True):
    """A group as its leader has applied it."""

    partition: int
    term: int  # in which the sender leads
    index: int
    index_term: int  # of that entry
    configuration: Configuration
    minted_time: int  # of its newest id


class RaftStatistics(msgspec.Struct, frozen=True):
    role: str
    term: int
    leader: bytes | None
    quiet: bool
    last: int
    synced: int
    commit: int
    applied: int
    base: int
    window_entries: int
    window_bytes: int
    followers: dict[bytes, tuple[str, int, int]]  # of a leader: state, match, next
