"""Finds the reposts in a feed, and checks them; pure.

The place of a repost has its own time, the post, and the user who reposted in place of the author.
"""

import heapq
from collections.abc import Iterator
from itertools import islice
from typing import Final

from node.features.feeds.merge import place
from node.features.feeds.repost_commands import REPOSTERS, REPOSTS, SITE, RepostsKey, may_repost, reaches_of
from node.social.audiences import ME
from node.social.keys import FollowerKey, UserKey
from node.social.records import FOLLOWERS, USERS, Post, User
from node.social.visibility import hidden_between, muted
from storage.rows import Reader

REPOSTED: Final = "#"  # in place of the hashtag for which a feed has a place; no hashtag is written so
LISTED_MAX: Final = 2000  # users with reposts; with more, a feed looks up everybody whom it follows


def site_reposters(rows: Reader) -> frozenset[bytes] | None:
    """Return all users who have reposts, 8 bytes each; None if they are too many."""
    users = [key.user.to_bytes(8, "big") for key, _ in islice(REPOSTERS.scan(rows, SITE), LISTED_MAX + 1)]
    return frozenset(users) if len(users) <= LISTED_MAX else None


def followed_reposts(
    rows: Reader, authors: bytes, reposters: frozenset[bytes] | None, start: bytes
) -> Iterator[bytes]:
    """Return the places of the reposts by these authors, from `start` on."""
    followed = {authors[at : at + 8] for at in range(0, len(authors), 8)}
    users = followed if reposters is None else followed & reposters
    stored = REPOSTS.get_many(rows, [RepostsKey(int.from_bytes(user, "big")) for user in users])
    return heapq.merge(*[_places(key.user, row.posts, start) for key, row in stored.items()])


def _places(user: int, posts: tuple[tuple[int, int], ...], start: bytes) -> Iterator[bytes]:
    return (where for minted, post in posts if (where := place(minted, post, user)) >= start)


def shown_reposter(rows: Reader, post_id: int, post: Post, user: int, viewer: int) -> User | None:
    """Return the account of the user who reposted a post, if the viewer's feed shows this repost. The caller
    has checked that the viewer may see the post."""
    account = USERS.get(rows, UserKey(user))
    if account is None or account.state != "active" or not may_repost(rows, post_id, post, user):
        return None
    if user == viewer:
        return account
    if reaches_of(rows, user).get(post_id) == ME:
        return None
    is_hidden = hidden_between(rows, viewer, user) or muted(rows, viewer, [user])
    return account if not is_hidden and FOLLOWERS.has(rows, FollowerKey(user, viewer)) else None
