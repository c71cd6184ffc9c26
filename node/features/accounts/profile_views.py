"""One user's whole profile, which has more than the user in a list."""

from collections.abc import Callable
from typing import Final, NamedTuple

import msgspec

from cluster.row_cache.read_ahead import first_rows
from node.features.accounts.mention_reads import with_unlinked
from node.runtime.node import ReadNode
from node.social.keys import BlockKey, UserKey
from node.social.people import UserView
from node.social.records import BLOCKS, FOLLOWER_LIST, FOLLOWING_LIST, USERS
from node.social.visibility import account_access, account_choices, listed
from storage.rows import Reader

COUNTED_MAX: Final = 200  # followers, and followed accounts; a longer list keeps its total


class FeaturedAlbums(NamedTuple):
    """The service with which a later feature tells whether an album (its id) belongs to an owner, and whether
    a viewer sees it."""

    is_shown: Callable[[Reader, int, int, int], bool]


def with_seen_follows(node: ReadNode, rows: Reader, user: UserView, viewer: int) -> UserView:
    """Return the user with the numbers of people that the viewer finds in their lists."""
    owner, totals = int(user.id), (user.follower_count, user.following_count)

    def count(rows: Reader) -> list[int]:
        ends = (
            (end for _, end in FOLLOWER_LIST.scan(rows, owner)),
            (end for _, end in FOLLOWING_LIST.scan(rows, owner)),
        )
        lists = [
            {end.user for end in first_rows(own, COUNTED_MAX if total <= COUNTED_MAX else 0)}
            for own, total in zip(ends, totals, strict=True)
        ]
        people = lists[0] | lists[1]
        accounts = USERS.get_many(rows, map(UserKey, people))
        blocks = BLOCKS.get_many(rows, [BlockKey(viewer, other) for other in people]) if viewer else {}
        shown = listed(rows, {key.user: account for key, account in accounts.items()}, viewer)
        shown -= {key.other for key in blocks}
        if not account_access(rows, owner, viewer).posts:  # The viewer gets no lists.
            return list(totals)
        return [len(own & shown) if own else total for own, total in zip(lists, totals, strict=True)]

    followers, following = node.hot.values_for(rows).get(rows, ("seen follows", owner, viewer), count, totals)
    return msgspec.structs.replace(user, follower_count=followers, following_count=following)


def whole_profile(node: ReadNode, rows: Reader, user: UserView, viewer: int) -> UserView:
    user, owner = (
        with_unlinked(rows, node.find_user, with_seen_follows(node, rows, user, viewer)),
        int(user.id),
    )
    album_id = account_choices(rows, owner).featured_album
    if album_id and node.get(FeaturedAlbums).is_shown(rows, album_id, owner, viewer):
        return msgspec.structs.replace(user, featured_album_id=str(album_id))
    return user
