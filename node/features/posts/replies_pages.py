"""The page with all replies to a comment. Below the post, only the first ones are shown."""

from node.features.posts.threads import first_comment, replies_page
from node.http.pagination import PAGE_LIMIT
from node.http.request import Request, Response
from node.http.request_checks import WEB
from node.http.routes import Routes
from node.runtime.node import ReadNode
from node.web.lists import list_of
from node.web.shell import Web
from storage.rows import Reader

routes = Routes(WEB)


@routes.add(
    "GET", "/p/<id:post_id>/comments/<id:comment_id>", "A comment with all replies", sign_in="optional"
)
def show_replies(
    node: ReadNode,
    web: Web,
    request: Request,
    rows: Reader,
    viewer: int,
    post_id: int,
    comment_id: int,
) -> Response:
    cursors, after = list_of(node, request, f"replies/{comment_id}", int)
    page = replies_page(rows, post_id, comment_id, viewer, after, PAGE_LIMIT, node.avatar_url)
    first = first_comment(rows, post_id, comment_id, viewer, node.avatar_url)
    return web.page(
        request, "replies.html", rows=rows, post_id=post_id, first=first, replies=page.comments,
        cursor=cursors.next(page.after),
    )  # fmt: skip
