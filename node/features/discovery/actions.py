"""Following hashtags, rules for hashtags, and the order of the feed. Each action returns when its result can
be read, and raises Refused or Problem."""

from cluster.partition.commands import Refused
from node.features.discovery.followed_tag_commands import FollowTag, UnfollowTag
from node.features.discovery.reader_commands import ChooseFeedOrder
from node.features.discovery.tag_views import require_tag
from node.features.feeds.tag_rule_commands import SetTagRule, tag_named
from node.runtime.caller import Caller
from node.runtime.problems import Problem
from node.social.keys import SITE_PARTITION


async def follow_tag(caller: Caller, name: str) -> None:
    """Add the public posts with a hashtag to the caller's feed."""
    await caller.do(caller.home, FollowTag(caller.user, require_tag(caller.node, name)), grows=False)
    await caller.node.database.visible(caller.home)


async def unfollow_tag(caller: Caller, name: str) -> None:
    """Stop following a hashtag, even one that has been banned since."""
    tag = tag_named(name)
    if not tag:
        raise Problem("not_found", "there is no such hashtag")
    await caller.do(caller.home, UnfollowTag(caller.user, tag), grows=False)
    await caller.node.database.visible(caller.home)


async def set_tag_rule(caller: Caller, name: str, rule: str) -> None:
    """Set a hashtag's rule as a moderator. An empty `rule` removes it."""
    caller.require_admin(moderators=True)
    tag = tag_named(name)
    if not tag:
        raise Refused("invalid_field", "tag: want one hashtag")
    await caller.do(SITE_PARTITION, SetTagRule(caller.user, tag, rule), grows=False)
    await caller.node.database.visible(SITE_PARTITION)
    await caller.audit("set_tag_rule", f"#{tag}", rule or "no rule")


async def choose_feed_order(caller: Caller, *, is_ranked: bool) -> None:
    await caller.do(caller.home, ChooseFeedOrder(caller.user, is_ranked))
    await caller.node.database.require_visible(caller.home)
