"""Confirms a read without a round of heartbeats, where the leader and one more voter are a majority.

After the read has begun, each of the two looks at its term. If both are in the leader's, no later leader was
elected before the read: one of them would have had to vote for it. So the leader's commit index is the read
index. That is the majority of §6.4 of Ongaro's dissertation, without clocks. But the cores get no input, so
the group stays quiet, and its thread need not run.

Invariant: a view is published before anything leaves the core that depends on it, such as a vote or a result.
"""

from typing import Final

import msgspec

from cluster.raft.core import Raft
from cluster.raft.messages import Configuration


class TermView(msgspec.Struct, array_like=True, frozen=True):
    """The term and the commit index of one of the two voters."""

    term: int
    commit: int  # 0 unless it leads, has committed an entry of this term, and is a majority with the other


_UNPUBLISHED: Final = (0, 0, Configuration(()))


def _are_majority(members: Configuration, first: bytes, second: bytes) -> bool:
    return first != second and members.quorum == 2 and first in members.voters and second in members.voters


def read_index_of(own: TermView, partner: TermView) -> int:
    """Return the read index, or 0 if the two views confirm none."""
    return own.commit or partner.commit if own.term == partner.term else 0


class TermViews:
    """The views of the node `me`. One thread publishes them, and any thread may read them."""

    def __init__(self, me: bytes) -> None:
        self._me = me
        self._groups: dict[int, tuple[int, int, Configuration]] = {}  # term, commit index, members

    def publish(self, raft: Raft) -> None:
        commit = raft.commit if 0 < raft.term_start <= raft.commit else 0  # only leaders have a `term_start`
        self._groups[raft.group] = raft.term, commit, raft.configuration

    def partners(self, group: int, leader: bytes) -> list[bytes]:
        """Return the voters with which a comparison is worth trying."""
        me, (_, _, members) = self._me, self._groups.get(group, _UNPUBLISHED)
        return [node for node in members.voters if leader in (me, node) and _are_majority(members, me, node)]

    def view(self, group: int, partner: bytes) -> TermView:
        term, commit, members = self._groups.get(group, _UNPUBLISHED)
        return TermView(term, commit if commit and _are_majority(members, self._me, partner) else 0)
