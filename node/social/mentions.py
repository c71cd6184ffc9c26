"""Notifies people whom a caption or comment mentions, and authors of comments that somebody answers.

The proposer of a command finds the names in a text and looks up their accounts, because these may be in any
partition, and which characters are letters depends on the interpreter's Unicode tables. Commands carry the
ids.

Only people who may see the text are notified, and nobody twice. Those who are mentioned in a draft, or in a
post that they may not see yet, are notified when it is published or its audience changes. So are
people who are tagged in its photos (`node/features/people_tags/`).
"""

from typing import Final

import msgspec

from cluster.partition.apply import Apply
from node.social import stored_notifications
from node.social.audiences import COMMENT_AUDIENCES
from node.social.feature_levels import Level
from node.social.keys import POST_ROWS, CommentAudienceKey, CommentKey, PostKey
from node.social.post_kinds import is_upload
from node.social.post_states import is_for_readers, is_gone
from node.social.records import COMMENTS, POSTS
from node.social.state_machine import encode
from node.social.visibility import find_post, withheld_comments
from storage.keys import U64, Id, Key
from storage.records import Codec, GrownCodec
from storage.rows import PRESENT, Present, Reader, Table

MENTIONS_MAX: Final = 10  # people whom one text notifies: more is spam
NOTIFIED_MAX: Final = 50  # people whom one caption notifies, however often it is edited
# Changes that the deletion of a comment may make here: two rows, and a message to each person.
ROWS_PER_COMMENT: Final = 2 + 2 * (MENTIONS_MAX + 1)
ROWS_PER_POST: Final = 2 + 2 * NOTIFIED_MAX  # the same for a post


class PostMentionsKey(Key, kind=0x10, family=POST_ROWS):
    """The people whom the caption of a post mentions."""

    post: Id


class CommentLinksKey(Key, kind=0x11, family=POST_ROWS):
    """The people whom a comment mentions or answers. Most comments have no such row."""

    post: Id
    comment: U64


class ReplyKey(Key, kind=0x12, family=POST_ROWS):
    """The replies below a comment, the oldest first."""

    post: Id
    first: U64  # the comment below which they are shown
    comment: U64


class PeopleTagsKey(Key, kind=0x90, family=POST_ROWS):
    """The people who are tagged in the photos of a post."""

    post: Id


class PersonTag(msgspec.Struct, array_like=True, frozen=True):
    user: int
    media: int
    x: int  # percent from the left
    y: int  # percent from the top


class PeopleTags(msgspec.Struct, array_like=True, frozen=True):
    tags: tuple[PersonTag, ...]
    told: tuple[int, ...]  # the people whose partitions know of the post, even if their tags are gone


class TellTagged(msgspec.Struct, array_like=True, frozen=True, tag=1300):
    """Work: tell tagged people that they can see the post now, or that it was deleted."""

    post: int


class FormerMentions(msgspec.Struct, array_like=True, frozen=True):
    """The mentions of a caption that the library has replaced, for its *Undo*."""

    caption: bytes  # its digest
    waiting: tuple[int, ...]
    times: tuple[tuple[str, int], ...]  # as in `MentionTimes`


class PostMentions(msgspec.Struct, array_like=True, frozen=True):
    waiting: tuple[int, ...]
    notified: tuple[int, ...]
    former: FormerMentions | None = None  # until the next caption. Only from level 14 on


class CommentLinks(msgspec.Struct, array_like=True, frozen=True):
    first: int  # the comment below which this one is shown; 0: it is no reply
    answered: int  # the author of the answered comment, or 0
    mentions: tuple[int, ...]
    is_notified: bool  # False while moderators have not read the comment
    parent: int = 0  # the answered comment, unless that is `first`. Only from level 11 on


