"""Reposting a post to one's followers. The actions raise Refused and Problem."""

from node.features.checks.publishing import use_allowance
from node.features.feeds.repost_commands import Repost, UndoRepost, has_reposted, may_repost
from node.runtime.caller import Caller
from node.runtime.problems import Problem
from node.runtime.remote_lookup import require_opt_in
from node.social.audiences import EVERYONE
from node.social.feature_levels import Level
from node.social.keys import SITE_PARTITION
from node.social.newcomers import POSTS
from node.social.visibility import require_visible_post
from storage.ids import partition_of


async def repost(caller: Caller, post_id: int, reach: str = EVERYONE) -> None:
    """A repost counts as a post against the limits of a new account. `reach` is that of `Repost`."""
    caller.require_accepted_texts()
    database = caller.node.database
    if reach:
        database.require_level(Level.VERSION_1_1)
    await database.require_current(partition_of(post_id))
    with database.read() as rows:
        post = require_visible_post(rows, post_id, caller.user)
        if not may_repost(rows, post_id, post, caller.user):
            raise Problem(
                "forbidden", "only public posts of others can be reposted, if their authors allow it"
            )
        is_new = not has_reposted(rows, caller.user, post_id)
    require_opt_in(caller, user=post.author)
    if is_new:
        await use_allowance(caller, POSTS)
    await caller.do(caller.home, Repost(caller.user, post_id, reach), delivered_to=SITE_PARTITION)
    await database.visible(caller.home)


async def undo_repost(caller: Caller, post_id: int) -> None:
    await caller.do(caller.home, UndoRepost(caller.user, post_id), grows=False)
    await caller.node.database.visible(caller.home)
