"""Likes and comments."""

from functools import partial
from typing import Annotated

import msgspec

from node.features.checks.publishing import count_use, screen_text
from node.features.posts import comment_commands as comments
from node.features.posts import like_commands as likes
from node.features.posts import reads as post_pages
from node.features.posts.mentioned import mentioned
from node.features.posts.reads import CommentView
from node.features.posts.threads import REPLIES_SHOWN, Thread, replies_page, threads_page
from node.http.consistency import add_token
from node.http.idempotency import IdempotencyKeys
from node.http.pagination import PAGE_LIMIT, ListCursors, PageQuery, Users, render_people
from node.http.problems import Body, checked_id
from node.http.request import Request, Response, empty, render
from node.http.routes import Routes
from node.runtime.node import Node, ReadNode
from node.runtime.problems import Problem
from node.social.feature_levels import Level
from node.social.newcomers import COMMENTS
from node.social.people import rfc3339, short_users
from node.social.validation import is_blank
from storage.ids import partition_of
from storage.rows import Reader

routes = Routes("posts")


class NewComment(Body, frozen=True):
    text: Annotated[str, msgspec.Meta(min_length=1, max_length=comments.COMMENT_MAX)]
    reply_to: str | None = None  # the id of the comment that it answers


class LikeState(msgspec.Struct, frozen=True):
    like_count: int
    liked_by_me: bool


class Comments(msgspec.Struct, frozen=True):
    comments: tuple[CommentView, ...]
    next_cursor: str | None


class Threads(msgspec.Struct, frozen=True):
    threads: tuple[Thread, ...]
    next_cursor: str | None


# --- likes ---------------------------------------------------------------------------------------------
@routes.add(
    "POST", "/v1/posts/<id:post_id>/like", "Like a post", answers={200: LikeState},
    problems=("not_found", "conflict"), idempotent_by_key=True, publishes=True,
)  # fmt: skip
async def like(
    node: Node, request: Request, idempotency: IdempotencyKeys, viewer: int, post_id: int
) -> Response:
    home, viewer_home = partition_of(post_id), partition_of(viewer)
    async with idempotency.once(request) as retry:
        done = await node.database.do(
            home, likes.Like(viewer, post_id), likes.Likes, by=viewer, retry=retry, delivered_to=viewer_home
        )
    add_token(request, done)
    return render(LikeState(done.result.like_count, done.result.liked_by_me))


@routes.add(
    "DELETE", "/v1/posts/<id:post_id>/like", "Remove a like", answers={200: LikeState},
    problems=("not_found",),
)  # fmt: skip
async def unlike(node: Node, request: Request, viewer: int, post_id: int) -> Response:
    home, viewer_home = partition_of(post_id), partition_of(viewer)
    command = likes.Unlike(viewer, post_id)
    done = await node.database.do(home, command, likes.Likes, grows=False, delivered_to=viewer_home)
    add_token(request, done)
    return render(LikeState(done.result.like_count, done.result.liked_by_me))


@routes.add(
    "GET", "/v1/posts/<id:post_id>/likes", "The users who like a post, newest first", query=PageQuery,
    answers={200: Users}, sign_in="optional", problems=("not_found", "invalid_cursor"),
)  # fmt: skip
def likers(node: ReadNode, rows: Reader, viewer: int, query: PageQuery, post_id: int) -> Response:
    page_of = partial(post_pages.likes_page, rows, post_id, viewer)
    return render_people(node, viewer, query, f"likes/{post_id}", page_of)


