"""The rows of stories, and how one begins and ends.

A story is a post (`PostMore.story`) with one photo or video, so media, checks, reports and legal holds treat
it like one. But it is in no timeline and no grid, and `visibility.find_story` alone says who sees it.

    unfinished ──published──▶ running ──24 hours──▶ deleted, kept by a highlight, or evidence for moderators

Nobody sees a story after its time, even if the leader that deletes it is late: readers compare the time.

This module has what other modules call. `stories/commands.py` and `stories/highlight_commands.py` have the
commands.
"""

from collections.abc import Callable, Iterator
from itertools import islice
from typing import Any, Final

import msgspec

from cluster.partition.apply import Apply
from node.social import media, stored_notifications
from node.social.blob_references import COLLECT_AFTER_MS, COLLECT_SOON_AFTER_MS, send_unused
from node.social.changes import StoryPublished, StoryWithdrawn, announce
from node.social.keys import USER_ROWS, PostKey
from node.social.post_states import is_deleted
from node.social.records import POSTS, UNFINISHED, EdgeEnd, Post, StoryMore
from node.social.state_machine import encode
from node.social.visibility import story_of
from storage.keys import U16, U64, Descending, Id, Key
from storage.records import Codec
from storage.rows import PRESENT, Present, Reader, Table

STORY_MS: Final = 24 * 3600 * 1000  # how long others see a story; also how long one may remain unfinished
# How long a reported story stays for the moderators after its end. Decisions can be appealed for as long.
EVIDENCE_MS: Final = 30 * 24 * 3600 * 1000
VIEWS_PER_PIECE: Final = 800  # views that one piece of work deletes; two rows each

replace = msgspec.structs.replace


# --- rows ----------------------------------------------------------------------------------------------
class StoryKey(Key, kind=0x65, family=USER_ROWS):
    """An author's running stories, newest first; `published` is `Post.published`."""

    author: Id
    published: Descending


class HighlightKey(Key, kind=0x66, family=USER_ROWS):
    author: Id
    highlight: U64


class StoryHeadKey(Key, kind=0xC0):
    """The newest running story of an author: one small row, because a feed looks for those of all followed
    authors."""

    author: Id


class StoryViewKey(Key, kind=0xC1):
    story: Id
    viewer: U64


class StoryViewerKey(Key, kind=0xC2):
    """Those who have seen a story, newest first."""

    story: Id
    version: Descending


class StoryEndKey(Key, kind=0xC3):
    """The stories of a partition, by the time at which they end."""

    partition: U16
    at_ms: U64
    story: U64


class StoryCountKey(Key, kind=0xC4):
    story: Id


class StoryHead(msgspec.Struct, array_like=True, frozen=True):
    published: int
    story: int


class StoryView(msgspec.Struct, array_like=True, frozen=True):
    version: int  # minted: the place in the list of viewers, and the time
    reaction: str = ""


class StoryCount(msgspec.Struct, array_like=True, frozen=True):
    views: int


class Highlight(msgspec.Struct, array_like=True, frozen=True):
    title: str
    cover: int  # one of its stories
    stories: tuple[int, ...]  # in the author's order
    place: int  # on the profile, from 0


class StoryOf(msgspec.Struct, array_like=True, frozen=True):
    story: int


STORIES: Final = Table(StoryKey, Codec(StoryOf))
HIGHLIGHTS: Final = Table(HighlightKey, Codec(Highlight))
STORY_HEADS: Final = Table(StoryHeadKey, Codec(StoryHead))
STORY_VIEWS: Final = Table(StoryViewKey, Codec(StoryView))
STORY_VIEWERS: Final = Table(StoryViewerKey, Codec(EdgeEnd))
STORY_ENDS: Final = Table(StoryEndKey, Codec(Present))
STORY_COUNTS: Final = Table(StoryCountKey, Codec(StoryCount))


class ForgetViews(msgspec.Struct, array_like=True, frozen=True, tag=780):
    """Work: delete who has seen a story, and the reactions."""

    story: int


class DropFiles(msgspec.Struct, array_like=True, frozen=True, tag=781):
    """Work: release the files of a deleted medium, so that they are deleted soon."""

    media: int
    blobs: tuple[bytes, ...]


# --- what posts call -----------------------------------------------------------------------------------
def with_story(post: Post, **changes: Any) -> Post:
    """Return the post with these fields of `StoryMore` changed."""
    assert post.more is not None
    story = replace(post.more.story or StoryMore(), **changes)
    return replace(post, more=replace(post.more, story=story))


def schedule(apply: Apply, story_id: int, before_ms: int, after_ms: int) -> None:
    """Change the time at which the leader looks at a story; 0: never."""
    if before_ms == after_ms:
        return
    if before_ms:
        STORY_ENDS.delete(apply, StoryEndKey(apply.partition, before_ms, story_id))
    if after_ms:
        STORY_ENDS.put(apply, StoryEndKey(apply.partition, after_ms, story_id), PRESENT)


def begin(apply: Apply, story_id: int, post: Post, *, returns: bool) -> Post:
    """List a published story, and return its row. Its 24 hours begin, unless it `returns` because moderators
    have shown it again, or from an archive."""
    story = story_of(post)
    assert story is not None
    if not returns:
        ends_ms = apply.now + STORY_MS
        schedule(apply, story_id, story.ends_ms, ends_ms)
        post = with_story(post, ends_ms=ends_ms)
        POSTS.put(apply, PostKey(story_id), post)
    elif story.ends_ms <= apply.now:
        return post  # only a highlight shows it
    STORIES.put(apply, StoryKey(post.author, post.published), StoryOf(story_id))
    _update_head(apply, post.author)
    announce(apply, StoryPublished(post.author, story_id))
    return post


