"""The feed, and a post with the reason for its removal: reads that combine several features."""

import msgspec

from cluster.partition.commands import Refused
from node.features.album_cards.views import AlbumCard, PostsAndCards
from node.features.comments.previews import with_first_comments
from node.features.discovery.feed_orders import RANKED, Order, newest_page, ranked_page
from node.features.home.home_feed import FEED_LIMIT, read_with_cards
from node.features.moderation import decision_commands, removal_commands
from node.features.posts.compact import CompactPostList, CompactPosts, FormQuery
from node.features.posts.viewing import render_post
from node.features.posts.views import PostList, PostView, post_array, split_posts
from node.http.request import JSON, Response, render
from node.http.routes import Routes
from node.runtime.node import ReadNode
from node.runtime.problems import Problem
from node.social.people import rfc3339
from storage.rows import Reader

routes = Routes("posts")


class FeedQuery(FormQuery, frozen=True):
    order: Order = "newest"
    comments: bool = False  # adds `first_comments` to the posts that have comments
    cards: bool = False  # adds `cards`, for new uploads to albums; its cursors need it, too


class CompactPostsAndCards(CompactPostList, frozen=True):
    cards: tuple[AlbumCard, ...]


@routes.add(
    "GET", "/v1/posts/<id:post_id>", "A post", answers={200: PostView}, sign_in="optional",
    problems=("not_found", "removed"),
)  # fmt: skip
def post(node: ReadNode, rows: Reader, viewer: int, post_id: int) -> Response:
    try:
        return Response(200, render_post(node, rows, post_id, viewer), [("Content-Type", JSON)])
    except Refused:
        detail = why_removed(rows, viewer, post_id)
        if not detail:
            raise
        raise Problem("removed", detail) from None


def why_removed(rows: Reader, viewer: int, post_id: int) -> str:
    """Return when and why moderators removed the viewer's own post; empty if they did not."""
    removal = removal_commands.removal_of(rows, viewer, post_id) or decision_commands.removal_of(
        rows, viewer, post_id
    )
    if removal is None:
        return ""
    return f"an admin removed this post on {rfc3339(removal.at_ms)}: {removal.reason}"


@routes.add(
    "GET", "/v1/feed", "The signed-in user's feed, newest first, or ranked", query=FeedQuery,
    answers={200: PostList | CompactPostList | PostsAndCards | CompactPostsAndCards},
    problems=("invalid_cursor",),
)  # fmt: skip
def feed(node: ReadNode, rows: Reader, viewer: int, query: FeedQuery) -> Response:
    limit = query.limit or FEED_LIMIT
    on_request = {}
    if query.cards:
        home = read_with_cards(node, rows, viewer, query.cursor, limit, is_ranked=query.order == RANKED)
        page = home.page
        on_request["cards"], cursor, _ = home.between
    elif query.order == RANKED:
        page, cursor = ranked_page(node, rows, viewer, query.cursor, limit)
    else:
        page, cursor = newest_page(node, rows, viewer, query.cursor, limit)
    posts = post_array(with_first_comments(node, rows, viewer, page.posts)) if query.comments else page.posts
    if query.form == "compact":
        posts = node.get(CompactPosts).array(split_posts(posts), viewer)
    return render({"posts": msgspec.Raw(posts), "next_cursor": cursor, **on_request})
