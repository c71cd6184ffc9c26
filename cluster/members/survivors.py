"""Decides which surviving node continues each group whose majority is lost forever; pure.

A group that still has a majority of its voters has lost nothing, and is left alone. Each other one is taken
over by the survivor with the newest log, voter or not (`Raft.take_over`). That log contains every entry that
any survivor knows to be committed, so the others simply follow it. This is not part of Raft: it is only
safe if the lost nodes never return, and if the new term is above that of every survivor.
"""

from collections.abc import Collection, Mapping
from typing import NamedTuple

from cluster.raft.ready import LogSummary


class Takeover(NamedTuple):
    """The node that continues a group."""

    node: bytes
    term: int  # above that of every survivor


def takeover(logs: Mapping[bytes, LogSummary], edges: Collection[bytes] = ()) -> Takeover | None:
    """Choose among the `logs` of all survivors; None if the group needs no takeover. Of equal logs, that of a
    voter is preferred, and that of an edge node comes last."""
    furthest = max(logs.values(), key=lambda log: log.commit)
    # A later last term does not prove that a log has all committed entries: figure 8 of the Raft paper.
    complete = {
        node: log
        for node, log in logs.items()
        if log.term_at(furthest.commit) == furthest.term_at(furthest.commit)
    }

    def rank(node: bytes) -> tuple[int, int, bool, bool, bytes]:
        log = logs[node]
        return log.term_at(log.last) or 0, log.last, node in log.voters, node not in edges, node

    newest = max(complete, key=rank)
    voters = logs[newest].voters
    if sum(voter in logs for voter in voters) > len(voters) // 2:
        return None
    return Takeover(newest, max(log.term for log in logs.values()) + 1)