def unlist(apply: Apply, story_id: int, post: Post) -> None:
    """Remove a published story from the running ones, if it is there."""
    key = StoryKey(post.author, post.published)
    if STORIES.has(apply, key):
        STORIES.delete(apply, key)
        _update_head(apply, post.author)
        announce(apply, StoryWithdrawn(post.author, story_id))


def _update_head(apply: Apply, author: int) -> None:
    newest = next(STORIES.scan(apply, author), None)
    if newest is None:
        STORY_HEADS.delete(apply, StoryHeadKey(author))
    else:
        STORY_HEADS.put(apply, StoryHeadKey(author), StoryHead(newest[0].published, newest[1].story))


def release(apply: Apply, story_id: int, post: Post) -> None:
    """Delete what belongs to a story that is being deleted. Call it before its media are released."""
    story = story_of(post)
    if story is None:
        return
    schedule(apply, story_id, story.ends_ms, 0)
    if story.highlights:
        for key, highlight in list(HIGHLIGHTS.scan(apply, post.author)):
            if story_id in highlight.stories:
                rest = tuple(story for story in highlight.stories if story != story_id)
                put_highlight(apply, key, with_stories(highlight, rest))
    forget_viewers(apply, story_id, post.author)
    for entry in post.media:
        medium = media.get(apply, post.author, entry.media)
        if medium is not None and medium.posts == (story_id,) and not medium.avatar:
            work = DropFiles(entry.media, tuple(media.blob_visibility(medium)))
            if apply.has_room(2 * len(work.blobs) + media.RESERVED_ROWS):
                drop_files(apply, work)
            else:  # before the work that releases them as usual
                apply.add_work(encode(work))


def forget_viewers(apply: Apply, story_id: int, author: int) -> None:
    """Delete who has seen a story, the reactions, and what the author was notified of."""
    stored_notifications.withdraw(apply, author, story_id)
    apply.add_work(encode(ForgetViews(story_id)))


def with_stories(highlight: Highlight, stories: tuple[int, ...]) -> Highlight | None:
    """Return the highlight with these stories; None if it has none."""
    if not stories:
        return None
    cover = highlight.cover if highlight.cover in stories else stories[0]
    return replace(highlight, stories=stories, cover=cover)


def put_highlight(apply: Apply, key: HighlightKey, highlight: Highlight | None) -> None:
    if highlight is None:
        HIGHLIGHTS.delete(apply, key)
    else:
        HIGHLIGHTS.put(apply, key, highlight)


def note_report(apply: Apply, post_id: int) -> None:
    """Keep a story for the moderators, whatever its author does, because it was reported."""
    post = POSTS.get(apply, PostKey(post_id))
    story = story_of(post) if post is not None else None
    if post is not None and story is not None and not (story.is_reported or is_deleted(post)):
        POSTS.put(apply, PostKey(post_id), with_story(post, is_reported=True))


# --- work ----------------------------------------------------------------------------------------------
def forget_views(apply: Apply, work: ForgetViews) -> ForgetViews | None:
    piece = list(islice(STORY_VIEWERS.scan(apply, work.story), VIEWS_PER_PIECE))
    for key, end in piece:
        STORY_VIEWERS.delete(apply, key)
        STORY_VIEWS.delete(apply, StoryViewKey(work.story, end.user))
    if len(piece) == VIEWS_PER_PIECE:
        return work
    if STORY_COUNTS.has(apply, StoryCountKey(work.story)):
        STORY_COUNTS.delete(apply, StoryCountKey(work.story))
    return None


def drop_files(apply: Apply, work: DropFiles) -> None:
    """Release these files as if they had been unused for almost a day: other files are kept for a day after
    their last use, so that they need not be uploaded again."""
    since_ms = apply.now - COLLECT_AFTER_MS + COLLECT_SOON_AFTER_MS
    for blob in work.blobs:
        send_unused(apply, blob, work.media, since_ms)


# --- reads ---------------------------------------------------------------------------------------------
def stories_of(rows: Reader, author: int) -> list[int]:
    """Ids of the author's running stories, the oldest first. Some may have ended since: use
    `visibility.find_story`."""
    return [of.story for _, of in STORIES.scan(rows, author, reverse=True)]


def highlights_of(rows: Reader, author: int) -> list[tuple[int, Highlight]]:
    """Pairs (id, highlight) in the author's order, whoever may see their stories."""
    highlights = [(key.highlight, highlight) for key, highlight in HIGHLIGHTS.scan(rows, author)]
    return sorted(highlights, key=lambda pair: (pair[1].place, pair[0]))


def all_stories(rows: Reader, author: int) -> Iterator[int]:
    """Ids of the published stories that exist: running ones, and those that highlights keep."""
    yield from dict.fromkeys(
        [
            *stories_of(rows, author),
            *(id for _, highlight in highlights_of(rows, author) for id in highlight.stories),
        ]
    )


def every_story(rows: Reader, author: int) -> list[int]:
    """Ids of all stories of the author that exist, also unfinished and hidden ones, the oldest first."""
    others = [key.post for key, _ in UNFINISHED.scan(rows, author)]
    posts = POSTS.get_many(rows, [PostKey(post) for post in others])
    return sorted({*all_stories(rows, author), *(key.post for key, post in posts.items() if story_of(post))})


_Functions = dict[type, Callable[..., Any]]
WORK: Final[_Functions] = {ForgetViews: forget_views, DropFiles: drop_files}
