"""The order and the times in which voters campaign after the loss of a leader; pure.

A node leads many groups. With random timeouts alone, some of them would split their votes, and wait for
another timeout. So the voters take turns. None of this matters for safety.
"""

from typing import Final

from cluster.raft.log import Log
from cluster.raft.messages import Configuration, PreVote

# The other voters may notice the loss a little later, and reject the first pre-votes.
QUICK_PRE_VOTES: Final = 3  # so many are repeated after a turn or two
TURNS: Final = 4  # in the shortest election timeout


def turn_ticks(election_ticks: int) -> int:
    return max(1, election_ticks // TURNS)


def voters_in_turn(configuration: Configuration, group: int, lost: bytes = b"") -> list[bytes]:
    """Return the voters without the `lost` one, in an order that differs between groups."""
    voters = sorted(configuration.voters)
    first = group % max(1, len(voters))
    return [voter for voter in voters[first:] + voters[:first] if voter != lost]


def gives_way(me: bytes, log: Log, other: bytes, granted: PreVote, configuration: Configuration) -> bool:
    """Two pre-candidates that grant each other's requests would split the votes. Return whether this one
    gives up: because its log is shorter, or else because its turn is later."""
    voters = voters_in_turn(configuration, granted.group)
    if other not in voters or me not in voters:
        return False
    is_shorter = (granted.last_term, granted.last) != (log.last_term, log.last)
    return is_shorter or voters.index(other) < voters.index(me)
