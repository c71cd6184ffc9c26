"""Stories: photos and videos that others see for 24 hours."""

from typing import Annotated, Final, Literal

import msgspec

from cluster.clock import now_ms
from node.features.checks.publishing import CHECKED, count_use, screen_text
from node.features.media.uploads_api import wait_for_variants
from node.features.posts import reads as post_pages
from node.features.posts.commands import Created
from node.features.stories import commands as stories
from node.features.stories.seen_stories import SeenStories
from node.features.stories.views import (
    StoryAuthorView,
    StoryView,
    find_author_views,
    view_stories,
    view_story,
)
from node.http.consistency import add_token
from node.http.idempotency import IdempotencyKeys
from node.http.pagination import PAGE_LIMIT, ListCursors, PageQuery
from node.http.problems import Body, checked_id
from node.http.request import Request, Response, empty, render
from node.http.routes import Routes
from node.runtime.node import Node, ReadNode
from node.runtime.problems import Problem
from node.social.audiences import BY_NAME
from node.social.newcomers import POSTS
from node.social.people import ShortUser, rfc3339, short_users
from node.social.story_rows import STORY_VIEWERS, StoryViewerKey, stories_of
from node.social.visibility import find_story, require_access
from storage.ids import partition_of, time_of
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


class Stories(msgspec.Struct, frozen=True):
    stories: tuple[StoryView, ...]  # the oldest first


class StoryViewer(msgspec.Struct, frozen=True):
    user: ShortUser
    seen_at: str
    reaction: str | None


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
    async with idempotency.once(request, msgspec.json.encode(body)) as retry:
        review = screen_text(node, body.caption)
        await count_use(node, viewer, retry, POSTS, (body.caption,))
        command = stories.CreateStory(viewer, media, body.caption, BY_NAME[body.audience], review)
        done = await node.database.do(partition_of(viewer), command, Created, by=viewer, retry=retry)
    add_token(request, done)
    if done.result.status != "complete":
        await wait_for_variants(node, media)
    await node.database.require_visible(partition_of(viewer))
    with node.database.read() as rows:
        return render(_view(node, rows, done.result.post, viewer), 201)


@routes.add("DELETE", PATH, "Delete a story", answers={204: None}, problems=("not_found",))
async def delete_story(node: Node, request: Request, viewer: int, story_id: int) -> Response:
    command = stories.DeleteStory(viewer, story_id)
    add_token(request, await node.database.do(partition_of(story_id), command, grows=False))
    return empty()


@routes.add(
    "GET", f"{PATH}/viewers", "Who has seen your story, newest first", query=PageQuery,
    answers={200: StoryViewers}, problems=("not_found", "invalid_cursor"),
)  # fmt: skip
def viewers(node: ReadNode, rows: Reader, viewer: int, query: PageQuery, story_id: int) -> Response:
    cursors = ListCursors(node.cursors, f"stories/{story_id}", viewer)
    after = cursors.position(query.cursor, int)
    found, last = find_viewers(node, rows, viewer, story_id, after, query.limit or PAGE_LIMIT)
    return render(StoryViewers(found, cursors.next(last)))


def find_viewers(
    node: ReadNode, rows: Reader, viewer: int, story_id: int, after: int | None, limit: int
) -> tuple[tuple[StoryViewer, ...], int | None]:
    """A page of the people who have seen a story, and where the next one begins. Raises Problem not_found for
    everybody but the author."""
    post = find_story(rows, story_id, viewer, now_ms())
    if post is None or post.author != viewer:
        raise Problem("not_found")
    beyond = None if after is None else StoryViewerKey(story_id, after)
    scan = STORY_VIEWERS.scan(rows, story_id, beyond=beyond)
    entries = ((key.version, end.user, None) for key, end in scan)
    page, last = post_pages.visible_entries(rows, viewer, entries, limit, author=viewer)
    users = short_users(rows, [user for _, user, _ in page], node.avatar_url)
    views = {user: stories.view_of(rows, story_id, user) for _, user, _ in page}
    return tuple(
        StoryViewer(
            users[user], rfc3339(time_of(version)), (seen.reaction or None) if (seen := views[user]) else None
        )
        for version, user, _ in page
    ), last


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
async def see_story(
    node: Node, request: Request, seen_stories: SeenStories, viewer: int, story_id: int
) -> Response:
    with node.database.read() as rows:
        is_seen = stories.view_of(rows, story_id, viewer) is not None
    if not is_seen:
        add_token(request, await seen_stories.add(story_id, viewer))
    return empty()


@routes.add(
    "PUT", f"{PATH}/reaction", "React to a story", body=NewReaction, answers={204: None},
    problems=("not_found", "invalid_field"), publishes=True,
)  # fmt: skip
async def react(node: Node, request: Request, viewer: int, body: NewReaction, story_id: int) -> Response:
    if not body.reaction:
        raise Problem("invalid_field", "reaction: empty; DELETE takes one back")
    command = stories.ReactToStory(viewer, story_id, stories.as_reaction(body.reaction))
    add_token(request, await node.database.do(partition_of(story_id), command))
    return empty()


@routes.add(
    "DELETE", f"{PATH}/reaction", "Take your reaction back", answers={204: None}, problems=("not_found",)
)
async def take_back_reaction(node: Node, request: Request, viewer: int, story_id: int) -> Response:
    command = stories.ReactToStory(viewer, story_id, "")
    add_token(request, await node.database.do(partition_of(story_id), command))
    return empty()
