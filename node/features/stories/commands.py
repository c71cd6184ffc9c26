"""Stories: creating, seeing, reacting to, ending and deleting them, all in the author's partition.

A view is written once per viewer, and many views of one node are one command. The rows also tell a reader's
devices what was seen, because every node can read them.

The leader of a partition proposes `EndStories` when a time is over (`feature.py`). The command
deletes a story, unless a highlight keeps it or it was reported. Then only moderators see it, for EVIDENCE_MS.
"""

from collections.abc import Callable
from itertools import islice
from typing import Any, ClassVar, Final

import msgspec

from cluster.partition.apply import Apply
from cluster.partition.commands import Refused
from node.features.posts.commands import Created, begin_deletion, make_post
from node.social import newcomers, stored_notifications
from node.social.audiences import CLOSE, FOLLOWERS
from node.social.findings import Review
from node.social.hiding import hide_post
from node.social.keys import PostKey
from node.social.media import check_text, has_room
from node.social.post_states import REMOVED, is_for_readers, why_hidden
from node.social.publication import pending_post
from node.social.published_texts import PublishedProse
from node.social.records import POSTS, EdgeEnd, Post, PostMore, StoryMore
from node.social.story_rows import (
    EVIDENCE_MS,
    STORIES,
    STORY_COUNTS,
    STORY_ENDS,
    STORY_MS,
    STORY_VIEWERS,
    STORY_VIEWS,
    StoryCount,
    StoryCountKey,
    StoryView,
    StoryViewerKey,
    StoryViewKey,
    forget_viewers,
    schedule,
    unlist,
    with_story,
)
from node.social.visibility import find_story, shows_story, story_of
from storage.rows import Reader

CAPTION_MAX: Final = 500  # characters: a text over the picture
RUNNING_MAX: Final = 100  # stories of an author at a time: a reader's page shows them all
VIEWS_MAX: Final = 200  # of one command; five rows each
ENDED_MAX: Final = 100  # stories that one command looks at
AUDIENCES: Final = (FOLLOWERS, CLOSE)
REACTIONS: Final = ("❤️", "😂", "😮", "😢", "👏", "🔥")


class CreateStory(msgspec.Struct, array_like=True, frozen=True, tag=780):
    """Returns `Created`. Refused as `CreatePost`, and `conflict` for an author with RUNNING_MAX stories."""

    author: int
    media: int
    caption: PublishedProse
    audience: str  # "followers" | "close"
    review: Review | None

    COUNTS_AS: ClassVar[str] = newcomers.POSTS


class DeleteStory(msgspec.Struct, array_like=True, frozen=True, tag=781):
    """Refused `not_found`."""

    author: int
    story: int


class SeeStories(msgspec.Struct, array_like=True, frozen=True, tag=782):
    """Notes that people have seen stories of one partition. What is known already, and what they may not see,
    is ignored."""

    views: tuple[tuple[int, int], ...]  # pairs (story, viewer), up to VIEWS_MAX


class ReactToStory(msgspec.Struct, array_like=True, frozen=True, tag=783):
    """Refused `not_found`, `invalid_field`."""

    viewer: int
    story: int
    reaction: str  # one of REACTIONS; "" takes it back


class EndStories(msgspec.Struct, array_like=True, frozen=True, tag=784):
    """Ends the stories whose time is over, as many as one apply may. Returns how many."""


# --- the author ----------------------------------------------------------------------------------------
def require_room_for_story(rows: Reader, author: int) -> None:
    """Raises Refused `conflict`."""
    if sum(1 for _ in islice(STORIES.scan(rows, author), RUNNING_MAX)) == RUNNING_MAX:
        raise Refused("conflict", f"you have {RUNNING_MAX} stories; delete one, or wait until one has ended")


def create_story(apply: Apply, command: CreateStory) -> Created:
    author = command.author
    check_text("caption", command.caption, CAPTION_MAX)
    if command.audience not in AUDIENCES:
        raise Refused("invalid_field", f"audience: want one of {', '.join(AUDIENCES)}")
    require_room_for_story(apply, author)
    more = PostMore(audience=command.audience, story=StoryMore())
    new = pending_post(author=author, caption=command.caption, created_ms=apply.now, more=more)
    story_id, created = make_post(apply, new, (command.media,), command.review)
    post = POSTS.get(apply, PostKey(story_id)) or created  # a check may have hidden it
    if not post.published:  # otherwise its 24 hours have begun
        ends_ms = apply.now + STORY_MS
        schedule(apply, story_id, 0, ends_ms)
        POSTS.put(apply, PostKey(story_id), with_story(post, ends_ms=ends_ms))
    return Created(story_id, (command.media,), post.status)


def delete_story(apply: Apply, command: DeleteStory) -> None:
    post = find_story(apply, command.story, command.author, apply.now)
    if post is None or post.author != command.author:
        raise Refused("not_found", f"there is no story {command.story}")
    end_story(apply, command.story, post)


