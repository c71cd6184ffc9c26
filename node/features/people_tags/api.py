"""The people in a post, and the posts with a person."""

from typing import Annotated

import msgspec

from cluster.clock import now_ms
from node.features.album_access.reads import require_open_post
from node.features.feeds.reader import Feeds
from node.features.people_tags import actions
from node.features.people_tags.commands import TAGS_MAX
from node.features.people_tags.reads import PersonTagView, approves_tags, people_in, posts_with
from node.features.people_tags.rows import SHOWN, WAITING, State
from node.features.posts.views import PostList
from node.http.pagination import Page, PageQuery
from node.http.problems import Body, checked_id
from node.http.request import Response, empty, render
from node.http.routes import Routes
from node.runtime.caller import Caller
from node.runtime.node import ReadNode
from node.social.mentions import PersonTag
from storage.rows import Reader

Percent = Annotated[int, msgspec.Meta(ge=0, le=100)]

routes = Routes("posts")


class NewPersonTag(Body, frozen=True):
    user_id: str
    media_id: str
    x: Percent = 50  # from the left
    y: Percent = 50  # from the top


class NewPeople(Body, frozen=True):
    people: Annotated[list[NewPersonTag], msgspec.Meta(max_length=TAGS_MAX)]


class PeopleInPost(msgspec.Struct, frozen=True):
    people: list[PersonTagView]


class SeenPhotos(Body, frozen=True):
    """`media_ids`: the photos that you saw, separated by commas. Without it, all that have your tag now."""

    media_ids: Annotated[str, msgspec.Meta(max_length=1000)] = ""


class TagSettings(Body, frozen=True):
    approve_first: bool


@routes.add(
    "GET", "/v1/posts/<id:post_id>/people", "The people tagged in a post", answers={200: PeopleInPost},
    sign_in="optional", problems=("not_found",),
)  # fmt: skip
def tagged_people(node: ReadNode, rows: Reader, viewer: int, post_id: int) -> Response:
    post = require_open_post(rows, post_id, viewer)
    return render(PeopleInPost(people_in(rows, post_id, post, viewer, node.avatar_url)))


@routes.add(
    "PUT", "/v1/posts/<id:post_id>/people", "Replace the tags in your post or draft", body=NewPeople,
    answers={204: None}, problems=("not_found", "forbidden", "invalid_field", "conflict"), publishes=True,
)  # fmt: skip
async def tag_people(caller: Caller, body: NewPeople, post_id: int) -> Response:
    tags = [
        PersonTag(checked_id("user_id", tag.user_id), checked_id("media_id", tag.media_id), tag.x, tag.y)
        for tag in body.people
    ]
    await actions.tag_people(caller, post_id, tags)
    return empty()


@routes.add(
    "PUT", "/v1/posts/<id:post_id>/people/me", "Approve your tag in a post", answers={204: None},
    query=SeenPhotos, problems=("not_found", "invalid_field"), publishes=True,
)  # fmt: skip
async def approve_tag(caller: Caller, query: SeenPhotos, post_id: int) -> Response:
    seen = [checked_id("media_ids", text) for text in query.media_ids.split(",") if text]
    await actions.decide_tag(caller, post_id, is_shown=True, seen=seen)
    return empty()


@routes.add(
    "DELETE", "/v1/posts/<id:post_id>/people/me", "Remove your tag; the author cannot add it again",
    answers={204: None}, problems=("not_found",),
)  # fmt: skip
async def remove_tag(caller: Caller, post_id: int) -> Response:
    await actions.decide_tag(caller, post_id, is_shown=False)
    return empty()


@routes.add(
    "GET", "/v1/users/<id:user_id>/tagged", "Posts with a tag of a user, newest first", query=PageQuery,
    answers={200: PostList}, sign_in="optional", problems=("not_found", "forbidden", "invalid_cursor"),
)  # fmt: skip
def tagged_posts(node: ReadNode, rows: Reader, viewer: int, page: Page, user_id: int) -> Response:
    return _posts(node, rows, viewer, page, user_id, SHOWN)


@routes.add(
    "GET", "/v1/users/me/tag-requests", "Posts in which your tag waits for approval", query=PageQuery,
    answers={200: PostList}, problems=("invalid_cursor",),
)  # fmt: skip
def tag_requests(node: ReadNode, rows: Reader, viewer: int, page: Page) -> Response:
    return _posts(node, rows, viewer, page, viewer, WAITING)


def _posts(node: ReadNode, rows: Reader, viewer: int, page: Page, user: int, state: State) -> Response:
    ids, last = posts_with(rows, user, viewer, page.open(f"tagged/{state}/{user}", int), page.limit, state)
    posts = node.get(Feeds).render(rows, viewer, ids, now_ms())
    return render({"posts": [msgspec.Raw(post) for post in posts], "next_cursor": page.seal(last)})


@routes.add("GET", "/v1/users/me/tag-settings", "Whether you approve tags first", answers={200: TagSettings})
def tag_settings(rows: Reader, viewer: int) -> Response:
    return render(TagSettings(approve_first=approves_tags(rows, viewer)))


@routes.add(
    "PUT", "/v1/users/me/tag-settings", "Choose whether new tags wait for your approval", body=TagSettings,
    answers={204: None},
)  # fmt: skip
async def change_tag_settings(caller: Caller, body: TagSettings) -> Response:
    await actions.require_approval(caller, is_required=body.approve_first)
    return empty()
