"""The pages with the feed of the whole site, and with the photos of a place."""

from itertools import chain
from typing import Final

from node.features.album_cards.html import with_cards
from node.features.community.lists import list_name, newest_page, page_with_cards
from node.features.discovery.search_views import authors_shown
from node.features.discovery.tag_posts import Place
from node.features.posts.html import PostHtml
from node.features.posts.views import decode_post
from node.http.pagination import PAGE_LIMIT
from node.http.request import Request, Response
from node.http.request_checks import WEB
from node.http.routes import Routes
from node.runtime.node import Node
from node.runtime.problems import Problem
from node.web.lists import list_of
from node.web.shell import Web
from storage.rows import Reader

FEED_LIMIT: Final = 10

routes = Routes(WEB)


@routes.add("GET", "/community", "The feed of the whole site", sign_in="optional")
async def site_feed_page(node: Node, web: Web, request: Request, viewer: int, html: PostHtml) -> Response:
    try:
        posts, between = await page_with_cards(node, viewer, request.query.get("cursor"), FEED_LIMIT)
    except Problem as problem:
        if problem.code != "invalid_cursor":  # otherwise the link is old or another user's
            raise
        posts, between = await page_with_cards(node, viewer, None, FEED_LIMIT)
    words, cards = web.words(request), between.cards
    on_cards = [user for card in cards for photo in card.photos for user in (card.owner, photo.user)]

    def page(rows: Reader) -> Response:
        return web.page(
            request, "community.html", rows=rows,
            pieces={"posts": with_cards(web.pages, html.posts(posts, words), cards, words)},
            empty=not posts and not cards, cursor=between.cursor,
            has_cards=bool(cards), asks_for_cards=between.is_in_use,
            indexable=web.is_indexable(request, chain(authors_shown(posts), on_cards), rows),
        )  # fmt: skip

    return await node.database.with_rows(page)


@routes.add("GET", "/places/<name>", "The photos of a place", sign_in="optional")
async def place_page(
    node: Node, web: Web, request: Request, viewer: int, html: PostHtml, name: str
) -> Response:
    cursors, after = list_of(node, request, list_name(name), Place)
    posts, last = await newest_page(node, viewer, name, after, PAGE_LIMIT)

    def page(rows: Reader) -> Response:
        return web.page(
            request, "place.html", rows=rows, pieces={"tiles": [html.tiles(posts, web.words(request))]},
            empty=not posts, name=name, heading=decode_post(posts[0]).location if posts else name,
            cursor=cursors.next(last), indexable=web.is_indexable(request, authors_shown(posts), rows),
        )  # fmt: skip

    return await node.database.with_rows(page)
