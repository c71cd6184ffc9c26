"""Applies committed entries to the rows of one shard; pure.

    applier.apply(runs, now)        # within one LMDB transaction, which may already be open
    applier.finish(now)             # reports the results, and commits the transaction or leaves it open
    applier.commit(now)             # at `deadline`, or when a reader waits

It also decides when to commit to LMDB. If there are few entries, it commits before it reports the results, so
that every later read shows the write. Under load, it reports the results first, and one commit serves many
batches. No command can be lost by this, because the journal has synced them. Readers that must see a write
wait for the commit (`cluster.replication.waiters.CommitWaiters`). Load begins with a large batch, or with two
commands that allow early results (`Proposal.early`). If this node proposed none of the entries,
it commits them at once too, but not more often than every `linger_ms`.

A received snapshot is installed in steps, between which entries of other partitions are applied.
`cluster.replication.apply_thread` runs this code in a thread, `cluster.simulation.shard` in virtual time.
"""

from collections import deque
from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence
from contextlib import AbstractContextManager
from typing import Final, Protocol

import msgspec

from cluster.partition.apply import Applied, Partition
from cluster.partition.change_stream import StreamRecord
from cluster.partition.keys import GROUPS, HEADS_PARTITION, GroupKey, GroupRow
from cluster.raft.messages import Configuration, decode_configuration, is_configuration
from cluster.replication.multiraft import Committed, Proposal
from cluster.replication.tickets import Ticket
from storage.rows import BulkWriter, Overlay, Reader

EARLY_COMMANDS_MIN: Final = 2  # in one batch, which shows that several clients write
BUSY_DELAY_MS_MAX: Final = 50  # of a commit during a beat, when readers wait for it and cannot force it
_NOTHING: Final[Mapping[int, int]] = {}


class ApplySettings(msgspec.Struct, frozen=True):
    commit_delay_ms: int = 50  # an open transaction is committed after this time at the latest
    commit_rows: int = 20_000  # … or when it has changed this many rows
    # How long an open transaction waits for more entries: after the last batch, if there are large ones;
    # otherwise after the last commit, so that readers on followers seldom wait for a single entry.
    linger_ms: int = 20
    # Smaller batches are committed before their results are reported. The other order would save no time.
    early_results_from: int = 24  # entries


class ApplyReport(msgspec.Struct):
    """Results of a shard that the event loop must process, and what a commit has made readable."""

    shard: int
    applied: list[tuple[Ticket, Applied]]  # results of commands that were proposed here
    changes: list[StreamRecord]
    committed: bool  # everything applied so far is readable
    written: Sequence[Iterable[bytes]] = ()  # keys of the rows that the commit wrote
    seen: Sequence[Applied] = ()  # results of tracked commands, whichever node proposed them
    terms: Sequence[tuple[int, int]] = ()  # partitions that have applied the first entry of a term
    installed: int | None = None  # the partition whose state a snapshot has replaced
    indexes: Mapping[int, int] = {}  # partition: the index up to which the commit made it readable
    commit: int = 0  # the number of the shard's last commit, if `committed`
    uncommitted: Overlay | None = None  # the open transaction, of which only `has_changed` may be called
    applied_to: Mapping[int, int] = {}  # partition: its last index in that transaction


class Store(Protocol):
    """The transactions of a shard. `begin` and `commit` may wait for disk space."""

    def begin(self) -> BulkWriter: ...

    def commit(self, rows: Overlay) -> None:
        """Write the changes to the open transaction and commit it."""
        ...

    @property
    def last_commit(self) -> int:
        """The number of the last commit. A snapshot of these rows knows it too."""
        ...

    def reading(self) -> AbstractContextManager[Reader]: ...


class Installation:
    """A received snapshot that replaces the rows of a partition. Each step of `steps` is one transaction and
    yields the keys that it changed. `installed` is called after the last step."""

    def __init__(self, partition: int, steps: Iterator[list[bytes]], installed: Callable[[], None]) -> None:
        self.partition = partition
        self.steps = steps
        self.installed = installed


