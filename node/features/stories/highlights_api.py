"""Highlights: stories that stay on a profile."""

from typing import Annotated, Final

import msgspec
import trio

from cluster.clock import now_ms
from node.features.checks.publishing import CHECKED
from node.features.stories import actions, highlight_commands
from node.features.stories.views import HighlightView, Stories, find_highlight, view_highlights, view_stories
from node.http.problems import Body, checked_id
from node.http.request import Response, empty, render
from node.http.routes import Routes
from node.runtime.caller import Caller
from node.runtime.node import ReadNode
from node.runtime.problems import Problem
from node.social.visibility import published_stories, require_access
from storage.rows import Reader

PATH: Final = "/v1/highlights/<id:highlight_id>"

Title = Annotated[str, msgspec.Meta(min_length=1, max_length=highlight_commands.TITLE_MAX)]
StoryIds = Annotated[list[str], msgspec.Meta(min_length=1, max_length=highlight_commands.STORIES_MAX)]
routes = Routes("stories")


class NewHighlight(Body, frozen=True):
    title: Title
    story_ids: StoryIds  # all of them, in their order
    cover_id: str | None = None  # one of them; the first, if left out


class HighlightOrder(Body, frozen=True):
    highlight_ids: Annotated[list[str], msgspec.Meta(max_length=highlight_commands.HIGHLIGHTS_MAX)]


class MadeHighlight(msgspec.Struct, frozen=True):
    id: str


class Highlights(msgspec.Struct, frozen=True):
    highlights: tuple[HighlightView, ...]  # in the author's order


@routes.add(
    "GET", "/v1/users/<id:user_id>/highlights", "A user's highlights, in the order on the profile",
    answers={200: Highlights}, problems=("not_found", "forbidden"),
)  # fmt: skip
async def highlights_of_user(node: ReadNode, viewer: int, user_id: int) -> Response:
    with node.database.read() as rows:
        require_access(rows, user_id, viewer)
        covers = view_highlights(node, rows, user_id, viewer, now_ms())
    views = []
    for view in covers:
        await trio.lowlevel.checkpoint()  # other requests get their turn after each highlight
        with node.database.read() as rows:
            row = find_highlight(rows, user_id, int(view.id))
            shown = published_stories(rows, user_id, row.stories if row else (), viewer, now_ms())
            if story_ids := tuple(str(story_id) for story_id, _ in shown):
                views.append(msgspec.structs.replace(view, story_ids=story_ids))
    return render(Highlights(tuple(views)))


@routes.add(
    "GET", "/v1/users/<id:user_id>/highlights/<id:highlight_id>", "The stories of a highlight, in its order",
    answers={200: Stories}, problems=("not_found", "forbidden"),
)  # fmt: skip
def highlight(node: ReadNode, rows: Reader, viewer: int, user_id: int, highlight_id: int) -> Response:
    require_access(rows, user_id, viewer)
    row = find_highlight(rows, user_id, highlight_id)
    views = view_stories(node, rows, row.stories, viewer, now_ms()) if row else ()
    if not views:
        raise Problem("not_found")
    return render(Stories(views))


@routes.add(
    "POST", "/v1/highlights", "Keep stories on your profile, beyond their 24 hours", body=NewHighlight,
    answers={201: MadeHighlight}, problems=("invalid_field", "conflict", *CHECKED), idempotent_by_key=True,
    publishes=True,
)  # fmt: skip
async def add_highlight(caller: Caller, body: NewHighlight) -> Response:
    highlight_id = await actions.add_highlight(caller, body.title, *_stories_and_cover(body))
    return render(MadeHighlight(str(highlight_id)), 201)


@routes.add(
    "PUT", PATH,
    "Change the title, cover or stories of a highlight; an ended story that leaves its last highlight is "
    "deleted for good",
    body=NewHighlight, answers={204: None}, problems=("not_found", "invalid_field", *CHECKED), publishes=True,
)  # fmt: skip
async def change_highlight(caller: Caller, body: NewHighlight, highlight_id: int) -> Response:
    await actions.change_highlight(caller, highlight_id, body.title, *_stories_and_cover(body))
    return empty()


@routes.add(
    "DELETE", PATH, "Delete a highlight, and for good those of its ended stories that no other one shows",
    answers={204: None}, problems=("not_found",),
)  # fmt: skip
async def delete_highlight(caller: Caller, highlight_id: int) -> Response:
    await actions.delete_highlight(caller, highlight_id)
    return empty()


@routes.add(
    "PUT", "/v1/highlights", "Sort your highlights: these come first", body=HighlightOrder,
    answers={204: None}, problems=("not_found", "invalid_field"),
)  # fmt: skip
async def order_highlights(caller: Caller, body: HighlightOrder) -> Response:
    await actions.order_highlights(caller, [checked_id("highlight_ids", text) for text in body.highlight_ids])
    return empty()


def _stories_and_cover(body: NewHighlight) -> tuple[list[int], int]:
    stories = [checked_id("story_ids", text) for text in body.story_ids]
    return stories, checked_id("cover_id", body.cover_id) if body.cover_id is not None else 0
