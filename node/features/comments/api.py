"""Likes and edits of comments, and the switches of a post."""

from typing import Annotated

import msgspec

from node.features.album_access.reads import require_open_post
from node.features.checks.publishing import CHECKED
from node.features.comments import actions
from node.features.posts.comment_commands import COMMENT_MAX
from node.features.posts.reads import CommentView, LikeState, comment_view, with_marks
from node.features.posts.switch_rows import switches_for
from node.http.problems import Body
from node.http.request import Response, empty, render
from node.http.routes import Routes
from node.runtime.caller import Caller
from node.social.mentions import first_comments
from node.social.people import short_users
from storage.rows import Reader

routes = Routes("posts")


class CommentChange(Body, frozen=True):
    text: Annotated[str, msgspec.Meta(min_length=1, max_length=COMMENT_MAX)]


class SwitchesView(msgspec.Struct, frozen=True):
    comments_off: bool
    reposts_off: bool


class PostSwitches(Body, frozen=True):
    """A field that is left out is unchanged."""

    comments_off: bool | None = None  # the comments that exist stay
    reposts_off: bool | None = None  # the reposts that exist leave all feeds


@routes.add(
    "POST", "/v1/comments/<id:comment_id>/like", "Like a comment", answers={200: LikeState},
    problems=("not_found",), idempotent_by_key=True, publishes=True,
)  # fmt: skip
async def like_comment(caller: Caller, comment_id: int) -> Response:
    return render(LikeState(await actions.like_comment(caller, comment_id, is_liked=True), True))


@routes.add(
    "DELETE", "/v1/comments/<id:comment_id>/like", "Remove a like from a comment", answers={200: LikeState},
    problems=("not_found",),
)  # fmt: skip
async def unlike_comment(caller: Caller, comment_id: int) -> Response:
    return render(LikeState(await actions.like_comment(caller, comment_id, is_liked=False), False))


@routes.add(
    "PATCH", "/v1/comments/<id:comment_id>", "Edit your comment", body=CommentChange,
    answers={200: CommentView}, problems=("not_found", "forbidden", "invalid_field", "edit_locked", *CHECKED),
    publishes=True,
)  # fmt: skip
async def edit_comment(caller: Caller, body: CommentChange, comment_id: int) -> Response:
    edited, is_held = await actions.edit_comment(caller, comment_id, body.text)
    with caller.node.database.read() as rows:
        author = short_users(rows, [caller.user], caller.node.avatar_url)[caller.user]
        first = first_comments(rows, edited.post, [comment_id]).get(comment_id, 0)
        view = comment_view(comment_id, edited.post, edited.comment, author, first)
        [view] = with_marks(rows, [view], caller.user, caller.node.find_user)
        return render(msgspec.structs.replace(view, in_review=is_held))


@routes.add(
    "PATCH", "/v1/posts/<id:post_id>/switches", "Turn comments or reposts of your post off or on",
    body=PostSwitches, answers={204: None}, problems=("not_found", "forbidden"),
)  # fmt: skip
async def set_switches(caller: Caller, body: PostSwitches, post_id: int) -> Response:
    await actions.set_switches(caller, post_id, comments_off=body.comments_off, reposts_off=body.reposts_off)
    return empty()


@routes.add(
    "GET", "/v1/posts/<id:post_id>/switches", "Whether comments or reposts of a post are turned off",
    answers={200: SwitchesView}, sign_in="optional", problems=("not_found",),
)  # fmt: skip
def show_switches(rows: Reader, viewer: int, post_id: int) -> Response:
    switches = switches_for(rows, post_id, require_open_post(rows, post_id, viewer).author, viewer)
    return render(SwitchesView(switches.comments_off, switches.reposts_off))
