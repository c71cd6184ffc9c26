"""Posts that are pinned to a profile."""

import msgspec

from node.features.pins import actions
from node.features.pins.commands import PINS_MAX, pinned
from node.features.pins.views import render_pinned
from node.features.posts.views import PostList
from node.http.request import Response, empty, render
from node.http.routes import Routes
from node.runtime.caller import Caller
from node.runtime.node import ReadNode
from node.social.visibility import require_access
from storage.rows import Reader

routes = Routes("posts")


@routes.add(
    "PUT", "/v1/posts/<id:post_id>/pin", f"Pin your post to your profile, at most {PINS_MAX}",
    answers={204: None}, problems=("not_found", "forbidden", "conflict"), publishes=True,
)  # fmt: skip
async def pin(caller: Caller, post_id: int) -> Response:
    await actions.pin_post(caller, post_id, is_pinned=True)
    return empty()


@routes.add(
    "DELETE", "/v1/posts/<id:post_id>/pin", "Unpin your post", answers={204: None},
    problems=("not_found", "forbidden"),
)  # fmt: skip
async def unpin(caller: Caller, post_id: int) -> Response:
    await actions.pin_post(caller, post_id, is_pinned=False)
    return empty()


@routes.add(
    "GET", "/v1/users/<id:user_id>/pinned", "A user's pinned posts, the last one first",
    answers={200: PostList}, sign_in="optional", problems=("not_found", "forbidden"),
)  # fmt: skip
def pinned_posts(node: ReadNode, rows: Reader, viewer: int, user_id: int) -> Response:
    require_access(rows, user_id, viewer)
    posts = render_pinned(node, rows, pinned(rows, user_id, viewer), viewer)
    return render({"posts": [msgspec.Raw(post) for post in posts], "next_cursor": None})