POST_MENTIONS: Final = Table(PostMentionsKey, GrownCodec(PostMentions))
PEOPLE_TAGS: Final = Table(PeopleTagsKey, Codec(PeopleTags))
COMMENT_LINKS: Final = Table(CommentLinksKey, GrownCodec(CommentLinks))
REPLIES: Final = Table(ReplyKey, Codec(Present))
NO_MENTIONS: Final = PostMentions((), ())


# --- captions ------------------------------------------------------------------------------------------
def set_mentions(apply: Apply, post_id: int, people: tuple[int, ...]) -> None:
    """Store whom a new caption mentions."""
    before = POST_MENTIONS.get(apply, PostMentionsKey(post_id)) or NO_MENTIONS
    new = [person for person in dict.fromkeys(people[:MENTIONS_MAX]) if person not in before.notified]
    _put(
        apply,
        post_id,
        before,
        PostMentions(tuple(new[: NOTIFIED_MAX - len(before.notified)]), before.notified),
    )


def notify_mentioned(apply: Apply, post_id: int, author: int) -> None:
    """Notify those who wait and may see the post now."""
    tell_tagged_later(apply, post_id)
    mentioned = (
        POST_MENTIONS.get(apply, PostMentionsKey(post_id)) if apply.level >= Level.CONVERSATIONS else None
    )
    if mentioned is None or not mentioned.waiting:
        return
    seen = tuple(
        person for person in mentioned.waiting if person != author and _may_notify(apply, post_id, person)
    )
    for person in seen:
        stored_notifications.notify(apply, person, "mention", by=author, post=post_id)
    waiting = tuple(person for person in mentioned.waiting if person not in seen)
    _put(apply, post_id, mentioned, PostMentions(waiting, mentioned.notified + seen))


def forget_post(apply: Apply, post_id: int) -> bool:
    """Withdraw the notifications about a post that is deleted. Returns False if this apply has no room."""
    mentioned = (
        POST_MENTIONS.get(apply, PostMentionsKey(post_id)) if apply.level >= Level.CONVERSATIONS else None
    )
    if mentioned is None:
        return True
    if not apply.has_room(ROWS_PER_POST):
        return False
    POST_MENTIONS.delete(apply, PostMentionsKey(post_id))
    for person in mentioned.notified:
        stored_notifications.withdraw(apply, person, post_id)
    return True


def tell_tagged_later(apply: Apply, post_id: int) -> None:
    if apply.level >= Level.STRICT and PEOPLE_TAGS.has(apply, PeopleTagsKey(post_id)):
        apply.add_work(encode(TellTagged(post_id)))


def _put(apply: Apply, post_id: int, before: PostMentions, after: PostMentions) -> None:
    if after == before:
        return
    if after == NO_MENTIONS:
        POST_MENTIONS.delete(apply, PostMentionsKey(post_id))
    else:
        POST_MENTIONS.put(apply, PostMentionsKey(post_id), after)


def _may_notify(apply: Apply, post_id: int, person: int) -> bool:
    """Return whether the person may see the post. Only albums know who sees an upload, so anybody is notified
    of one, and the notification is checked when it is read."""
    post = POSTS.get(apply, PostKey(post_id))
    if post is None or is_gone(post) or not is_upload(post) or apply.level < Level.VERSION_1_1:
        post = find_post(apply, post_id, person)
    return is_for_readers(post)


# --- comments ------------------------------------------------------------------------------------------
def link_comment(apply: Apply, post_id: int, comment_id: int, answers: int, people: tuple[int, ...]) -> int:
    """Store what a new comment answers (0: nothing) and whom it mentions. Returns the comment below which it
    is shown, or 0. There is one level: an answer to a reply is shown below the same comment."""
    answered = COMMENTS.get(apply, CommentKey(post_id, answers)) if answers else None
    if answered is None and not people:
        return 0
    first = 0
    if answered is not None:
        above = COMMENT_LINKS.get(apply, CommentLinksKey(post_id, answers))
        first = answers
        if above is not None and above.first and COMMENTS.has(apply, CommentKey(post_id, above.first)):
            first = above.first
        REPLIES.put(apply, ReplyKey(post_id, first, comment_id), PRESENT)
    mentions = tuple(dict.fromkeys(people[:MENTIONS_MAX]))
    parent = answers if first not in (0, answers) and apply.level >= Level.VERSION_1_1 else 0
    links = CommentLinks(first, answered.author if answered else 0, mentions, False, parent)
    COMMENT_LINKS.put(apply, CommentLinksKey(post_id, comment_id), links)
    return first


