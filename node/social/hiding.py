"""What moderators and checks change about posts and accounts: hidden, removed and sensitive posts, and
limited accounts.

A hidden post has no place in its author's timeline, and only its author sees it. It remembers its place, so
that it returns to it and not to the top of feeds. `visibility.py` decides who sees what.
"""

from typing import Final

from cluster.partition.apply import Apply
from node.social import changes, checked_media, grids, media, publication, trash_rows
from node.social.keys import PostKey, UnfinishedKey, UserKey
from node.social.library_rows import mark_post
from node.social.media import replace
from node.social.post_states import MODERATION, REMOVED, is_draft, is_trashed
from node.social.publication import COMPLETE, NO_POST_MORE, with_post_more
from node.social.records import POSTS, UNFINISHED, USERS, Post, User, UserMore
from node.social.space_sums import outdate_sums
from node.social.visibility import story_of
from storage.rows import PRESENT

REVIEW: Final = "review"  # until a moderator looked at what a check has found
REASONS: Final = (MODERATION, REVIEW, REMOVED)
HIDE: Final = "hide"
REMOVE: Final = "remove"
DELETE: Final = "delete"
SENSITIVE: Final = "sensitive"
WARN: Final = "warn"
LIMIT: Final = "limit"
SUSPEND: Final = "suspend"
DISMISS: Final = "dismiss"
RESTORE: Final = "restore"


def hide_post(apply: Apply, post_id: int, post: Post, why: str) -> Post:
    """Hide a post from everybody but its author; with REMOVED from its author, too. Returns its new row."""
    more = post.more or NO_POST_MORE
    if more.hidden == why:
        return post
    outdate_sums(apply, post.author, [entry.media for entry in post.media])
    mark_post(apply, post)
    hidden = with_post_more(post, replace(more, hidden=why, place=more.place or post.published))
    if not post.published:
        POSTS.put(apply, PostKey(post_id), hidden)
        trash_rows.follow_moderation(apply, post_id, hidden)
        return hidden
    hidden = replace(hidden, published=0)
    publication.unlist(apply, post_id, post)
    POSTS.put(apply, PostKey(post_id), hidden)
    UNFINISHED.put(apply, UnfinishedKey(post.author, post_id), PRESENT)
    grids.add_withdrawn(apply, post_id, hidden)
    media.update_shown(apply, hidden)
    return hidden


def show_post(apply: Apply, post_id: int, post: Post) -> Post:
    """Show a hidden post again, where it was. One that was never published is published now, if it is
    complete and not a draft. One in the trash stays there. Returns its new row."""
    more = post.more or NO_POST_MORE
    if not more.hidden or (more.story is not None and more.story.is_evidence):
        return post
    mark_post(apply, post)
    if more.hidden == REVIEW:  # moderators have seen its photos
        for entry in post.media:
            checked_media.clear_listed(apply, entry.media)
    shown = with_post_more(post, replace(more, hidden="", place=more.place if is_trashed(post) else 0))
    if shown.status != COMPLETE or is_draft(shown) or is_trashed(shown):
        POSTS.put(apply, PostKey(post_id), shown)
        trash_rows.follow_moderation(apply, post_id, shown)
        return shown
    user = USERS.get(apply, UserKey(post.author))
    return publication.show_again(apply, user, post_id, shown, more.place)


def mark_sensitive(apply: Apply, post_id: int, post: Post, sensitive: bool) -> Post:
    """Have the post's pictures covered until a reader uncovers them. Returns its new row."""
    marked = with_post_more(post, replace(post.more or NO_POST_MORE, sensitive=sensitive))
    if marked != post:
        POSTS.put(apply, PostKey(post_id), marked)
        if post.published and story_of(post) is None:
            changes.announce(apply, changes.Edited(post.author, post_id))
    return marked


def limited(user: User, is_limited: bool) -> User:
    """Return the account with or without the limit: only followers see its posts, and no list contains it.
    The caller writes it with `accounts.put`."""
    more = replace(user.more or UserMore(), limited=is_limited)
    return replace(user, more=None if more == UserMore() else more)