class Applier:
    """`now` is in milliseconds of a monotonic clock. `is_busy`: whether the node has a beat (`cluster.beat`);
    then every batch counts as large."""

    def __init__(
        self,
        shard: int,
        store: Store,
        partitions: dict[int, Partition],
        settings: ApplySettings,
        post: Callable[[ApplyReport], None],
        is_busy: Callable[[], bool] = lambda: False,
    ) -> None:
        self.partitions = partitions
        self.committed = {p.number: p.head.applied for p in partitions.values()}
        self.tracked: set[bytes] = set()  # ids of the commands to report in `ApplyReport.seen`
        self.tracks_all = False  # … or all that have an id
        self.applied = 0  # entries
        self._shard = shard
        self._store = store
        self._settings = settings
        self._post = post
        self._is_busy = is_busy
        self._installations: deque[Installation] = deque()
        self._overlay: Overlay | None = None  # the changes of the open transaction
        self._opened_at = 0
        self._finished_at = 0
        self._committed_at = 0
        self._entries = 0  # since the last `finish`
        self._is_loaded = False  # the open transaction contains a large batch, or several early commands
        self._has_early = False  # … the latter
        self._dirty: dict[int, Partition] = {}
        self._results: list[tuple[Ticket, Applied]] = []
        self._changes: list[StreamRecord] = []
        self._seen: list[Applied] = []
        self._terms: list[tuple[int, int]] = []

    # --- entries ---------------------------------------------------------------------------------------
    def apply(self, runs: Sequence[Committed], now: int) -> dict[int, int]:
        """Apply entries, and return the last applied index of their partitions. Exceptions of a state machine
        are raised. Then the node must stop, because its rows would differ from those of other nodes if it
        skipped an entry."""
        for run in runs:
            if self._overlay is None:
                self._overlay = Overlay(self._store.begin())
                self._opened_at = now
            self.apply_run(run, self._overlay)
        return {run.partition: run.first + len(run.entries) - 1 for run in runs}

    def apply_run(self, run: Committed, rows: Overlay) -> list[Applied | None]:
        """Return a result per entry; None for no-ops and configurations, which belong to Raft."""
        partition, first, term, entries, tickets = run
        replica = self._dirty[partition] = self.partitions[partition]
        if replica.head.term != term:
            self._terms.append((partition, term))
        results: list[Applied | None] = []
        for index, entry in enumerate(entries, first):
            if not entry or is_configuration(entry):
                replica.skip_entry(index, term)
                if entry:
                    store_members(rows, partition, index, decode_configuration(entry))
                results.append(None)
                continue
            applied = replica.apply(rows, index, term, entry)
            results.append(applied)
            if applied.changes:
                self._changes.extend(applied.changes)
            if tickets and tickets[index - first] is not None:
                self._results.append((tickets[index - first], applied))
            if (self.tracked and applied.id in self.tracked) or (self.tracks_all and applied.id):
                self._seen.append(applied)
        self._entries += len(entries)
        self.applied += len(entries)
        return results

    def finish(self, now: int, *, commit: bool = False) -> None:
        """Report the results of the applied entries, after or before their commit. `commit`: commit in any
        case, because a reader waits for it, or because the shard must pause or stop."""
        if commit or not self.finish_without_commit(now):
            self.commit(now)

    def finish_without_commit(self, now: int) -> bool:
        """Report the results if they need not wait for their commit. Returns False if `commit` is due."""
        settings, entries = self._settings, self._entries
        self._entries, self._finished_at = 0, now
        is_large = entries >= settings.early_results_from or self._is_busy()
        early = [type(ticket) is Proposal and ticket.early for ticket, applied in self._results if applied.id]
        self._has_early = self._has_early or sum(early) >= EARLY_COMMANDS_MIN
        self._is_loaded = self._is_loaded or is_large or self._has_early
        is_awaited = bool(self._terms) or (not all(early) if self._has_early else bool(self._results))
        is_due = not self._is_loaded and now - self._committed_at >= settings.linger_ms
        if is_due or (is_awaited and not is_large):
            return False
        self._report(committed=False)
        return self._overlay is None or (
            now - self._opened_at <= self._delay_ms and len(self._overlay) <= settings.commit_rows
        )

    @property
    def _delay_ms(self) -> int:
        delay_ms = self._settings.commit_delay_ms
        return min(delay_ms, BUSY_DELAY_MS_MAX) if self._is_busy() else delay_ms

    @property
    def deadline(self) -> int | None:
        """The time at which to call `commit` if no more entries arrive; None if no transaction is open."""
        if self._overlay is None:
            return None
        settings = self._settings
        if self._is_busy():
            return self._opened_at + self._delay_ms
        waits_from = self._finished_at if self._is_loaded else self._committed_at
        return min(waits_from + settings.linger_ms, self._opened_at + settings.commit_delay_ms)

    def commit(self, now: int) -> None:
        """Commit the open transaction, if there is one, and report that everything applied is readable."""
        self._committed_at, self._entries, self._is_loaded, self._has_early = now, 0, False, False
        written: Sequence[Iterable[bytes]] = ()
        indexes: dict[int, int] = {}
        if self._overlay is not None:
            for replica in self._dirty.values():
                replica.store_head(self._overlay)
            overlay, self._overlay = self._overlay, None
            self._store.commit(overlay)
            written = overlay.written
            indexes = {number: replica.head.applied for number, replica in self._dirty.items()}
            self.committed.update(indexes)
            self._dirty.clear()
        self._report(committed=True, written=written, indexes=indexes)

    def _report(
        self,
        *,
        committed: bool,
        written: Sequence[Iterable[bytes]] = (),
        installed: int | None = None,
        indexes: Mapping[int, int] = _NOTHING,
    ) -> None:
        """Report results in any case, but changes of the change stream only after their commit."""
        changes: list[StreamRecord] = []
        if committed and self._changes:
            changes, self._changes = self._changes, changes
        results, self._results = self._results, []
        seen, self._seen = self._seen, []
        terms, self._terms = self._terms, []
        commit = self._store.last_commit if committed else 0
        self._post(
            ApplyReport(
                self._shard, results, changes, committed, written, seen, terms, installed, indexes, commit,
                self._overlay, {number: replica.head.applied for number, replica in self._dirty.items()},
            )
        )  # fmt: skip

    # --- snapshots -------------------------------------------------------------------------------------
    def install(self, installation: Installation) -> None:
        self._installations.append(installation)

    @property
    def is_installing(self) -> bool:
        return bool(self._installations)

    def install_step(self, now: int) -> None:
        """Run one step of the oldest installation. Call this between batches of entries until `is_installing`
        is False."""
        self.commit(now)
        installation = self._installations[0]
        partition = installation.partition
        self.committed[partition] = 0  # no reader may use the rows, which are partly old and partly new
        for _ in installation.steps:
            return
        self._installations.popleft()
        with self._store.reading() as rows:
            replica = self.partitions[partition] = self.partitions[partition].reload(rows)
        self.committed[partition] = replica.head.applied
        self._terms.append((partition, replica.head.term))
        installation.installed()
        self._report(committed=True, installed=partition, indexes={partition: replica.head.applied})


def store_members(rows: Overlay, partition: int, index: int, members: Configuration) -> None:
    """Store the members of a group, as of the entry at `index`."""
    key = GroupKey(HEADS_PARTITION, partition)
    before = GROUPS.get(rows, key) or GroupRow((), (), 0)
    GROUPS.put(rows, key, GroupRow(members.voters, members.learners, index, before.base, before.base_term))


def find_members(rows: Reader, partition: int) -> Configuration | None:
    """Return the members of a group as last applied; None if its rows name none."""
    group = GROUPS.get(rows, GroupKey(HEADS_PARTITION, partition))
    return Configuration(group.voters, group.learners) if group is not None else None
