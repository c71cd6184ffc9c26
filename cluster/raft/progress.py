"""A leader's view of one follower or learner, with flow control.

PROBE       the last common entry is unknown: one Append at a time
REPLICATE   the logs agree: Appends are sent without waiting for responses, up to the in-flight limits
SNAPSHOT    the follower needs compacted entries: nothing is sent until it has the state
"""

from collections import deque
from enum import Enum
from typing import Final

from cluster.raft.ready import RaftSettings

# For how long a leader replicates to a learner that is up to date. One that is to become a voter gets more
# time, because the next attempt to promote it may come seconds later.
RELEASE_TICKS: Final = 40
CANDIDATE_TICKS: Final = 400


class Flow(Enum):
    PROBE = "probe"
    REPLICATE = "replicate"
    SNAPSHOT = "snapshot"


class ProgressEvent(Enum):
    ACCEPTED = "accepted"  # the follower has synced an Append or installed a snapshot
    REJECTED = "rejected"  # the follower lacks the entry before an Append
    COMPACTED = "compacted"  # the leader's log no longer has the next entry
    SNAPSHOT_SENT = "snapshot sent"
    SNAPSHOT_FAILED = "snapshot failed"


NEXT = {
    (Flow.PROBE, ProgressEvent.ACCEPTED): Flow.REPLICATE,
    (Flow.PROBE, ProgressEvent.REJECTED): Flow.PROBE,
    (Flow.PROBE, ProgressEvent.COMPACTED): Flow.SNAPSHOT,
    (Flow.REPLICATE, ProgressEvent.ACCEPTED): Flow.REPLICATE,
    (Flow.REPLICATE, ProgressEvent.REJECTED): Flow.PROBE,
    (Flow.REPLICATE, ProgressEvent.COMPACTED): Flow.SNAPSHOT,
    (Flow.SNAPSHOT, ProgressEvent.ACCEPTED): Flow.REPLICATE,
    (Flow.SNAPSHOT, ProgressEvent.SNAPSHOT_SENT): Flow.PROBE,
    (Flow.SNAPSHOT, ProgressEvent.SNAPSHOT_FAILED): Flow.PROBE,
}


class Progress:
    """The follower has synced the leader's log up to `match`; `next` is the first entry to send.

    Invariant: match < next.
    """

    __slots__ = (
        "active",
        "commit_sent",
        "contacted",
        "flow",
        "inflight",
        "inflight_bytes",
        "is_candidate",
        "match",
        "missed_checks",
        "next",
        "node",
        "reading",
        "round",
        "settled_ticks",
        "waiting",
    )

    def __init__(self, node: bytes, next_index: int) -> None:
        self.node = node
        self.flow = Flow.PROBE
        self.match = 0
        self.next = next_index
        self.inflight: deque[tuple[int, int]] = (
            deque()
        )  # last index and bytes of each Append without response
        self.inflight_bytes = 0
        self.waiting = False  # PROBE: for the response to the one Append
        self.reading = False  # the next entries are being read from the journal
        self.active = True  # a message has arrived since the last quorum check
        self.missed_checks = 0  # quorum checks in a row at which the follower was not active
        self.round = 0  # the last round of heartbeats to which the follower responded
        self.contacted = False  # an Append was sent since the last heartbeat was due
        self.commit_sent = 0  # the greatest commit index that the follower was sent for entries that it has
        self.settled_ticks = 0  # for how long a learner has been up to date
        self.is_candidate = False  # a learner that is to become a voter

    def transition(self, event: ProgressEvent) -> None:
        """Raises AssertionError if the event cannot happen in this state."""
        flow = NEXT.get((self.flow, event))
        if flow is None:
            raise AssertionError(
                f"{event.value!r} cannot happen to a follower in the state {self.flow.value}"
            )
        if flow is not self.flow or flow is Flow.PROBE:
            self.inflight.clear()
            self.inflight_bytes = 0
            self.waiting = self.reading = False
        self.flow = flow

    def may_send(self, settings: RaftSettings) -> bool:
        if self.flow is Flow.REPLICATE:
            return (
                not self.reading
                and len(self.inflight) < settings.inflight_messages
                and self.inflight_bytes < settings.inflight_bytes
            )
        return self.flow is Flow.PROBE and not self.waiting and not self.reading

    def has_unsent(self, last: int) -> bool:
        """Return whether there is something to send. A probe is sent even if it has no entries."""
        return self.next <= last or (self.flow is Flow.PROBE and self.match < last)

    def sent(self, last: int, size: int) -> None:
        """An Append with entries up to `last` was sent."""
        self.contacted = True
        if self.flow is not Flow.REPLICATE:
            self.waiting = True
        elif last >= self.next:
            self.next = last + 1
            self.inflight.append((last, size))
            self.inflight_bytes += size

    def has_settled(self, needed: int) -> bool:
        """Count a tick of a learner. Returns whether it has had all entries up to `needed` for so long that
        relays can bring it the next ones."""
        is_up_to_date = self.flow is Flow.REPLICATE and self.match >= needed
        self.settled_ticks = self.settled_ticks + 1 if is_up_to_date else 0
        return self.settled_ticks > (CANDIDATE_TICKS if self.is_candidate else RELEASE_TICKS)

    def accepted(self, match: int) -> bool:
        """The follower has synced all entries up to `match`. Returns whether this is new."""
        inflight = self.inflight
        while inflight and inflight[0][0] <= match:
            self.inflight_bytes -= inflight.popleft()[1]
        if match < self.match:
            return False
        advanced = match > self.match
        self.match = match
        if self.flow is not Flow.REPLICATE:
            self.transition(ProgressEvent.ACCEPTED)
            self.next = match + 1
        elif match >= self.next:
            self.next = match + 1
        return advanced

    def rejected(self, previous: int, agreement: int) -> bool:
        """The follower has no such entry at `previous`; the logs may agree up to `agreement`. Returns whether
        to send an Append again: late rejections mean nothing."""
        if self.flow is Flow.SNAPSHOT or previous <= self.match:
            return False
        if self.flow is Flow.PROBE and previous != self.next - 1:
            return False
        if self.flow is Flow.REPLICATE:
            agreement = self.match
        self.transition(ProgressEvent.REJECTED)
        self.next = max(min(agreement, previous - 1), self.match) + 1
        return True
