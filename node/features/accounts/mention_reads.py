"""Finds the mentions of a text whose names belong to somebody else than when they were written; pure.

They are *unlinked*: plain text for pages, apps and other servers. `mention_rows.py` has the times. Texts from
below `Level.CONSENT` need no rewriting: they are bound by the time of their creation and by the people whom
they notified, or else to those who had the names when the cluster reached that level.
"""

from collections.abc import Callable
from typing import Final, NamedTuple

import msgspec

from node.features.accounts.mention_rows import ELSEWHERE, mention_times
from node.features.accounts.username_commands import name_times
from node.social import site_texts
from node.social.keys import SITE_PARTITION, CommentKey, PostKey, UserKey
from node.social.mentions import COMMENT_LINKS, POST_MENTIONS, CommentLinksKey, PostMentionsKey
from node.social.people import UserView
from node.social.records import COMMENTS, POSTS, USERS, Post
from node.social.text_links import Mention, find_links
from node.social.visibility import is_remote
from storage.ids import time_of
from storage.rows import Reader

FindUser = Callable[[Reader, str], int | None]  # the account that has a name now: `ReadNode.find_user`

NAMES_MAX: Final = 50  # of a text that are looked up, with up to four rows each; further ones are unlinked
CLOCKS_APART_MS: Final = 5000  # between the nodes that stamped a name and a text, with their messages


class Written(NamedTuple):
    """The mentions of one text."""

    item: int  # 0: a text of the site
    names: tuple[str, ...]  # in lower case
    created_ms: int | None = None  # None: the text may have been written at any time
    post: int = 0  # the item itself, or the post of a comment
    imported_by: int = 0  # its author, if it came from an archive or was fetched from another server


def no_user(_rows: Reader, _name: str) -> None:
    """The `FindUser` of readers that show no links."""


def names_in(text: str) -> tuple[str, ...]:
    if "@" not in text and "\uff20" not in text:
        return ()
    return tuple(dict.fromkeys(link.name.lower() for link in find_links(text) if isinstance(link, Mention)))


def of_caption(post_id: int, post: Post) -> Written:
    if post.more is not None and post.more.imported:
        return Written(post_id, names_in(post.caption), post.created_ms, post_id, post.author)
    return Written(post_id, names_in(post.caption), time_of(post_id), post_id)


def in_caption(rows: Reader, find_user: FindUser, post_id: int, post: Post) -> tuple[str, ...]:
    """Return the unlinked names of a post or story."""
    return unlinked(rows, find_user, of_caption(post_id, post))


def in_comment(
    rows: Reader, find_user: FindUser, post_id: int, comment_id: int, text: str
) -> tuple[str, ...]:
    """Return the unlinked names of a comment."""
    if not (names := names_in(text)):
        return ()
    post = POSTS.get(rows, PostKey(post_id))
    comment = COMMENTS.get(rows, CommentKey(post_id, comment_id))
    if post and post.more and post.more.imported and comment and comment.created_ms < time_of(post_id):
        return unlinked(
            rows, find_user, Written(comment_id, names, comment.created_ms, post_id, comment.author)
        )
    return unlinked(rows, find_user, Written(comment_id, names, time_of(comment_id), post_id))


def in_fixed_text(rows: Reader, find_user: FindUser, item: int, text: str) -> tuple[str, ...]:
    """Return the unlinked names of a message or an announcement, whose names are as old as its id."""
    return unlinked(rows, find_user, Written(item, names_in(text), time_of(item)))


def in_description(rows: Reader, find_user: FindUser, item: int, text: str) -> tuple[str, ...]:
    """Return the unlinked names in the text of a profile, an album or an event."""
    return unlinked(rows, find_user, Written(item, names_in(text)))


def in_site_text(rows: Reader, find_user: FindUser, name: str, text: str) -> tuple[str, ...]:
    """Return the unlinked names of the text in force, such as the rules. A name is as old as the first of the
    versions that have had it since."""
    since: dict[str, int | None] = dict.fromkeys(names_in(text))
    kept = set(since)
    for _, version in site_texts.versions(rows, SITE_PARTITION) if kept else ():
        if version.name == name:
            kept.intersection_update(names_in(version.text))
            since |= dict.fromkeys(kept, version.at_ms)
    texts = [Written(0, (one,), at_ms) for one, at_ms in since.items()][:NAMES_MAX]
    return (*(one for written in texts for one in unlinked(rows, find_user, written)), *[*since][NAMES_MAX:])


def in_welcome(rows: Reader, find_user: FindUser, text: str, changed_ms: int) -> tuple[str, ...]:
    """Return the unlinked names of the front page's text, which has no versions."""
    return unlinked(rows, find_user, Written(0, names_in(text), changed_ms))


def with_unlinked(rows: Reader, find_user: FindUser, user: UserView) -> UserView:
    """Return a user with the unlinked names of their bio."""
    names = in_description(rows, find_user, int(user.id), user.bio)
    return msgspec.structs.replace(user, unlinked_mentions=names) if names else user


def unlinked(rows: Reader, find_user: FindUser, written: Written) -> tuple[str, ...]:
    """Return the names that lead to an account which the author did not mean. Its holder may be hidden from
    the reader, who then learns only that the name is taken."""
    holders = {name: user for name in written.names[:NAMES_MAX] if (user := find_user(rows, name))}
    times = mention_times(rows, written.item) if holders and written.item else {}
    users = list(holders.values())
    wrong = (
        name
        for name, user in holders.items()
        if not _is_meant(rows, written, times.get(name), name, user, has_one_name=users.count(user) == 1)
    )
    return (*wrong, *written.names[NAMES_MAX:])


def _is_meant(
    rows: Reader, written: Written, noted_ms: int | None, name: str, user: int, *, has_one_name: bool
) -> bool:
    account = USERS.get(rows, UserKey(user))
    if account is None:
        return True  # the link leads to nobody
    if noted_ms == ELSEWHERE or (noted_ms is None and _is_from_archive(rows, written)):
        if not is_remote(account):  # unless an edit has added the name
            return has_one_name and user in _found_when_written(rows, written)
        if written.created_ms is None:
            return True
        noted_ms = None
    own = name if is_remote(account) else name.partition("@")[0]
    held = next((time for time in name_times(rows, user, account) if time.name == own), None)
    if held is None:  # the account is about to get the name, or to lose it
        return False
    at_ms = written.created_ms if noted_ms is None else noted_ms
    if at_ms is None:
        return held.is_estimate
    if held.since_ms <= at_ms:
        return True
    is_unsure = held.is_estimate or held.since_ms - at_ms < CLOCKS_APART_MS
    return is_unsure and has_one_name and user in _found_when_written(rows, written)


def _is_from_archive(rows: Reader, written: Written) -> bool:
    """Usernames in an archive mean nobody here. In texts of other servers, they are those of this site."""
    author = USERS.get(rows, UserKey(written.imported_by)) if written.imported_by else None
    return author is not None and not is_remote(author)


def _found_when_written(rows: Reader, written: Written) -> tuple[int, ...]:
    """Return the accounts that were looked up to notify them. These rows do not say by which name."""
    if not written.post:
        return ()
    if written.item != written.post:
        links = COMMENT_LINKS.get(rows, CommentLinksKey(written.post, written.item))
        return links.mentions if links else ()
    people = POST_MENTIONS.get(rows, PostMentionsKey(written.post))
    return people.waiting + people.notified if people else ()
