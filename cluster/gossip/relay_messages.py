"""The messages that bring committed entries to all nodes; pure.

A message is a msgpack array `[tag, …fields]`, with the fields in the order below. New fields go to the end
and have a default. They travel in `RaftFrame`s (`cluster.peers.messages`), so their tags differ from those of
Raft's messages.
"""

from typing import Annotated, Final

import msgspec

PARTITIONS_MAX: Final = 1024  # in one message; a cluster has 257
INDEX_MAX: Final = 2**63 - 1

Partition = Annotated[int, msgspec.Meta(ge=0, lt=2**16)]
Index = Annotated[int, msgspec.Meta(ge=0, le=INDEX_MAX)]
# (partition, index) each.
Indexes = Annotated[tuple[tuple[Partition, Index], ...], msgspec.Meta(max_length=PARTITIONS_MAX)]


class Run(msgspec.Struct, array_like=True, frozen=True, gc=False):
    """Consecutive committed entries of one term."""

    partition: Partition
    first: Annotated[int, msgspec.Meta(ge=1, le=INDEX_MAX)]
    term: Index
    entries: Annotated[list[bytes], msgspec.Meta(min_length=1)]
    leader: bytes = b""  # of that term, if the sender knows it

    @property
    def last(self) -> int:
        return self.first + len(self.entries) - 1

    def after(self, index: int) -> Run:
        """Return the part after this entry."""
        known = index + 1 - self.first
        if known <= 0:
            return self
        return Run(self.partition, index + 1, self.term, self.entries[known:], self.leader)


class _Message(msgspec.Struct, array_like=True, frozen=True, gc=False):
    pass


class Relay(_Message, frozen=True, tag=20):
    """New entries, or those of a Fetch."""

    runs: Annotated[tuple[Run, ...], msgspec.Meta(max_length=PARTITIONS_MAX)]


class Compare(_Message, frozen=True, tag=21):
    """The last index that the sender has of each partition. The receiver responds with Ahead if it has
    more."""

    indexes: Indexes


class Ahead(_Message, frozen=True, tag=22):
    """The partitions of which the sender has more entries, with its last index."""

    indexes: Indexes


class Fetch(_Message, frozen=True, tag=23):
    """Send the entries after these indexes in a Relay, or Compacted."""

    after: Indexes


class Compacted(_Message, frozen=True, tag=24):
    """The sender no longer has the requested entries of this partition, so the receiver needs a snapshot."""

    partition: Partition
    leader: bytes  # which can send one; empty if the sender does not know it


Message = Relay | Compare | Ahead | Fetch | Compacted
TYPES: Final = frozenset({Relay, Compare, Ahead, Fetch, Compacted})
