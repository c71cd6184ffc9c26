"""Tells for whom a post is still there, from its row alone. `visibility.py` adds accounts and audiences.

    state                              readers   author   moderators
    published                          yes       yes      yes          `is_for_readers`
    unfinished, a draft, or hidden     no        yes      yes
    in the trash                       no        there    yes          `is_gone` and `is_trashed`
    removed, while an appeal may come  no        no       yes          `is_gone`
    deleted, while work ends its rows  no        no       no           `is_gone` and `is_deleted`

Lists and fast paths call these functions, and read `published` only as a place in a list. Signed URLs outlive
a change of state, so `http/withheld_files.py` decides about files. Apply functions call these functions too,
so their answers for stored rows must never change.
"""

from typing import Final, TypeGuard

from node.social.records import Post

MODERATION: Final = "moderation"  # `PostMore.hidden` of a post that moderators have hidden
REMOVED: Final = "removed"  # `PostMore.hidden` of a post that will be deleted


def is_for_readers(post: Post | None) -> TypeGuard[Post]:
    """Return whether the post is there for others than its author. Hiding and trashing unpublish it."""
    return post is not None and bool(post.published) and not post.deleting


def is_gone(post: Post) -> bool:
    """Return whether even the author's lists and pages leave the post out."""
    return post.deleting or (
        post.more is not None and (post.more.hidden == REMOVED or post.more.trashed != 0)
    )


def is_deleted(post: Post) -> bool:
    """Return whether the post can never return. This is the question for moderators, and for code that keeps
    rows current; code that shows a post asks `is_for_readers` or `is_gone`."""
    return post.deleting


def is_trashed(post: Post) -> bool:
    return trash_stamp(post) != 0


def trash_stamp(post: Post) -> int:
    """Return the post's place in the trash (`trash_rows.py`), or 0."""
    return post.more.trashed if post.more and not post.deleting else 0


def why_hidden(post: Post) -> str:
    """Return one of `hiding.REASONS`, or "" unless moderators or checks hide the post."""
    return post.more.hidden if post.more else ""


def is_draft(post: Post) -> bool:
    return post.more is not None and post.more.draft


def hides_from(why: str, owner: int, viewer: int) -> bool:
    """Return whether moderators keep an album or event from the viewer, as they would keep a post."""
    return why == REMOVED or (why != "" and viewer != owner)
