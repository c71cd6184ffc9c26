"""The log of one group in memory: the terms of all entries, and the bytes of recent ones.

The entries themselves are in the node's journal, which all groups share. A group has few terms, so they are
stored as runs. The window has the bytes of all entries that are not yet handed out to be written and applied,
and as many applied ones as `window_bytes` allows. Older entries are read from the journal on demand.

Four indexes move through the log: `written` (handed out to the journal), `synced`, `handed` (handed out to
the state machine) and `last`. Invariant: handed <= synced <= written <= last.

Several writes may be under way at once. A truncation lowers what each of them covers, so that the sync of an
entry that was replaced meanwhile does not count for its replacement.
"""

from bisect import bisect_right
from collections import deque

from cluster.raft.ready import Run, Start


class Log:
    """Indexes start at 1. `base` is the last compacted entry, whose term is still known."""

    __slots__ = (
        "_first",
        "_outstanding",
        "_starts",
        "_terms",
        "_unhanded_bytes",
        "_window",
        "_window_bytes",
        "_window_bytes_max",
        "base",
        "handed",
        "last",
        "last_term",
        "number",
        "synced",
        "synced_number",
        "truncated",
        "written",
    )

    def __init__(self, start: Start, window_bytes: int) -> None:
        if start.last - len(start.recent) > start.applied or start.applied < start.base:
            raise ValueError(
                f"applied {start.applied}, base {start.base}, last {start.last}: {len(start.recent)} recent "
                "entries do not include all that are not applied"
            )
        self.base = start.base
        self.last = start.last
        self._starts = [start.base]
        self._terms = [start.base_term]
        for first, term in start.terms:
            if first <= self._starts[-1] or term < self._terms[-1]:
                raise ValueError(f"terms {start.terms} after base {start.base} are not in ascending order")
            self._starts.append(first)
            self._terms.append(term)
        self.last_term = self._terms[-1]
        self.written = self.synced = start.last
        self.handed = start.applied
        self.truncated = 0  # the lowest index truncated since `take_truncation`; 0: none
        self.number = self.synced_number = 0
        self._outstanding: deque[tuple[int, int]] = (
            deque()
        )  # (number, last index) of writes that are not synced
        self._window = list(start.recent)
        self._first = start.last - len(start.recent) + 1  # index of the window's first entry
        self._window_bytes = sum(map(len, self._window))
        self._unhanded_bytes = sum(map(len, self._window[self.handed + 1 - self._first :]))
        self._window_bytes_max = window_bytes

    # --- reading -----------------------------------------------------------------------------------------
    def term_at(self, index: int) -> int | None:
        """None if the entry does not exist or is compacted."""
        if index >= self._starts[-1]:
            return self.last_term if index <= self.last else None
        if index < self.base:
            return None
        return self._terms[bisect_right(self._starts, index) - 1]

    @property
    def window_first(self) -> int:
        """Index of the first entry in memory."""
        return self._first

    @property
    def window_bytes(self) -> int:
        return self._window_bytes

    @property
    def unhanded_bytes(self) -> int:
        """Bytes of entries that are not yet handed out to be applied. A leader limits them."""
        return self._unhanded_bytes

    @property
    def unsynced(self) -> bool:
        return self.synced_number < self.number

    def up_to_date(self, last: int, last_term: int) -> bool:
        """Return whether a log with this last entry is at least as up-to-date as this one (§5.4.1 of the
        paper)."""
        return last_term > self.last_term or (last_term == self.last_term and last >= self.last)

    def agreement(self, index: int, term: int) -> tuple[int, int]:
        """Return the last index, at most `index`, whose entry has a term of at most `term`; and that term.

        Another log with `term` at `index` may agree with this one up to there, but not after it. The search
        ends at `base`.
        """
        at = min(index, self.last)
        while at > self.base:
            run = bisect_right(self._starts, at) - 1
            if self._terms[run] <= term:
                return at, self._terms[run]
            at = self._starts[run] - 1
        return self.base, self._terms[0]

    def cut(self, first: int, entries_max: int, bytes_max: int) -> tuple[int, list[bytes], int]:
        """Return the entries for one Append, from `first` on: their term, the entries, and their size in
        bytes.

        All have the same term, and there is at least one. `first` must be in the window.
        """
        if first >= self._starts[-1]:
            term, stop = self.last_term, self.last + 1
        else:
            run = bisect_right(self._starts, first)
            term, stop = self._terms[run - 1], self._starts[run]
        at = first - self._first
        entries = self._window[at : min(stop - self._first, at + entries_max)]
        size = sum(map(len, entries))
        while size > bytes_max and len(entries) > 1:
            size -= len(entries.pop())
        return term, entries, size

    def run_end(self, first: int, last: int) -> tuple[int, int]:
        """Return the term of `first`, and the last index, at most `last`, up to which all entries have it."""
        run = bisect_right(self._starts, first)
        end = self._starts[run] - 1 if run < len(self._starts) else self.last
        return self._terms[run - 1], min(end, last)

    def _runs(self, first: int, last: int) -> list[Run]:
        if first >= self._starts[-1]:  # the usual case
            return [Run(first, self.last_term, self._window[first - self._first : last + 1 - self._first])]
        runs = []
        while first <= last:
            term, end = self.run_end(first, last)
            runs.append(Run(first, term, self._window[first - self._first : end + 1 - self._first]))
            first = end + 1
        return runs

    # --- growing and shrinking ---------------------------------------------------------------------------
    def append(self, term: int, entries: list[bytes]) -> None:
        if term != self.last_term:
            if term < self.last_term:
                raise AssertionError(f"an entry of term {term} after one of term {self.last_term}")
            self._starts.append(self.last + 1)
            self._terms.append(term)
            self.last_term = term
        self._window += entries
        self.last += len(entries)
        size = sum(map(len, entries))
        self._window_bytes += size
        self._unhanded_bytes += size

    def truncate(self, index: int) -> None:
        """Remove the entries from `index` on. They must not have been handed out to be applied."""
        if index <= self.handed:
            raise AssertionError(
                f"truncation at {index}, but entries up to {self.handed} were handed out to be applied"
            )
        size = sum(map(len, self._window[index - self._first :]))
        del self._window[index - self._first :]
        self._window_bytes -= size
        self._unhanded_bytes -= size
        if index <= self.written:
            self.truncated = min(self.truncated or index, index)
            self.written = index - 1
            self.synced = min(self.synced, index - 1)
            self._outstanding = deque((number, min(last, index - 1)) for number, last in self._outstanding)
        while self._starts[-1] >= index and len(self._starts) > 1:
            self._starts.pop()
            self._terms.pop()
        self.last = index - 1
        self.last_term = self._terms[-1]

    def compact(self, index: int) -> None:
        """Forget the entries up to `index`, which are applied."""
        if index > self.handed:
            raise AssertionError(
                f"compaction up to {index}, but only entries up to {self.handed} were handed out"
            )
        if index <= self.base:
            return
        term = self.term_at(index)
        assert term is not None  # base < index <= handed <= last
        run = bisect_right(self._starts, index)
        self._starts[:run] = [index]
        self._terms[:run] = [term]
        self.base = index
        self._drop(index + 1)

    def reset(self, index: int, term: int) -> None:
        """A snapshot replaces the whole log."""
        if self.written > index:
            self.truncated = min(self.truncated or index + 1, index + 1)
        self._window.clear()
        self._window_bytes = self._unhanded_bytes = 0
        self._first = index + 1
        self._starts, self._terms = [index], [term]
        self._outstanding = deque((number, index) for number, _ in self._outstanding)
        self.base = self.last = self.written = self.synced = self.handed = index
        self.last_term = term

    def trim(self, keep_from: int | None = None) -> None:
        """Drop entries from memory that are synced and handed out: all before `keep_from`, or enough to
        respect the limit of the window."""
        free = min(self.handed, self.synced) + 1
        if keep_from is not None:
            self._drop(min(keep_from, free))
            return
        first, size = self._first, self._window_bytes
        goal = self._window_bytes_max * 3 // 4  # so that not every new entry moves the window
        while size > goal and first < free:
            size -= len(self._window[first - self._first])
            first += 1
        self._drop(first)

    def _drop(self, first: int) -> None:
        count = min(first - self._first, len(self._window))
        if count > 0:
            self._window_bytes -= sum(map(len, self._window[:count]))
            del self._window[:count]
        self._first = max(self._first, first)

    # --- to the journal and the state machine --------------------------------------------------------------
    def take_unwritten(self) -> list[Run]:
        runs = self._runs(self.written + 1, self.last)
        self.written = self.last
        return runs

    def take_truncation(self) -> int:
        index, self.truncated = self.truncated, 0
        return index

    def mark(self) -> int:
        """Combine everything taken since the last mark into one write. Returns its number."""
        self.number += 1
        self._outstanding.append((self.number, self.written))
        return self.number

    def sync(self, number: int) -> None:
        """The writes up to `number` are synced."""
        if not self.synced_number < number <= self.number:
            raise AssertionError(f"write {number} was synced, after {self.synced_number} of {self.number}")
        self.synced_number = number
        while self._outstanding and self._outstanding[0][0] <= number:
            self.synced = max(self.synced, self._outstanding.popleft()[1])

    def hand(self, commit: int) -> list[Run]:
        """Take the entries that may be applied now: committed, and synced here."""
        upto = min(commit, self.synced)
        if upto <= self.handed:
            return []
        runs = self._runs(self.handed + 1, upto)
        self.handed = upto
        for run in runs:
            self._unhanded_bytes -= sum(map(len, run.entries))
        if self._window_bytes > self._window_bytes_max:
            self.trim()
        return runs
