"""Keeps the mentions of a caption that the library replaces, and restores them when that caption returns.

The library looks up no names, because one request must not notify somebody a thousand times. So a restored
caption mentions exactly the people whom it mentioned before, even if one of the names has a new holder.
"""

from msgspec.structs import replace

from cluster.partition.apply import Apply
from node.features.accounts.mention_rows import mention_times, put_mention_times
from node.features.posts.choices import NONE
from node.features.posts.commands import EditPost, edit_post
from node.social.feature_levels import Level
from node.social.former_readers import digest
from node.social.mentions import NO_MENTIONS, POST_MENTIONS, FormerMentions, PostMentionsKey
from node.social.records import Post
from node.social.text_links import possible_mentions


def replace_caption(apply: Apply, post: Post, edit: EditPost) -> None:
    """Apply an edit that has a caption. Raises Refused like `edit_post`."""
    choices = edit.choices or NONE
    if apply.level < Level.VERSION_1_4:
        return edit_post(apply, replace(edit, choices=replace(choices, mentions=())))
    if edit.caption == post.caption:
        return edit_post(apply, edit)
    key = PostMentionsKey(edit.post)
    before, times = POST_MENTIONS.get(apply, key) or NO_MENTIONS, mention_times(apply, edit.post)
    kept = before.former
    restored = kept if kept and kept.caption == digest(edit.caption or "") else None
    edit_post(apply, replace(edit, choices=replace(choices, mentions=restored.waiting if restored else ())))
    if restored:
        put_mention_times(apply, edit.post, dict(restored.times))
    if possible_mentions(post.caption):
        former = FormerMentions(digest(post.caption), before.waiting, tuple(times.items()))
        POST_MENTIONS.put(apply, key, replace(POST_MENTIONS.get(apply, key) or NO_MENTIONS, former=former))
