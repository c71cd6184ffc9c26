"""The feed of the whole site, and the posts of a place."""

import msgspec

from node.features.community.lists import list_name, newest_page
from node.features.discovery.tag_posts import Place
from node.features.posts.views import PostList
from node.http.pagination import Page, PageQuery
from node.http.request import Response, render
from node.http.routes import Routes
from node.runtime.node import Node

routes = Routes("community")


@routes.add(
    "GET", "/v1/community", "The posts of the whole site that the reader may see, newest first",
    query=PageQuery, answers={200: PostList}, sign_in="optional", problems=("invalid_cursor", "unavailable"),
)  # fmt: skip
async def site_feed(node: Node, viewer: int, page: Page) -> Response:
    return await _posts(node, viewer, page, None)


@routes.add(
    "GET", "/v1/places/<name>/posts", "The posts with this location, newest first", query=PageQuery,
    answers={200: PostList}, sign_in="optional", problems=("not_found", "invalid_cursor", "unavailable"),
)  # fmt: skip
async def posts_of_place(node: Node, viewer: int, page: Page, name: str) -> Response:
    return await _posts(node, viewer, page, name)


async def _posts(node: Node, viewer: int, page: Page, location: str | None) -> Response:
    posts, last = await newest_page(node, viewer, location, page.open(list_name(location), Place), page.limit)
    return render({"posts": [msgspec.Raw(post) for post in posts], "next_cursor": page.seal(last)})
