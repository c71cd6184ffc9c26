"""Likes and comments."""

from functools import partial
from typing import Annotated

import msgspec

from node.features.posts import actions, comment_commands, reads
from node.features.posts.reads import CommentView, LikeState
from node.features.posts.threads import REPLIES_SHOWN, Thread, replies_page, threads_page
from node.features.posts.viewing import signed_urls
from node.http.callers import caller_of
from node.http.idempotency import IdempotencyKeys
from node.http.pagination import Page, PageQuery, Users, render_people
from node.http.problems import Body, checked_id
from node.http.remote_opening import open_post
from node.http.request import Request, Response, empty, render
from node.http.routes import Routes
from node.runtime.caller import Caller
from node.runtime.node import Node, ReadNode
from node.social.audiences import restriction_name
from node.social.people import rfc3339, short_users
from storage.rows import Reader

routes = Routes("posts")


class NewComment(Body, frozen=True):
    text: Annotated[str, msgspec.Meta(min_length=1, max_length=comment_commands.COMMENT_MAX)]
    reply_to: str | None = None  # the id of the comment that it answers
    # For an upload: the album whose viewers read it. By default the narrowest one, unless the upload has an
    # audience of its own that includes you.
    album_id: str | None = None


class Comments(msgspec.Struct, frozen=True):
    comments: tuple[CommentView, ...]
    next_cursor: str | None


class Threads(msgspec.Struct, frozen=True):
    threads: tuple[Thread, ...]
    next_cursor: str | None


# --- likes ---------------------------------------------------------------------------------------------
@routes.add(
    "POST", "/v1/posts/<id:post_id>/like", "Like a post", answers={200: LikeState},
    problems=("not_found", "forbidden", "conflict"), idempotent_by_key=True, publishes=True,
    reads_only_session=True,
)  # fmt: skip
async def like(caller: Caller, post_id: int) -> Response:
    likes = await actions.like(caller, post_id, early=True)
    return render(LikeState(likes.like_count, likes.liked_by_me))


@routes.add(
    "DELETE", "/v1/posts/<id:post_id>/like", "Remove a like", answers={200: LikeState},
    problems=("not_found",), reads_only_session=True,
)  # fmt: skip
async def unlike(caller: Caller, post_id: int) -> Response:
    likes = await actions.unlike(caller, post_id, early=True)
    return render(LikeState(likes.like_count, likes.liked_by_me))


@routes.add(
    "GET", "/v1/posts/<id:post_id>/likes", "The users who like a post, newest first", query=PageQuery,
    answers={200: Users}, sign_in="optional", problems=("not_found", "invalid_cursor"),
)  # fmt: skip
def likers(node: ReadNode, rows: Reader, viewer: int, query: PageQuery, post_id: int) -> Response:
    page_of = partial(reads.likes_page, rows, post_id, viewer)
    return render_people(node, viewer, query, f"likes/{post_id}", page_of)


# --- comments ------------------------------------------------------------------------------------------
@routes.add(
    "POST", "/v1/posts/<id:post_id>/comments", "Comment on a post", body=NewComment,
    answers={201: CommentView},
    problems=("not_found", "forbidden", "conflict", "invalid_field", "text_not_allowed", "new_account_limit"),
    idempotent_by_key=True, publishes=True, reads_only_session=True,
)  # fmt: skip
async def add_comment(
    node: Node, request: Request, idempotency: IdempotencyKeys, viewer: int, body: NewComment, post_id: int
) -> Response:
    reply_to = checked_id("reply_to", body.reply_to) if body.reply_to else 0
    album = checked_id("album_id", body.album_id) if body.album_id else 0
    async with idempotency.once(request, body.text.encode()) as retry:
        caller = caller_of(node, request, retry)
        added = await actions.add_comment(caller, post_id, body.text, reply_to, album=album, early=True)
    with node.database.read() as rows:
        author = short_users(node.hot.over(rows), [viewer], node.avatar_url)[viewer]
    at, thread = rfc3339(added.created_ms), str(added.thread) if added.thread else None
    audience = restriction_name(added.audience)
    view = CommentView(
        str(added.id),
        str(post_id),
        author,
        body.text,
        at,
        added.is_held,
        thread,
        audience,
        album_id=str(added.album) if added.album else None,
    )
    return render(view, 201)


@routes.add(
    "GET", "/v1/posts/<id:post_id>/comments", "A post's comments, newest first", query=PageQuery,
    answers={200: Comments}, sign_in="optional", problems=("not_found", "invalid_cursor"), before=open_post,
)  # fmt: skip
def comments_of(node: ReadNode, rows: Reader, viewer: int, page: Page, post_id: int) -> Response:
    after = page.open(f"comments/{post_id}", int)
    listed = reads.comments_page(
        rows, post_id, viewer, after, page.limit, node.avatar_url, node.find_user, signed_urls(node)
    )
    return render(Comments(listed.comments, page.seal(listed.after)))


@routes.add(
    "GET", "/v1/posts/<id:post_id>/threads",
    f"A post's comments, newest first, each with up to {REPLIES_SHOWN} replies", query=PageQuery,
    answers={200: Threads}, sign_in="optional", problems=("not_found", "invalid_cursor"), before=open_post,
)  # fmt: skip
def threads_of(node: ReadNode, rows: Reader, viewer: int, page: Page, post_id: int) -> Response:
    after = page.open(f"threads/{post_id}", int)
    listed = threads_page(
        rows, post_id, viewer, after, page.limit, node.avatar_url, node.find_user, signed_urls(node)
    )
    return render(Threads(listed.threads, page.seal(listed.after)))


@routes.add(
    "GET", "/v1/posts/<id:post_id>/comments/<id:comment_id>/replies", "Replies to a comment, oldest first",
    query=PageQuery, answers={200: Comments}, sign_in="optional", problems=("not_found", "invalid_cursor"),
)  # fmt: skip
def replies_to(
    node: ReadNode, rows: Reader, viewer: int, page: Page, post_id: int, comment_id: int
) -> Response:
    after = page.open(f"replies/{comment_id}", int)
    listed = replies_page(
        rows,
        post_id,
        comment_id,
        viewer,
        after,
        page.limit,
        node.avatar_url,
        node.find_user,
        signed_urls(node),
    )
    return render(Comments(listed.comments, page.seal(listed.after)))


@routes.add(
    "DELETE", "/v1/comments/<id:comment_id>",
    "Delete a comment, as its author, the post's author, or the owner of the album in which it was written",
    answers={204: None}, problems=("not_found", "forbidden", "conflict"),
)  # fmt: skip
async def delete_comment(caller: Caller, comment_id: int) -> Response:
    await actions.delete_comment(caller, comment_id)
    return empty()
