"""Stories: photos and videos that others see for 24 hours."""

from typing import Annotated, Final, Literal

import msgspec

from cluster.clock import now_ms
from node.features.checks.publishing import CHECKED
from node.features.media.actions import wait_for_variants
from node.features.stories import actions
from node.features.stories import commands as stories
from node.features.stories.views import (
    Stories,
    StoryAuthorView,
    StoryView,
    StoryViewer,
    find_author_views,
    find_viewers,
    view_stories,
    view_story,
)
from node.http.callers import caller_of
from node.http.idempotency import IdempotencyKeys
from node.http.pagination import Page, PageQuery
from node.http.problems import Body, checked_id
from node.http.request import Request, Response, empty, render
from node.http.routes import Routes
from node.runtime.caller import Caller
from node.runtime.node import Node, ReadNode
from node.runtime.problems import Problem
from node.social.audiences import BY_NAME
from node.social.story_rows import stories_of
from node.social.visibility import find_story, require_access
from storage.rows import Reader

PATH: Final = "/v1/stories/<id:story_id>"

Caption = Annotated[str, msgspec.Meta(max_length=stories.CAPTION_MAX)]
routes = Routes("stories")


class NewStory(Body, frozen=True):
    """A story with a photo or video that was uploaded for it, or that a post has."""

    media_id: str
    caption: Caption = ""
    audience: Literal["followers", "close_friends"] = "followers"


class NewReaction(Body, frozen=True):
    reaction: str  # one of those in `stories.REACTIONS`


class StoryAuthors(msgspec.Struct, frozen=True):
    authors: tuple[StoryAuthorView, ...]  # the reader first, then those with something new


class StoryViewers(msgspec.Struct, frozen=True):
    viewers: tuple[StoryViewer, ...]
    next_cursor: str | None


# --- the author ----------------------------------------------------------------------------------------
@routes.add(
    "POST", "/v1/stories", "Post a story: others see it for 24 hours", body=NewStory,
    answers={201: StoryView}, limit="uploads", problems=("invalid_field", "conflict", "not_found", *CHECKED),
    idempotent_by_key=True, publishes=True,
)  # fmt: skip
async def create_story(
    node: Node, request: Request, idempotency: IdempotencyKeys, viewer: int, body: NewStory
) -> Response:
    media = checked_id("media_id", body.media_id)
    async with idempotency.once(request, msgspec.json.encode(body)) as retry:  # retries may wait, too
        caller = caller_of(node, request, retry)
        created = await actions.publish_story(caller, media, body.caption, BY_NAME[body.audience])
    if created.status != "complete":
        await wait_for_variants(node, media)
    await node.database.require_visible(caller.home)
    with node.database.read() as rows:
        return render(_view(node, rows, created.post, viewer), 201)


@routes.add(
    "DELETE", PATH, "Delete a story for good, with its photo unless a post uses it", answers={204: None},
    problems=("not_found",),
)  # fmt: skip
async def delete_story(caller: Caller, story_id: int) -> Response:
    await actions.delete_story(caller, story_id)
    return empty()


@routes.add(
    "GET", f"{PATH}/viewers", "Who has seen your story, newest first", query=PageQuery,
    answers={200: StoryViewers}, problems=("not_found", "invalid_cursor"),
)  # fmt: skip
def viewers(node: ReadNode, rows: Reader, viewer: int, page: Page, story_id: int) -> Response:
    after = page.open(f"stories/{story_id}", int)
    listed, last = find_viewers(node, rows, viewer, story_id, after, page.limit)
    return render(StoryViewers(listed, page.seal(last)))


# --- readers -------------------------------------------------------------------------------------------
@routes.add(
    "GET", "/v1/stories", "The people whose stories you can see: you, then those with something new",
    answers={200: StoryAuthors},
)  # fmt: skip
def authors(node: ReadNode, rows: Reader, viewer: int) -> Response:
    return render(StoryAuthors(find_author_views(node, rows, viewer)))


@routes.add(
    "GET", "/v1/users/<id:user_id>/stories", "A user's stories of the last 24 hours, the oldest first",
    answers={200: Stories}, problems=("not_found", "forbidden"),
)  # fmt: skip
def stories_of_user(node: ReadNode, rows: Reader, viewer: int, user_id: int) -> Response:
    require_access(rows, user_id, viewer)
    return render(Stories(view_stories(node, rows, stories_of(rows, user_id), viewer, now_ms())))


@routes.add("GET", PATH, "A story", answers={200: StoryView}, problems=("not_found",))
def story(node: ReadNode, rows: Reader, viewer: int, story_id: int) -> Response:
    return render(_view(node, rows, story_id, viewer))


def _view(node: ReadNode, rows: Reader, story_id: int, viewer: int) -> StoryView:
    """Raises Problem not_found."""
    now = now_ms()
    post = find_story(rows, story_id, viewer, now)
    if post is None:
        raise Problem("not_found")
    return view_story(node, rows, story_id, post, viewer, now)


@routes.add(
    "PUT", f"{PATH}/view", "Note that you have seen a story; its author can read that", answers={204: None},
    problems=("not_found",),
)  # fmt: skip
async def see_story(caller: Caller, story_id: int) -> Response:
    await actions.see_story(caller, story_id)
    return empty()


@routes.add(
    "PUT", f"{PATH}/reaction", "React to a story", body=NewReaction, answers={204: None},
    problems=("not_found", "invalid_field"), publishes=True,
)  # fmt: skip
async def react(caller: Caller, body: NewReaction, story_id: int) -> Response:
    await actions.react(caller, story_id, body.reaction)
    return empty()


@routes.add(
    "DELETE", f"{PATH}/reaction", "Take your reaction back", answers={204: None}, problems=("not_found",)
)
async def take_back_reaction(caller: Caller, story_id: int) -> Response:
    await actions.remove_reaction(caller, story_id)
    return empty()
