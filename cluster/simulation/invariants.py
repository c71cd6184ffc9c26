"""The invariants that are checked at each step of a simulated history.

They are the safety properties of the Raft paper (Figure 3) over everything that any node writes or applies:
election safety, log matching, leader completeness and state machine safety. Equal entries have equal results
on all nodes. Entries are applied only after they are synced, clients get a response only after a majority has
synced, and synced records survive a crash.
"""

from collections import defaultdict
from collections.abc import Iterable
from typing import Final

from cluster.partition import commands
from cluster.partition.apply import Applied
from cluster.partition.commands import Declined, Deliver, Execute
from cluster.partition.keys import META_PARTITION
from cluster.raft.messages import Configuration, decode_configuration, is_configuration
from cluster.raft.roles import Role
from cluster.replication.multiraft import Committed, LeaderChange
from cluster.simulation.history import Violation
from cluster.simulation.interfaces import NodeView, WorldView
from storage.entries import Entry, HardState, Record, Truncation

COMPLETENESS_ENTRIES: Final = 200  # newest committed entries that a new leader's log is checked for


class _Synced:
    """The records of one partition that a disk has synced."""

    __slots__ = ("terms", "truncated", "vote")

    def __init__(self) -> None:
        self.terms: dict[int, int] = {}  # term of each entry, by index
        self.truncated: set[tuple[int, int]] = set()  # index and term of truncated entries
        self.vote = (0, b"")

    def add(self, record: Record) -> None:
        if isinstance(record, Entry):
            self.terms[record.index] = record.term
        elif isinstance(record, Truncation):
            for index in [index for index in self.terms if index >= record.index]:
                self.truncated.add((index, self.terms.pop(index)))
        else:
            self.vote = (record.term, record.vote)