# --- viewers -------------------------------------------------------------------------------------------
def see_stories(apply: Apply, command: SeeStories) -> None:
    posts: dict[int, Post | None] = {}
    new: dict[int, int] = {}
    for story_id, viewer in command.views[:VIEWS_MAX]:
        if story_id not in posts:
            posts[story_id] = POSTS.get(apply, PostKey(story_id))
        post = posts[story_id]
        if post is None or not is_running(post, apply.now) or post.author == viewer:
            continue
        if STORY_VIEWS.has(apply, StoryViewKey(story_id, viewer)):
            continue
        if shows_story(apply, post, viewer, apply.now):
            _add_view(apply, story_id, viewer, "")
            new[story_id] = new.get(story_id, 0) + 1
    for story_id, count in new.items():
        _count(apply, story_id, count)


def as_reaction(text: str) -> str:
    """Return the text as REACTIONS has it: some devices write a heart without the mark that gives it its
    color."""
    return next((known for known in REACTIONS if known.rstrip("\ufe0f") == text), text)


def react_to_story(apply: Apply, command: ReactToStory) -> None:
    story_id, viewer, reaction = command.story, command.viewer, command.reaction
    if reaction and reaction not in REACTIONS:
        raise Refused("invalid_field", f"reaction: want one of {' '.join(REACTIONS)}")
    post = find_story(apply, story_id, viewer, apply.now)
    if post is None or post.author == viewer or not is_running(post, apply.now):
        raise Refused("not_found", f"there is no story {story_id}")
    key = StoryViewKey(story_id, viewer)
    view = STORY_VIEWS.get(apply, key)
    if view is None:
        _add_view(apply, story_id, viewer, reaction)
        _count(apply, story_id, 1)
    elif view.reaction != reaction:
        STORY_VIEWS.put(apply, key, StoryView(view.version, reaction))
    if reaction and not (view and view.reaction):  # another reaction is no news
        stored_notifications.notify(
            apply, post.author, "story_reaction", by=viewer, subject=story_id, text=reaction
        )


def _add_view(apply: Apply, story_id: int, viewer: int, reaction: str) -> None:
    version = apply.mint()
    STORY_VIEWS.put(apply, StoryViewKey(story_id, viewer), StoryView(version, reaction))
    STORY_VIEWERS.put(apply, StoryViewerKey(story_id, version), EdgeEnd(viewer))


def _count(apply: Apply, story_id: int, change: int) -> None:
    STORY_COUNTS.put(apply, StoryCountKey(story_id), StoryCount(view_count(apply, story_id) + change))


# --- the end -------------------------------------------------------------------------------------------
def end_stories(apply: Apply, _: EndStories) -> int:
    due = [key for key, _ in islice(STORY_ENDS.scan(apply, apply.partition), ENDED_MAX)]
    ended = 0
    for key in due:
        if key.at_ms > apply.now or not has_room(apply):
            break
        post = POSTS.get(apply, PostKey(key.story))
        story = story_of(post) if post is not None else None
        if post is None or story is None:
            raise AssertionError(f"story {key.story} has an end and no row")
        if story.highlights and not story.is_evidence:
            _keep(apply, key.story, post)
        else:
            end_story(apply, key.story, post)
        ended += 1
    return ended


def _keep(apply: Apply, story_id: int, post: Post) -> None:
    """Let only highlights show a story. Who has seen it is forgotten."""
    story = story_of(post)
    assert story is not None
    unlist(apply, story_id, post)
    schedule(apply, story_id, story.ends_ms, 0)
    forget_viewers(apply, story_id, post.author)


def end_story(apply: Apply, story_id: int, post: Post) -> None:
    """Delete a story, or keep it for the moderators."""
    story = story_of(post)
    assert story is not None
    if story.is_evidence or not (story.is_reported or why_hidden(post)):
        begin_deletion(apply, story_id, post)
        return
    hidden = hide_post(apply, story_id, post, REMOVED)
    ends_ms = apply.now + EVIDENCE_MS
    schedule(apply, story_id, story.ends_ms, ends_ms)
    POSTS.put(apply, PostKey(story_id), with_story(hidden, ends_ms=ends_ms, is_evidence=True))
    forget_viewers(apply, story_id, post.author)


# --- reads ---------------------------------------------------------------------------------------------
def is_running(post: Post, now_ms: int) -> bool:
    """Return whether the post is a published story whose 24 hours are not over."""
    story = story_of(post)
    return story is not None and is_for_readers(post) and story.ends_ms > now_ms


def view_count(rows: Reader, story_id: int) -> int:
    count = STORY_COUNTS.get(rows, StoryCountKey(story_id))
    return count.views if count else 0


def view_of(rows: Reader, story_id: int, viewer: int) -> StoryView | None:
    """Return when and how the viewer has seen a story."""
    return STORY_VIEWS.get(rows, StoryViewKey(story_id, viewer))


def next_end_ms(rows: Reader, partition: int) -> int | None:
    """Return the time at which the partition's next story ends; None without one."""
    for key, _ in STORY_ENDS.scan(rows, partition):
        return key.at_ms
    return None


_Functions = dict[type, Callable[..., Any]]
COMMANDS: Final[_Functions] = {
    CreateStory: create_story,
    DeleteStory: delete_story,
    SeeStories: see_stories,
    ReactToStory: react_to_story,
    EndStories: end_stories,
}