def notify_about_comment(apply: Apply, post_id: int, post_author: int, comment_id: int, author: int) -> None:
    """Notify those whom a comment answers or mentions, when others can read it for the first time."""
    key = CommentLinksKey(post_id, comment_id)
    links = COMMENT_LINKS.get(apply, key) if apply.level >= Level.CONVERSATIONS else None
    if links is None or links.is_notified:
        return
    COMMENT_LINKS.put(apply, key, msgspec.structs.replace(links, is_notified=True))
    for person in _people(links, post_author, author):
        if _sees_comment(apply, post_id, comment_id, person):
            kind: stored_notifications.StoredKind = "reply" if person == links.answered else "mention"
            stored_notifications.notify(apply, person, kind, by=author, post=post_id, subject=comment_id)


def mention_more(
    apply: Apply, post_id: int, post_author: int, comment_id: int, author: int, people: tuple[int, ...]
) -> None:
    """Notify those whom an edited comment mentions for the first time, up to MENTIONS_MAX over all edits."""
    key = CommentLinksKey(post_id, comment_id)
    before = COMMENT_LINKS.get(apply, key) or CommentLinks(0, 0, (), True)
    mentions = tuple(dict.fromkeys((*before.mentions, *people)))[:MENTIONS_MAX]
    after, known = msgspec.structs.replace(before, mentions=mentions), _people(before, post_author, author)
    if after != before:
        COMMENT_LINKS.put(apply, key, after)
    for person in _people(after, post_author, author):
        if person not in known and _sees_comment(apply, post_id, comment_id, person):
            stored_notifications.notify(apply, person, "mention", by=author, post=post_id, subject=comment_id)


def forget_comment(apply: Apply, post_id: int, post_author: int, comment_id: int, author: int) -> None:
    """Withdraw the notifications about a comment that is deleted. Replies to it stay."""
    key = CommentLinksKey(post_id, comment_id)
    links = COMMENT_LINKS.get(apply, key) if apply.level >= Level.CONVERSATIONS else None
    if links is None:
        return
    COMMENT_LINKS.delete(apply, key)
    if links.first:
        REPLIES.delete(apply, ReplyKey(post_id, links.first, comment_id))
    if links.is_notified:
        for person in _people(links, post_author, author):
            stored_notifications.withdraw(apply, person, comment_id)


def _sees_comment(apply: Apply, post_id: int, comment_id: int, person: int) -> bool:
    kept = COMMENT_AUDIENCES.get(apply, CommentAudienceKey(post_id, comment_id))
    is_in_album = kept is not None and kept.album is not None
    is_addressed = is_in_album or not withheld_comments(apply, post_id, [comment_id], person)
    return is_addressed and _may_notify(apply, post_id, person)


def _people(links: CommentLinks, post_author: int, author: int) -> list[int]:
    """Without the author of the post, whose notifications contain all comments."""
    people = dict.fromkeys((links.answered, *links.mentions))
    return [person for person in people if person not in (0, post_author, author)]


# --- reads ---------------------------------------------------------------------------------------------
def first_comments(rows: Reader, post_id: int, comments: list[int]) -> dict[int, int]:
    """Maps each of these comments that is a reply to the comment below which it is shown."""
    by_key = COMMENT_LINKS.get_many(rows, [CommentLinksKey(post_id, comment) for comment in comments])
    return {key.comment: links.first for key, links in by_key.items() if links.first}
