"""Compares this node's clock with those of its peers; pure.

Safety does not depend on time. But commands contain the time of the proposer's clock, and users see it, so a
node whose clock is wrong should lead nothing. Each frame contains the time at which it was sent. On arrival,
that is the peer's clock minus the transit time, so of several samples the one with the shortest transit is
the most accurate.

Clocks are compared with the median of all clocks, including this one. With three or more nodes, one wrong
clock does not change the median much, so all nodes detect it. With two nodes, it is impossible to tell which
clock is right.

On busy machines, frames wait on both sides, and then every node seems to be ahead of all others. If they all
gave up their leaderships for that, they would become busier still. So an offset counts only as far as it is
longer than the usual round trip. Frames also wait while only this process is paused, which `Pauses` measures.
"""

from collections import deque
from typing import Final

OFF_MS_MAX: Final = 500
SAMPLE_INTERVAL_MS: Final = 1000  # per peer
SAMPLES: Final = 8
STALE_MS: Final = 20_000  # samples of a peer that was silent for this long are ignored
PEERS_MIN: Final = 2  # with fewer, it is impossible to tell which clock is right
PAUSE_MS_MIN: Final = 100  # a timer that is later than this shows that the process did not run
BACKLOG_PERCENT: Final = 30  # if it is paused for this share of the time, frames may wait …
BACKLOG_MS: Final = 60_000  # … for this long
SHARE_MS: Final = 10_000  # the time over which the share of pauses is computed


class Pauses:
    """The recent times in which this process did not run. `ticks` is the time of any steady clock (ms)."""

    def __init__(self) -> None:
        self._pauses: deque[tuple[int, int]] = deque(maxlen=STALE_MS // PAUSE_MS_MIN)  # (end, length)

    def timer_fired(self, due: int, ticks: int) -> None:
        if ticks - due >= PAUSE_MS_MIN:
            self._pauses.append((ticks, ticks - due))

    def delay_ms(self, ticks: int) -> int:
        """Return how long the frames of the present samples may have waited: for the longest pause, and for
        another one between their arrival and their processing. A process that is paused often does not keep
        up with its frames, which then queue up."""
        if self.percent(ticks) >= BACKLOG_PERCENT:
            return BACKLOG_MS
        return 2 * max((length for end, length in self._pauses if ticks - end <= STALE_MS), default=0)

    def percent(self, ticks: int) -> int:
        """Return the share of the last SHARE_MS in which the process was paused."""
        start = ticks - SHARE_MS
        return 100 * sum(min(length, end - start) for end, length in self._pauses if end > start) // SHARE_MS


class Clocks:
    """Samples of the peers' clocks. Arguments: `now` is the time of this node's clock (Unix ms), `ticks` that
    of any steady clock (ms)."""

    def __init__(self) -> None:
        # Peer → (ticks, ms that its clock is ahead of this one).
        self._samples: dict[bytes, deque[tuple[int, int]]] = {}
        self.round_trip_ms = 0  # the usual one between this node and its peers

    def needs_sample(self, peer: bytes, ticks: int) -> bool:
        """Return whether a sample of this peer is due."""
        samples = self._samples.get(peer)
        return not samples or ticks - samples[-1][0] >= SAMPLE_INTERVAL_MS

    def add_sample(self, peer: bytes, sent: int, now: int, ticks: int) -> None:
        samples = self._samples.setdefault(peer, deque(maxlen=SAMPLES))
        samples.append((ticks, sent - now))

    def off_ms(self, ticks: int) -> int:
        """Return how far this clock is at least ahead of the median of all; negative if it is behind."""
        return self._certain(-_median(self._offsets(ticks)))

    def is_off(self, ticks: int) -> bool:
        return abs(self.off_ms(ticks)) > OFF_MS_MAX

    def peers_off_ms(self, ticks: int) -> dict[bytes, int]:
        """Return how far each peer's clock is at least ahead of the median of all, where that is known."""
        ahead = self._offsets(ticks)
        middle = _median(ahead)
        return {peer: self._certain(offset - middle) for peer, offset in ahead.items()}

    def _certain(self, offset: int) -> int:
        """Return the part of an offset that waiting frames cannot explain."""
        return max(0, offset - self.round_trip_ms) + min(0, offset + self.round_trip_ms)

    def remove(self, peer: bytes) -> None:
        self._samples.pop(peer, None)

    def _offsets(self, ticks: int) -> dict[bytes, int]:
        """Return the offsets of peers with recent samples; none if there are too few peers to compare."""
        ahead = {
            peer: max(offset for at, offset in samples if ticks - at <= STALE_MS)
            for peer, samples in self._samples.items()
            if samples and ticks - samples[-1][0] <= STALE_MS
        }
        return ahead if len(ahead) >= PEERS_MIN else {}


def _median(ahead: dict[bytes, int]) -> int:
    """Return the median of all clocks, including this one; the lower of two in the middle."""
    clocks = sorted([0, *ahead.values()])
    return clocks[(len(clocks) - 1) // 2]
