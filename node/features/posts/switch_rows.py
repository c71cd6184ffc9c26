"""What an author has turned off for a post. Most posts have no such row."""

from typing import Final

import msgspec

from cluster.partition.apply import Apply
from node.social.keys import FollowerKey, FollowingKey
from node.social.mark_rows import SWITCHES, Approved, Switches, SwitchesKey
from node.social.records import FOLLOWERS, FOLLOWING
from storage.rows import Reader

ALL_ON: Final = Switches()


def switches_of(rows: Reader, post_id: int) -> Switches:
    return SWITCHES.get(rows, SwitchesKey(post_id)) or ALL_ON


def switches_for(rows: Reader, post_id: int, author: int, user: int) -> Switches:
    """Return what is turned off for this user. Reads only the author's partition."""
    switches = switches_of(rows, post_id)
    if not (switches.commenters or switches.reposters or switches.likers):
        return switches
    follows = FOLLOWERS.has(rows, FollowerKey(author, user))
    followed = FOLLOWING.get(rows, FollowingKey(author, user))

    def is_among(approved: Approved | None) -> bool:
        return approved is not None and (
            user in approved.users
            or (approved.followers and follows)
            or (approved.following and followed is not None and followed.granted)
        )

    return msgspec.structs.replace(
        switches,
        comments_off=switches.comments_off and not is_among(switches.commenters),
        reposts_off=switches.reposts_off and not is_among(switches.reposters),
        likes_off=switches.likes_off and not is_among(switches.likers),
    )


def put_switches(apply: Apply, post_id: int, switches: Switches) -> None:
    if switches != ALL_ON:
        SWITCHES.put(apply, SwitchesKey(post_id), switches)
    elif SWITCHES.has(apply, SwitchesKey(post_id)):
        SWITCHES.delete(apply, SwitchesKey(post_id))
