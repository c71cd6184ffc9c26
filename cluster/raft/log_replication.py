"""The part of `cluster.raft.core` that copies the leader's log to followers, as entries or as a snapshot, and
decides what is committed."""

from cluster.raft.messages import (
    CONFIGURATION_MARK,
    Append,
    AppendRejected,
    AppendResponse,
    Commit,
    Dropped,
    Install,
    TimeoutNow,
)
from cluster.raft.progress import Flow, Progress, ProgressEvent
from cluster.raft.ready import (
    HandingOver,
    NeedEntries,
    NeedSnapshot,
    Overfull,
)
from cluster.raft.replica_state import Installation, ReplicaState


class LogReplication(ReplicaState):
    __slots__ = ()

    # --- log replication: follower (§5.3 of the paper) -----------------------------------------------------
    def _on_append(self, sender: bytes, message: Append) -> None:
        self._elapsed = 0
        if self._installing:
            return
        log, previous = self.log, message.previous
        if previous == log.last and message.previous_term == log.last_term:
            if message.entries:
                self._append_to_log(message.entries_term, message.entries)
        elif previous < log.base:
            # That entry is compacted here, so it is committed. The logs agree up to the commit index.
            self._send_after_sync(sender, AppendResponse(self.group, self.term, self.commit))
            return
        elif not self._matches(previous, message.previous_term):
            hint, hint_term = log.agreement(previous, message.previous_term)
            self._send(sender, AppendRejected(self.group, self.term, previous, hint, hint_term))
            return
        else:
            self._merge(message)
        match = previous + len(message.entries)
        if message.commit > self.commit:
            self._commit_to(min(message.commit, match))
        self._acknowledge(sender, match)

    def _matches(self, index: int, term: int) -> bool:
        return self.log.term_at(index) == term

    def _merge(self, message: Append) -> None:
        """Keep the entries that the leader has too, and replace all from the first conflict on."""
        log, term = self.log, message.entries_term
        index = message.previous + 1
        end = message.previous + len(message.entries)
        while index <= min(end, log.last) and log.term_at(index) == term:
            index = log.run_end(index, end)[1] + 1
        if index > end:
            return
        if index <= log.last:
            self._truncate_log(index)
        self._append_to_log(term, message.entries[index - message.previous - 1 :])

    def _acknowledge(self, leader: bytes, match: int) -> None:
        self._send_after_sync(leader, AppendResponse(self.group, self.term, match))

    # --- log replication: leader (§5.3 of the paper) -------------------------------------------------------
    # Entries are sent while the leader still writes them itself (§10.2.1).
    def propose(self, entries: list[bytes]) -> int:
        """Append commands to the log. Returns the index of the first one.

        They take effect if, and only if, entries of the current term are committed at these indexes. Raises
        NotLeader, and Overfull if too many entries wait for a majority or for the disk.
        """
        for entry in entries:
            if not entry or entry[0] == CONFIGURATION_MARK:
                raise ValueError("a command must not be empty or start with the mark of configurations")
        was_quiet = self.quiet
        self._require_leader()
        if was_quiet:
            self._heartbeat_ticks = 0  # The Append wakes the followers.
        log, settings = self.log, self._settings
        if self._transfer_target is not None:
            raise HandingOver(self.group)
        unapplied = log.last - log.handed
        if log.unhanded_bytes > settings.uncommitted_bytes or unapplied > settings.uncommitted_entries:
            raise Overfull(f"group {self.group}: {unapplied} entries wait for a majority or for the disk")
        first = log.last + 1
        log.append(self.term, entries)
        self._may_send = True
        self._idle_ticks = 0
        return first

    def _send_entries(self) -> None:
        """Send each follower what it lacks, as far as flow control allows."""
        self._may_send = False
        last, settings = self.log.last, self._settings
        for progress in self.progress.values():
            while progress.has_unsent(last) and progress.may_send(settings):
                self._send_next(progress)

    def _send_next(self, progress: Progress) -> None:
        """Send the next entries of one term, from memory if they are there, else from the journal."""
        log, first, settings = self.log, progress.next, self._settings
        previous_term = log.term_at(first - 1)
        if previous_term is None:
            self._need_snapshot(progress)
        elif first > log.last:
            self._send_append(progress, previous_term, self.term, [], 0)
        elif first < log.window_first:
            _, last = log.run_end(first, min(log.window_first - 1, first + settings.append_entries - 1))
            progress.reading = True
            need = NeedEntries(progress.node, self.term, first, last, settings.append_bytes)
            self._output.needs.append(need)
        else:
            entries = log.cut(first, settings.append_entries, settings.append_bytes)
            self._send_append(progress, previous_term, *entries)

    def _probe(self, progress: Progress) -> None:
        """Send an Append without entries, to learn whether the follower has all entries before `next`."""
        previous_term = self.log.term_at(progress.next - 1)
        if previous_term is None:
            self._need_snapshot(progress)
        else:
            self._send_append(progress, previous_term, self.term, [], 0)

    def _send_append(
        self, progress: Progress, previous_term: int, term: int, entries: list[bytes], size: int
    ) -> None:
        previous = progress.next - 1
        message = Append(self.group, self.term, previous, previous_term, self.commit, term, entries)
        waiting = self._output.messages or self._output.after_sync
        if waiting:  # Followers with the same progress get the same object, which the shell encodes once.
            other = waiting[-1][1]
            if type(other) is Append and other.previous == previous and other == message:
                message = other
        self._send(progress.node, message)
        progress.sent(previous + len(entries), size)
        progress.commit_sent = max(progress.commit_sent, min(self.commit, previous + len(entries)))

    def supply(self, need: NeedEntries, entries: list[bytes]) -> None:
        """Entries that the journal has from `need.first` on; none if they have been compacted meanwhile."""
        progress = self.progress.get(need.node)
        if need.term != self.term or progress is None or not progress.reading:
            return
        progress.reading = False
        self._may_send = True
        if progress.next != need.first:
            return
        previous_term = self.log.term_at(need.first - 1)
        if not entries or previous_term is None:
            self._need_snapshot(progress)
            return
        term, last = self.log.run_end(need.first, need.first + len(entries) - 1)
        entries = entries[: last - need.first + 1]
        self._send_append(progress, previous_term, term, entries, sum(map(len, entries)))

    def _on_append_response(self, sender: bytes, message: AppendResponse) -> None:
        progress = self.progress.get(sender)
        if progress is None:
            return
        progress.active = True
        if message.match > self.log.last:
            raise AssertionError(f"{sender.hex()} confirms entry {message.match} of {self.log.last}")
        if progress.flow is Flow.SNAPSHOT and message.match < self.log.base:
            return  # The follower sent this before the snapshot arrived.
        if progress.accepted(message.match):
            self._advance_commit()
            self.has_unannounced = True
        if progress.has_unsent(self.log.last):
            self._may_send = True
        if sender == self._transfer_target:
            self._finish_transfer()

    def _on_append_rejected(self, sender: bytes, message: AppendRejected) -> None:
        progress = self.progress.get(sender)
        if progress is None:
            return
        progress.active = True
        agreement, _ = self.log.agreement(message.hint, message.hint_term)
        if progress.rejected(message.previous, agreement):
            self._may_send = True

    def _finish_transfer(self) -> None:
        """Tell the target to start an election, once it has the whole log."""
        progress = self.progress.get(self._transfer_target or b"")
        if progress is not None and progress.match == self.log.last:
            self._send(progress.node, TimeoutNow(self.group, self.term))

    # --- commit ------------------------------------------------------------------------------------------
    def _advance_commit(self) -> None:
        index = self._majority_match()
        if index > self.commit and self._can_commit(index):
            self._commit_to(index)
            self._may_send = self.has_unannounced = True

    def _majority_match(self) -> int:
        """The last index up to which a majority of the voters has synced the leader's log."""
        voters, progress = self.configuration.voters, self.progress
        if not voters:
            return 0
        own = self._own_match()
        matches = sorted([progress[node].match if node in progress else own for node in voters])
        return matches[(len(matches) - 1) // 2]

    def _own_match(self) -> int:
        """A leader counts itself only up to what it has synced. Others may have synced more."""
        return self.log.synced

    def _can_commit(self, index: int) -> bool:
        """Only entries of the current term are committed by counting replicas. Earlier ones are committed
        with them (§5.4.2 of the paper)."""
        return index >= self.term_start

    def _has_committed_in_term(self) -> bool:
        return self.commit >= self.term_start

    def _commit_to(self, index: int) -> None:
        if index > self.log.last:
            raise AssertionError(
                f"group {self.group}: commit index {index} after the last entry {self.log.last}"
            )
        if index > self.commit:
            self.commit = index

    def announce(self) -> None:
        """Tell followers the commit index now, as far as they have confirmed the entries, instead of with the
        next Append or heartbeat. This includes a follower that confirms an entry only after a majority has:
        its Append contained the commit index from before."""
        self.has_unannounced = False
        for progress in self.progress.values():
            commit = min(progress.match, self.commit)
            if commit > progress.commit_sent:
                progress.commit_sent = commit
                self._send(progress.node, Commit(self.group, self.term, commit))

    def _on_commit(self, sender: bytes, message: Commit) -> None:
        self._elapsed = 0
        if message.commit > self.commit and not self._installing:
            self._commit_to(message.commit)

    # --- snapshots (§7 of the paper) -----------------------------------------------------------------------
    def _need_snapshot(self, progress: Progress) -> None:
        """The follower needs entries that are compacted."""
        progress.transition(ProgressEvent.COMPACTED)
        self._output.needs.append(NeedSnapshot(progress.node, self.term))

    def _on_dropped(self, sender: bytes, message: Dropped) -> None:
        if (progress := self.progress.get(sender)) is not None:
            progress.active = True
            if progress.flow is not Flow.SNAPSHOT:
                self._need_snapshot(progress)

    def snapshot_sent(self, node: bytes, index: int) -> None:
        """`node` has received the state as of `index` and its Install. The response may be lost: probe."""
        progress = self.progress.get(node)
        if progress is not None and progress.flow is Flow.SNAPSHOT:
            progress.transition(ProgressEvent.SNAPSHOT_SENT)
            progress.next = max(progress.match, min(index, self.log.last)) + 1
            self._probe(progress)

    def snapshot_failed(self, node: bytes) -> None:
        """The state was not sent to `node`. The next heartbeat response starts another attempt."""
        progress = self.progress.get(node)
        if progress is not None and progress.flow is Flow.SNAPSHOT:
            progress.transition(ProgressEvent.SNAPSHOT_FAILED)
            progress.next = progress.match + 1
            progress.waiting = True

    def _on_install(self, sender: bytes, message: Install) -> None:
        self._elapsed = 0
        if self._installing:
            return
        if message.last > self.commit:
            if self.log.term_at(message.last) == message.last_term:
                self._commit_to(message.last)  # The log has all entries of the snapshot.
            else:
                self._replace_log(message)
        self._send_after_sync(sender, AppendResponse(self.group, self.term, self.commit))

    def _replace_log(self, install: Install) -> None:
        self._installing = Installation(self.log.number + 1, min(self.commit, self.log.synced))
        self._output.install = install
        self.log.reset(install.last, install.last_term)
        self.configurations.reset(install.last, install.configuration)
        self.commit = self.applied_index = install.last
