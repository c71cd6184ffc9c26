"""The feed of the whole site, and the posts of a place."""

import msgspec

from node.features.album_cards.views import PostsAndCards
from node.features.community.lists import list_name, newest_page, page_with_cards
from node.features.discovery.tag_posts import Place
from node.features.posts.views import PostList
from node.http.pagination import Page, PageQuery
from node.http.request import Response, render
from node.http.routes import Routes
from node.runtime.node import Node

routes = Routes("community")


class SiteFeedQuery(PageQuery, frozen=True):
    cards: bool = False  # adds `cards`, for new uploads to albums; its cursors need it, too


@routes.add(
    "GET", "/v1/community", "The posts of the whole site that the reader may see, newest first",
    query=SiteFeedQuery, answers={200: PostList | PostsAndCards}, sign_in="optional",
    problems=("invalid_cursor", "unavailable"),
)  # fmt: skip
async def site_feed(node: Node, viewer: int, page: Page, query: SiteFeedQuery) -> Response:
    if not query.cards:
        return await _posts(node, viewer, page, None)
    posts, (cards, cursor, _) = await page_with_cards(node, viewer, query.cursor, page.limit)
    return render({"posts": [msgspec.Raw(post) for post in posts], "next_cursor": cursor, "cards": cards})


@routes.add(
    "GET", "/v1/places/<name>/posts", "The posts with this location, newest first", query=PageQuery,
    answers={200: PostList}, sign_in="optional", problems=("not_found", "invalid_cursor", "unavailable"),
)  # fmt: skip
async def posts_of_place(node: Node, viewer: int, page: Page, name: str) -> Response:
    return await _posts(node, viewer, page, name)


async def _posts(node: Node, viewer: int, page: Page, location: str | None) -> Response:
    posts, last = await newest_page(node, viewer, location, page.open(list_name(location), Place), page.limit)
    return render({"posts": [msgspec.Raw(post) for post in posts], "next_cursor": page.seal(last)})
