"""Linearizable reads of a leader, which wait for a round of heartbeats (§6.4 of Ongaro's dissertation).

When a round starts, it takes all waiting reads and the commit index. Once a majority has responded to a
heartbeat of this round or a later one, no other leader can have committed anything before the round started,
so the reads may be served at that index.
"""

from collections import deque
from typing import Final

from cluster.raft.ready import ReadState

READS_MAX: Final = 8192  # that wait for a round
ROUNDS_MAX: Final = 2  # under way at once; later reads share the next round


class ReadRounds:
    """A read is known by its token."""

    __slots__ = ("_started", "last", "waiting")

    def __init__(self) -> None:
        self.last = 0  # number of the newest round
        self.waiting: list[int] = []  # reads that belong to no round yet
        self._started: deque[tuple[int, int, list[int]]] = deque()  # round, commit index, tokens

    def __bool__(self) -> bool:
        return bool(self.waiting or self._started)

    @property
    def is_full(self) -> bool:
        return len(self.waiting) >= READS_MAX

    @property
    def under_way(self) -> bool:
        """Whether a round has started and is not confirmed."""
        return bool(self._started)

    @property
    def can_start(self) -> bool:
        return bool(self.waiting) and len(self._started) < ROUNDS_MAX

    def add(self, token: int) -> None:
        self.waiting.append(token)

    def start(self, commit: int) -> None:
        self.last += 1
        self._started.append((self.last, commit, self.waiting))
        self.waiting = []

    def confirm(self, round_number: int) -> list[ReadState]:
        """A majority has responded to this round: return the reads up to it."""
        confirmed: list[ReadState] = []
        while self._started and self._started[0][0] <= round_number:
            _, index, tokens = self._started.popleft()
            confirmed += [ReadState(token, index) for token in tokens]
        return confirmed

    def tokens(self) -> list[int]:
        """Return all reads that are not confirmed, oldest first."""
        return [token for _, _, tokens in self._started for token in tokens] + self.waiting
