"""Highlights: stories that authors show on their profiles beyond the 24 hours, in an order of their own.

A story knows how many highlights show it. When it is over and the last one leaves it out, it is deleted. Who
may see it does not change.
"""

from collections.abc import Callable
from typing import Any, Final

import msgspec

from cluster.partition.apply import Apply
from cluster.partition.commands import Refused
from node.features.stories.commands import end_story
from node.social.keys import PostKey
from node.social.media import check_text, has_room
from node.social.post_states import is_deleted
from node.social.published_texts import PublishedProse
from node.social.records import POSTS
from node.social.state_machine import encode
from node.social.story_rows import HIGHLIGHTS, Highlight, HighlightKey, highlights_of, with_story
from node.social.visibility import find_story, require_active_user, story_of

HIGHLIGHTS_MAX: Final = 50  # of an author: a profile shows them all
STORIES_MAX: Final = 100  # of a highlight
TITLE_MAX: Final = 30  # characters, below a round picture

replace = msgspec.structs.replace


class SetHighlight(msgspec.Struct, array_like=True, frozen=True, tag=785):
    """Creates or changes a highlight. Returns its id. Refused `not_found`, `invalid_field`, `conflict`."""

    author: int
    highlight: int  # 0: a new one
    title: PublishedProse
    cover: int  # one of the stories; 0: the first
    stories: tuple[int, ...]  # all of them, in order


class DeleteHighlight(msgspec.Struct, array_like=True, frozen=True, tag=786):
    """Refused `not_found`."""

    author: int
    highlight: int


class OrderHighlights(msgspec.Struct, array_like=True, frozen=True, tag=787):
    """Puts these highlights first, in this order. Refused `not_found`."""

    author: int
    highlights: tuple[int, ...]


class LeaveOut(msgspec.Struct, array_like=True, frozen=True, tag=782):
    """Work: one highlight less shows these stories. Those that are over are deleted."""

    stories: tuple[int, ...]


def set_highlight(apply: Apply, command: SetHighlight) -> int:
    author, stories = command.author, command.stories
    require_active_user(apply, author)
    check_text("title", command.title, TITLE_MAX)
    if not command.title.strip():
        raise Refused("invalid_field", "title: empty")
    if not 1 <= len(stories) <= STORIES_MAX or len(dict.fromkeys(stories)) < len(stories):
        raise Refused("invalid_field", f"story_ids: want 1 to {STORIES_MAX} different ones")
    if command.cover and command.cover not in stories:
        raise Refused("invalid_field", "cover_id: want one of its stories")
    before = HIGHLIGHTS.get(apply, HighlightKey(author, command.highlight)) if command.highlight else None
    if command.highlight and before is None:
        raise Refused("not_found", f"there is no highlight {command.highlight}")
    highlight_id, place = command.highlight, before.place if before else 0
    if before is None:
        known = highlights_of(apply, author)
        if len(known) >= HIGHLIGHTS_MAX:
            raise Refused("conflict", f"you have {HIGHLIGHTS_MAX} highlights: delete one first")
        highlight_id, place = apply.mint(), known[-1][1].place + 1 if known else 0
    shown = before.stories if before else ()
    for story_id in stories:
        post = find_story(apply, story_id, author, apply.now)
        story = story_of(post) if post is not None else None
        if post is None or story is None or post.author != author or not post.published:
            raise Refused("invalid_field", f"story_ids: {story_id} is not one of your stories")
        if story_id not in shown:
            POSTS.put(apply, PostKey(story_id), with_story(post, highlights=story.highlights + 1))
    highlight = Highlight(command.title, command.cover or stories[0], stories, place)
    HIGHLIGHTS.put(apply, HighlightKey(author, highlight_id), highlight)
    _leave_out(apply, tuple(story_id for story_id in shown if story_id not in stories))
    return highlight_id


def delete_highlight(apply: Apply, command: DeleteHighlight) -> None:
    key = HighlightKey(command.author, command.highlight)
    highlight = HIGHLIGHTS.get(apply, key)
    if highlight is None:
        raise Refused("not_found", f"there is no highlight {command.highlight}")
    HIGHLIGHTS.delete(apply, key)
    _leave_out(apply, highlight.stories)


def order_highlights(apply: Apply, command: OrderHighlights) -> None:
    known = dict(highlights_of(apply, command.author))
    if missing := [highlight_id for highlight_id in command.highlights if highlight_id not in known]:
        raise Refused("not_found", f"there is no highlight {missing[0]}")
    for place, highlight_id in enumerate(dict.fromkeys((*command.highlights, *known))):
        if known[highlight_id].place != place:
            changed = replace(known[highlight_id], place=place)
            HIGHLIGHTS.put(apply, HighlightKey(command.author, highlight_id), changed)


def _leave_out(apply: Apply, stories: tuple[int, ...]) -> None:
    if stories:
        rest = leave_out(apply, LeaveOut(stories))
        if rest is not None:
            apply.add_work(encode(rest))


def leave_out(apply: Apply, work: LeaveOut) -> LeaveOut | None:
    for number, story_id in enumerate(work.stories):
        if not has_room(apply):
            return LeaveOut(work.stories[number:])
        post = POSTS.get(apply, PostKey(story_id))
        story = story_of(post) if post is not None else None
        if post is None or story is None or is_deleted(post):
            continue
        post = with_story(post, highlights=story.highlights - 1)
        POSTS.put(apply, PostKey(story_id), post)
        if story.highlights == 1 and story.ends_ms <= apply.now and not story.is_evidence:
            end_story(apply, story_id, post)
    return None


_Functions = dict[type, Callable[..., Any]]
COMMANDS: Final[_Functions] = {
    SetHighlight: set_highlight,
    DeleteHighlight: delete_highlight,
    OrderHighlights: order_highlights,
}
WORK: Final[_Functions] = {LeaveOut: leave_out}