class Invariants:
    def __init__(self, world: WorldView) -> None:
        self._world = world
        self.applied_by_all: dict[int, list[tuple[int, bytes, Applied | None]]] = defaultdict(list)
        self._committed_in: dict[int, list[int]] = defaultdict(list)
        self._leaders: dict[tuple[int, int], bytes] = {}
        self._cursors: dict[tuple[int, int], int] = {}  # destination, source
        self._executed: dict[tuple[int, bytes], Applied] = {}
        self._entries: dict[tuple[int, int, int], bytes] = {}
        # By number of the node and partition.
        self._synced: dict[int, dict[int, _Synced]] = defaultdict(lambda: defaultdict(_Synced))
        self._members: dict[int, list[tuple[int, Configuration]]] = defaultdict(list)
        # The members whose majority committed an entry, by partition and index.
        self._counted: dict[tuple[int, int], list[Configuration]] = defaultdict(list)

    # --- the state machine ---------------------------------------------------------------------------------
    def applied(
        self, node: NodeView, partition: int, index: int, term: int, entry: bytes, applied: Applied | None
    ) -> None:
        if node.is_copy:
            return
        known = self.applied_by_all[partition]
        kept = self._synced[node.number][partition].terms.get(index)
        if kept != term:
            what = "has not synced" if kept is None else f"has with term {kept}"
            raise Violation("synced before applied", f"{node} applies {partition}:{index}, which it {what}")
        if index > len(known):
            if index != len(known) + 1:
                raise Violation("log order", f"{node} applies {partition}:{index} after {len(known)}")
            known.append((term, entry, applied))
            self._committed_in[partition].append(node.groups.raft(partition).term)
            self._count(partition, index, entry, applied)
            return
        first = known[index - 1]
        if first[0] != term or first[1] != entry:
            raise Violation("state machine safety", f"{node} applies another entry {partition}:{index}")
        if first[2] != applied:
            detail = f"{node} has {applied} at {partition}:{index}, others {first[2]}"
            raise Violation("equal results", detail)

    def _count(self, partition: int, index: int, entry: bytes, applied: Applied | None) -> None:
        history = self._world.history
        history.commits += 1
        if applied is None:
            if is_configuration(entry):
                self._members[partition].append((index, decode_configuration(entry)))
            return
        history.messages += len(applied.sent)
        command = commands.decode(entry)
        if isinstance(command, Execute):
            self._check_once(partition, index, command, applied)
        elif isinstance(command, Deliver):
            self._check_cursors(partition, command, applied)

    def _check_cursors(self, partition: int, command: Deliver, applied: Applied) -> None:
        """Check that a cursor moves only to the next message of its source."""
        for source, taken in applied.cursors.items():
            last = cursor = self._cursors.get((partition, source), 0)
            for delivery in command.messages:
                if delivery.source == source and delivery.previous == cursor and cursor != taken:
                    cursor = delivery.sequence
            if cursor != taken:
                detail = f"{partition} took {taken} from {source} after {last}: {command.messages}"
                raise Violation("exactly once", detail)
            self._cursors[partition, source] = taken

    def _check_once(self, partition: int, index: int, command: Execute, applied: Applied) -> None:
        """Check that a command takes effect only once: a retry must get the result of the first attempt."""
        if partition == META_PARTITION:
            return  # its commands are idempotent
        first = self._executed.setdefault((partition, command.id), applied)
        if first is applied:
            return
        if isinstance(first.outcome, Declined) and first.outcome.code == "unavailable":
            self._executed[partition, command.id] = applied  # such a result is not kept: nothing had changed
            return
        again = f"{partition}:{index} is a command that took effect at {first.index} already"
        if not command.scope or applied.sent or applied.outcome != first.outcome:
            raise Violation("exactly once", again)

    # --- elections -----------------------------------------------------------------------------------------
    def leader_changed(self, node: NodeView, change: LeaderChange) -> None:
        """Check a new leader, after its hard state is synced. Before that, no other node can know it."""
        partition, status = change.partition, change.status
        if status.role is not Role.LEADER or node.is_copy:
            return
        known = self._leaders.setdefault((partition, status.term), node.id)
        if known != node.id:
            both = f"{node} and {self._world.name(known)}"
            raise Violation("election safety", f"{both} lead group {partition} in term {status.term}")
        self._world.history.leaders += 1
        self._world.scheduler.note(f"{node} leads {partition} in term {status.term}")
        log = node.groups.raft(partition).log
        committed = self.applied_by_all[partition]
        for index in range(max(log.base, len(committed) - COMPLETENESS_ENTRIES) + 1, len(committed) + 1):
            earlier = self._committed_in[partition][index - 1] < status.term
            if earlier and log.term_at(index) != committed[index - 1][0]:
                raise Violation("leader completeness", f"{node} leads {partition} without entry {index}")

    # --- the journal ---------------------------------------------------------------------------------------
    def synced(self, node: NodeView, records: list[Record]) -> None:
        if node.is_copy:
            return
        kept = self._synced[node.number]
        for record in records:
            mine = kept[record.partition]
            if isinstance(record, HardState):
                self._check_vote(node, mine, record)
            elif isinstance(record, Entry):
                self._check_match(node, record)
            mine.add(record)

    def _check_vote(self, node: NodeView, kept: _Synced, state: HardState) -> None:
        term, vote = kept.vote
        if state.term < term or (state.term == term and vote and state.vote != vote):
            where = f"group {state.partition}, term {state.term}"
            raise Violation("votes", f"{node}, {where}: it was in term {term} and had voted already")

    def _check_match(self, node: NodeView, entry: Entry) -> None:
        key = (entry.partition, entry.index, entry.term)
        if self._entries.setdefault(key, entry.command) != entry.command:
            raise Violation("log matching", f"{node} has another entry {key}")

    def recovered(self, node: NodeView, records: list[Record]) -> None:
        """Check that a restarted node has all synced records. It may also have the first records of an
        unfinished write, even a truncation without the entries that replace the old ones. This is safe: a
        truncation removes only entries that conflict with a leader's log, so none of them is committed."""
        synced: dict[int, _Synced] = defaultdict(_Synced)
        for record in records:
            synced[record.partition].add(record)
        for partition, kept in self._synced[node.number].items():
            state = self._world.applied_on_disk(node, partition)
            for index, term in kept.terms.items():
                there = index in synced[partition].terms or (index, term) in synced[partition].truncated
                if index > state and not there:
                    raise Violation("journal", f"{node} had synced {partition}:{index} of term {term}")
            if synced[partition].vote < (kept.vote[0], b""):
                raise Violation("journal", f"{node} forgot term {kept.vote[0]} of group {partition}")
        self._synced[node.number] = synced

    # --- identities --------------------------------------------------------------------------------------
    def heard(self, node: NodeView, sender: NodeView) -> None:
        """Check that no node accepts a node that runs on a copied disk. Such a node starts only after all
        members know a later start of the original."""
        if sender.is_copy:
            raise Violation("one identity per disk", f"{node} listens to {sender}, a copy of another's disk")

    # --- responses to clients -------------------------------------------------------------------------------
    def committed(self, node: NodeView, runs: Iterable[Committed]) -> None:
        """Record which voters a leader counted to commit entries: those of the newest configuration in its
        log, even if that configuration is not committed (§4.1 of Ongaro's dissertation).

        If the leader crashes before another node has that configuration, no log shows which majority has
        synced the entries. The next leader still has them, because this majority overlaps with every majority
        of the previous configuration."""
        if node.is_copy:
            return
        for run in runs:
            newest = node.groups.configuration(run.partition)
            inside = [decode_configuration(entry) for entry in run.entries if is_configuration(entry)]
            for index in range(run.first, run.first + len(run.entries)):
                self._counted[run.partition, index] += [newest, *inside]

    def answered(self, partition: int, index: int) -> None:
        """Check that a majority of the voters has synced an entry whose result a client gets."""
        term = self.applied_by_all[partition][index - 1][0]
        nodes = self._world.nodes + self._world.lost
        durable = {node.id for node in nodes if self._has(node, partition, index, term)}
        tried = []
        for members in self._configurations(partition, index):
            if len(durable & set(members.voters)) >= members.quorum:
                return
            tried.append([self._world.name(voter) for voter in members.voters])
        on = sorted(self._world.name(id_) for id_ in durable)
        raise Violation("durable before answered", f"{partition}:{index} is synced on {on}, voters {tried}")

    def _has(self, node: NodeView, partition: int, index: int, term: int) -> bool:
        kept = self._synced[node.number][partition].terms.get(index)
        return kept == term or index <= self._world.applied_on_disk(node, partition)

    def _configurations(self, partition: int, index: int) -> list[Configuration]:
        """Return the configurations that may have committed the entry. In one of them, a majority must have
        synced it. These are the last one before the entry, all later ones, and those recorded by
        `committed`."""
        known = [(0, self._world.founders), *self._members[partition]]
        before = [members for at, members in known if at <= index]
        after = [members for at, members in known if at > index]
        return [before[-1], *after, *self._counted[partition, index]]
