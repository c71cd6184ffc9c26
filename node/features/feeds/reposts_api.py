"""Reposts."""

import msgspec

from node.features.feeds import repost_actions
from node.features.feeds.repost_commands import has_reposted, may_repost
from node.http.request import Response, empty, render
from node.http.routes import Routes
from node.runtime.caller import Caller
from node.social.visibility import require_visible_post
from storage.rows import Reader

routes = Routes("posts")


class RepostState(msgspec.Struct, frozen=True):
    reposted_by_me: bool
    allowed: bool  # it is somebody else's public post, and its author has not turned reposts off


@routes.add(
    "GET", "/v1/posts/<id:post_id>/repost", "Whether you have reposted a post, and whether you may",
    answers={200: RepostState}, problems=("not_found",),
)  # fmt: skip
def repost_state(rows: Reader, viewer: int, post_id: int) -> Response:
    post = require_visible_post(rows, post_id, viewer)
    return render(RepostState(has_reposted(rows, viewer, post_id), may_repost(rows, post_id, post, viewer)))


@routes.add(
    "PUT", "/v1/posts/<id:post_id>/repost", "Repost a public post to your followers", answers={204: None},
    problems=("not_found", "forbidden", "new_account_limit"), publishes=True,
)  # fmt: skip
async def repost(caller: Caller, post_id: int) -> Response:
    await repost_actions.repost(caller, post_id)
    return empty()


@routes.add("DELETE", "/v1/posts/<id:post_id>/repost", "Undo a repost", answers={204: None})
async def undo_repost(caller: Caller, post_id: int) -> Response:
    await repost_actions.undo_repost(caller, post_id)
    return empty()
