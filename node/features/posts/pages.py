"""The pages on which authors change and keep their posts, and the page with all replies to a
comment."""

from typing import Any

from cluster.clock import now_ms
from node.features.media.text_commands import own_files
from node.features.posts import reads
from node.features.posts.album_reads import viewers_in_albums
from node.features.posts.choices import ALL_RIGHTS_RESERVED
from node.features.posts.commands import album_max
from node.features.posts.recall_commands import may_have_left
from node.features.posts.switch_rows import switches_of
from node.features.posts.threads import first_comment, replies_page
from node.features.posts.viewing import bytes_max, signed_urls, view_post, view_posts
from node.features.posts.views import PostView
from node.http.pagination import PAGE_LIMIT
from node.http.request import Request, Response
from node.http.request_checks import WEB
from node.http.routes import Routes
from node.runtime.node import Node, ReadNode
from node.runtime.problems import Problem
from node.social.album_uses import guest_of, is_unused
from node.social.feature_levels import Level
from node.social.post_kinds import is_upload
from node.social.post_states import is_gone
from node.social.upload_marks import other_uploads
from node.web.lists import list_of
from node.web.shell import Web
from storage.rows import Reader

routes = Routes(WEB)


def _choices_of(post: PostView) -> dict[str, Any]:
    return {
        "license": post.license.id if post.license else ALL_RIGHTS_RESERVED,
        "show_facts": post.show_facts,
        "original_download": post.original_download,
        "audience": post.audience,
        "date": post.date,
    }


def _limits(node: Node) -> dict[str, Any]:
    level = node.database.level
    return {**bytes_max(node), "media_max": album_max(level), "has_library": level >= Level.VERSION_1_3}


@routes.add("GET", "/p/<id:post_id>/edit", "The form to change a post or a draft")
def edit_page(node: Node, web: Web, request: Request, rows: Reader, viewer: int, post_id: int) -> Response:
    seen = reads.post_page(rows, post_id, viewer)
    if seen.post.author != viewer:
        raise Problem("not_found")
    view = view_post(node, rows, viewer, seen)
    chosen = _choices_of(view) | {"local_only": switches_of(rows, post_id).stays_local}
    chosen["has_only_guests_files"] = not own_files(rows, seen.post)
    abroad = {
        "has_left": may_have_left(rows, post_id, seen.post),
        "can_resend": node.database.level >= Level.VERSION_1_1,
    }
    others = other_uploads(rows, post_id).items()
    has_other_uses = any(not (is_gone(post) or is_unused(rows, other, post)) for other, post in others)
    return web.page(
        request, "edit.html", rows=rows, view=view, chosen=chosen, abroad=abroad, **_limits(node),
        albums=viewers_in_albums(rows, post_id, seen.post, now_ms()), is_upload=is_upload(seen.post),
        has_other_uses=has_other_uses, is_from_guest=guest_of(rows, post_id) is not None,
    )  # fmt: skip


@routes.add("GET", "/drafts", "The user's drafts and scheduled posts")
def drafts_page(node: ReadNode, web: Web, request: Request, rows: Reader, viewer: int) -> Response:
    cursors, after = list_of(node, request, "drafts", int)
    page = reads.drafts_page(rows, viewer, after, PAGE_LIMIT)
    views = list(view_posts(node, rows, viewer, page.posts))
    return web.page(request, "drafts.html", rows=rows, drafts=views, cursor=cursors.next(page.after))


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
    page = replies_page(
        rows,
        post_id,
        comment_id,
        viewer,
        after,
        PAGE_LIMIT,
        node.avatar_url,
        node.find_user,
        signed_urls(node),
    )
    first = first_comment(
        rows, post_id, comment_id, viewer, node.avatar_url, node.find_user, signed_urls(node)
    )
    return web.page(
        request, "replies.html", rows=rows, post_id=post_id, first=first, replies=page.comments,
        cursor=cursors.next(page.after), author=str(reads.post_page(rows, post_id, viewer).post.author),
    )  # fmt: skip