# --- comments ------------------------------------------------------------------------------------------
@routes.add(
    "POST", "/v1/posts/<id:post_id>/comments", "Comment on a post", body=NewComment,
    answers={201: CommentView},
    problems=("not_found", "conflict", "invalid_field", "text_not_allowed", "new_account_limit"),
    idempotent_by_key=True, publishes=True,
)  # fmt: skip
async def add_comment(
    node: Node,
    request: Request,
    idempotency: IdempotencyKeys,
    viewer: int,
    body: NewComment,
    post_id: int,
) -> Response:
    home, viewer_home = partition_of(post_id), partition_of(viewer)
    if is_blank(body.text):
        raise Problem("invalid_field", f"text: empty, want 1 to {comments.COMMENT_MAX} characters")
    review = screen_text(node, body.text)
    answers = checked_id("reply_to", body.reply_to) if body.reply_to else 0
    if answers and node.engine.level < Level.CONVERSATIONS:
        raise Problem("unavailable", "all nodes of the cluster must be upgraded first")
    people = mentioned(node, body.text)
    command = comments.AddComment(viewer, post_id, body.text, review, answers, people)
    async with idempotency.once(request, body.text.encode()) as retry:
        await count_use(node, viewer, retry, COMMENTS, (body.text,))
        done = await node.database.do(
            home, command, comments.Added, by=viewer, retry=retry, delivered_to=viewer_home
        )
    add_token(request, done)
    with node.database.read() as rows:
        author = short_users(rows, [viewer], node.avatar_url)[viewer]
    made = done.result
    at, is_held = rfc3339(made.created_ms), review is not None
    reply_to = str(made.first) if made.first else None
    comment = CommentView(str(made.comment), str(post_id), author, body.text, at, is_held, reply_to)
    return render(comment, 201)


@routes.add(
    "GET", "/v1/posts/<id:post_id>/comments", "A post's comments, newest first", query=PageQuery,
    answers={200: Comments}, sign_in="optional", problems=("not_found", "invalid_cursor"),
)  # fmt: skip
def comments_of(node: ReadNode, rows: Reader, viewer: int, query: PageQuery, post_id: int) -> Response:
    cursors = ListCursors(node.cursors, f"comments/{post_id}", viewer)
    after = cursors.position(query.cursor, int)
    limit = query.limit or PAGE_LIMIT
    page = post_pages.comments_page(rows, post_id, viewer, after, limit, node.avatar_url)
    return render(Comments(page.comments, cursors.next(page.after)))


@routes.add(
    "GET", "/v1/posts/<id:post_id>/threads",
    f"A post's comments, newest first, each with up to {REPLIES_SHOWN} replies", query=PageQuery,
    answers={200: Threads}, sign_in="optional", problems=("not_found", "invalid_cursor"),
)  # fmt: skip
def threads_of(node: ReadNode, rows: Reader, viewer: int, query: PageQuery, post_id: int) -> Response:
    cursors = ListCursors(node.cursors, f"threads/{post_id}", viewer)
    after = cursors.position(query.cursor, int)
    page = threads_page(rows, post_id, viewer, after, query.limit or PAGE_LIMIT, node.avatar_url)
    return render(Threads(page.threads, cursors.next(page.after)))


@routes.add(
    "GET", "/v1/posts/<id:post_id>/comments/<id:comment_id>/replies", "Replies to a comment, oldest first",
    query=PageQuery, answers={200: Comments}, sign_in="optional", problems=("not_found", "invalid_cursor"),
)  # fmt: skip
def replies_to(
    node: ReadNode, rows: Reader, viewer: int, query: PageQuery, post_id: int, comment_id: int
) -> Response:
    cursors = ListCursors(node.cursors, f"replies/{comment_id}", viewer)
    after, limit = cursors.position(query.cursor, int), query.limit or PAGE_LIMIT
    page = replies_page(rows, post_id, comment_id, viewer, after, limit, node.avatar_url)
    return render(Comments(page.comments, cursors.next(page.after)))


@routes.add(
    "DELETE", "/v1/comments/<id:comment_id>", "Delete a comment, as its author or the post's author",
    answers={204: None}, problems=("not_found", "forbidden"),
)  # fmt: skip
async def delete_comment(node: Node, request: Request, viewer: int, comment_id: int) -> Response:
    home, viewer_home = partition_of(comment_id), partition_of(viewer)
    command = comments.DeleteComment(viewer, comment_id)
    add_token(request, await node.database.do(home, command, grows=False, delivered_to=viewer_home))
    return empty()
