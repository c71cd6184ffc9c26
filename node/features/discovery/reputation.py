"""Computes how much the like of an account counts for trends; pure.

Anybody can make accounts, so the number of likes says little. A like has the *weight* of the account that
gives it: its age, its posts and its followers. Accounts that moderators or the detection of sign-up floods
have limited have none, nor have those of other servers, which can claim any age. Moderators and admins
have the full weight from the first day, so that a new site has trends, too.

Accounts that were made together count as one *group*: those that one person invited, and those that signed up
on the same day. A group has the weight of its strongest member, and grows only with the logarithm of what the
others have. So a class that joined together still has a voice, and a thousand accounts of one person do not
have a thousand.
"""

from collections.abc import Iterable
from math import log
from typing import Final, NamedTuple

from node.social.records import Counts, User
from node.social.visibility import is_limited, is_remote

DAY_MS: Final = 24 * 3600 * 1000
GROWN_MS: Final = 30 * DAY_MS  # at this age, an account has the full weight that its activity allows
KNOWN_FOLLOWERS: Final = 10  # more of them add nothing, because they can be bought
ACTIVE_POSTS: Final = 5
# Parts of the weight: for existing, for posts, and for followers.
FOR_AGE: Final = 0.1
FOR_POSTS: Final = 0.4
FOR_FOLLOWERS: Final = 0.5
ESTABLISHED: Final = 0.5  # the activity from which on it matters who invited an account
# The least part of its weight that an account has. On a new site, where all accounts are new, their likes
# still make an order; elsewhere they are lost among others.
NEW_SHARE: Final = 0.001


class Reputation(NamedTuple):
    """Of an account. It does not depend on the time, so what follows from it can be stored."""

    activity: float  # 0 to 1, by posts and followers
    created_ms: int
    group: int  # the same for accounts that were made together

    def weight(self, at_ms: int) -> float:
        """Return the weight of a like at this time. Waiting makes a like of a new account no better."""
        return self.activity * min(1.0, max(NEW_SHARE, (at_ms - self.created_ms) / GROWN_MS))


NO_REPUTATION: Final = Reputation(0.0, 0, 0)


def reputation_of(user: int, account: User, counts: Counts | None, posts: int) -> Reputation:
    """`posts` is the number of published posts."""
    if account.state != "active" or counts is None or is_limited(account) or is_remote(account):
        return NO_REPUTATION
    if account.role != "user":
        return Reputation(1.0, 0, user)
    activity = (
        FOR_AGE
        + FOR_POSTS * min(1.0, posts / ACTIVE_POSTS)
        + FOR_FOLLOWERS * min(1.0, counts.followers / KNOWN_FOLLOWERS)
    )
    more = account.more
    # Until an account is established, its inviter says nothing: a chain of invitations costs nobody anything.
    if activity >= ESTABLISHED and more is not None and more.invitation:
        return Reputation(activity, account.created_ms, more.invited_by or more.invitation)
    return Reputation(activity, account.created_ms, account.created_ms // DAY_MS)


def sum_of_groups(likes: Iterable[tuple[int, float]]) -> float:
    """Return the popularity that these likes make. Each has the group of its account, and what it counts by
    itself."""
    strongest: dict[int, float] = {}
    together: dict[int, float] = {}
    for group, counted in likes:
        together[group] = together.get(group, 0.0) + counted
        strongest[group] = max(counted, strongest.get(group, 0.0))
    return sum(peak * (1 + log(together[group] / peak)) for group, peak in strongest.items() if peak)
