"""Gives a copy of an upload what its author has chosen in rows next to the post."""

from collections.abc import Iterable

from msgspec.structs import replace

from cluster.partition.apply import Apply
from node.features.accounts.mention_rows import mention_times, put_mention_times
from node.features.posts.switch_rows import put_switches, switches_of
from node.features.posts.warning_rows import COVERS, CoverKey, is_covered_by_moderators
from node.social.mentions import POST_MENTIONS, PostMentions, PostMentionsKey


def copy_choices(
    apply: Apply, model_id: int, post_id: int, photo_posts: Iterable[int], *, with_texts: bool = True
) -> None:
    """Mentions keep their meaning, and notify nobody again. A moderator's cover of one of the photo's posts
    counts for the copy."""
    if with_texts:
        put_mention_times(apply, post_id, mention_times(apply, model_id))
    if with_texts and (named := POST_MENTIONS.get(apply, PostMentionsKey(model_id))):
        POST_MENTIONS.put(apply, PostMentionsKey(post_id), PostMentions((), named.notified + named.waiting))
    put_switches(apply, post_id, switches_of(apply, model_id))
    if cover := COVERS.get(apply, CoverKey(model_id)):
        by_moderators = any(is_covered_by_moderators(apply, other) for other in photo_posts)
        warning = cover.warning if with_texts else ""
        COVERS.put(apply, CoverKey(post_id), replace(cover, warning=warning, by_moderators=by_moderators))
