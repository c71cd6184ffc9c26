"""The statistics of a history, which is one run of a simulation, and the exception for broken invariants."""

from typing import Final

import msgspec


class Violation(Exception):
    """An invariant was broken. `checker` is its name."""

    def __init__(self, checker: str, detail: str) -> None:
        super().__init__(f"{checker}: {detail}")
        self.checker = checker


class History(msgspec.Struct):
    commits: int = 0  # entries committed, each counted once
    leaders: int = 0  # terms with a leader, over all groups
    answered: int = 0  # commands whose result reached the client
    refused: int = 0  # of these: rejected by the state machine
    retried: int = 0
    forwarded: int = 0  # commands that reached their leader through another node
    unsettled: int = 0  # commands reported to clients as unknown
    unavailable: int = 0  # … or as not executed
    reads: int = 0
    messages: int = 0  # applied messages between partitions
    kills: int = 0
    cuts: int = 0
    storms: int = 0  # changes of the network's delay and loss
    jumps: int = 0  # of clocks
    stalls: int = 0  # nodes that were frozen for a while, or whose event loops were
    full: int = 0  # full disks
    changes: int = 0  # of the members of groups
    transfers: int = 0
    snapshots: int = 0  # installed
    joins: int = 0
    removals: int = 0
    lost_disks: int = 0
    copies_refused: int = 0
    layouts: int = 0  # applied by operators
    departures: int = 0  # nodes that were drained and left
    blobs: int = 0  # stored for clients
    blobs_fetched: int = 0  # by repair
    blobs_collected: int = 0  # files deleted after the last reference
    surplus_deleted: int = 0  # files deleted after the owners had changed
    damaged: int = 0  # files of blobs
    objects: int = 0  # uploaded to a bucket and read back
    objects_deleted: int = 0
    bucket_faults: int = 0  # requests that failed or were answered wrongly, and lost objects
    released: int = 0  # files deleted because a bucket has their blobs
    brought_back: int = 0  # blobs, from a bucket to their owners
    dropped: int = 0  # replicas that were deleted because other nodes hold the rows
    rejoined: int = 0  # … and received again
    outcomes_found: int = 0  # of commands whose response was lost, by asking the leader
    cached_reads: int = 0  # of partitions that the node does not hold
    beats: int = 0
    frames: int = 0
    events: int = 0

    def add(self, other: History) -> None:
        for name in self.__struct_fields__:
            setattr(self, name, getattr(self, name) + getattr(other, name))

    @property
    def faults(self) -> int:
        return self.kills + self.cuts + self.storms + self.jumps + self.stalls + self.full + self.lost_disks


# A history with fewer events per minute tests too little. Most have ten times as many. Among 300 histories,
# those with the fewest events had no majority for most of the time.
MINIMUM_PER_MINUTE: Final = {"commits": 200, "leaders": 20, "answered": 25, "messages": 10, "faults": 5}


def insufficient_coverage(history: History, seconds: int) -> list[str]:
    """Return what happened too rarely in this history for a meaningful test."""
    expected = {name: least * seconds // 60 for name, least in MINIMUM_PER_MINUTE.items()}
    return [
        f"{name} {getattr(history, name)}, expected at least {least}"
        for name, least in expected.items()
        if getattr(history, name) < least
    ]
