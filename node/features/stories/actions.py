"""Publishing, seeing and reacting to stories, and keeping them as highlights. The actions raise Refused and
Problem."""

from collections.abc import Sequence

from msgspec.structs import replace

from node.features.media.actions import review_descriptions
from node.features.posts.commands import Created
from node.features.stories.commands import CreateStory, DeleteStory, ReactToStory, as_reaction, view_of
from node.features.stories.highlight_commands import DeleteHighlight, OrderHighlights, SetHighlight
from node.features.stories.seen_stories import SeenStories
from node.runtime.caller import Caller
from node.runtime.problems import Problem
from node.social.story_rows import HIGHLIGHTS, HighlightKey
from storage.ids import partition_of


async def publish_story(caller: Caller, media: int, caption: str, audience: str) -> Created:
    """Create a story of an uploaded medium. It appears once the medium is processed."""
    review = await review_descriptions(caller, (media,))
    return await caller.do(caller.home, CreateStory(caller.user, media, caption, audience, review), Created)


async def delete_story(caller: Caller, story: int) -> None:
    await caller.do(partition_of(story), DeleteStory(caller.user, story), grows=False)


async def see_story(caller: Caller, story: int) -> None:
    """Add the caller to the story's viewers, whom its author can list."""
    with caller.node.database.read() as rows:
        is_seen = view_of(rows, story, caller.user) is not None
    if not is_seen:
        caller.wrote((await caller.node.get(SeenStories).add(story, caller.user)).token)


async def react(caller: Caller, story: int, reaction: str) -> None:
    caller.require_accepted_texts()
    if not reaction:
        raise Problem("invalid_field", "reaction: empty; DELETE takes one back")
    await caller.do(partition_of(story), ReactToStory(caller.user, story, as_reaction(reaction)))


async def remove_reaction(caller: Caller, story: int) -> None:
    await caller.do(partition_of(story), ReactToStory(caller.user, story, ""))


# --- highlights ----------------------------------------------------------------------------------------
async def add_highlight(caller: Caller, title: str, stories: Sequence[int], cover: int) -> int:
    """Keep stories on the caller's profile, and return the highlight's id. `cover` 0 means the first
    story."""
    return await caller.do(caller.home, SetHighlight(caller.user, 0, title, cover, tuple(stories)), int)


async def change_highlight(
    caller: Caller, highlight: int, title: str, stories: Sequence[int], cover: int
) -> None:
    caller.require_accepted_texts()
    if not highlight:  # the command would create one
        raise Problem("not_found")
    with caller.node.database.read() as rows:
        before = HIGHLIGHTS.get(rows, HighlightKey(caller.user, highlight))
    command = SetHighlight(caller.user, highlight, title, cover, tuple(stories))
    await caller.do(caller.home, command, int, checked=replace(command, title=before.title if before else ""))


async def delete_highlight(caller: Caller, highlight: int) -> None:
    """Delete a highlight, and those of its stories that are over."""
    await caller.do(caller.home, DeleteHighlight(caller.user, highlight), grows=False)


async def order_highlights(caller: Caller, first: Sequence[int]) -> None:
    """Put these highlights before the caller's other ones."""
    await caller.do(caller.home, OrderHighlights(caller.user, tuple(first)))
