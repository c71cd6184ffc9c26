"""Pages around Explore: trends, the order of the feed, and why a post is at its place."""

from typing import Final

from cluster.clock import now_ms
from node.features.discovery import actions
from node.features.discovery.explore_views import explain, suggested_posts, view_hashtags
from node.features.discovery.explorer import Explorer
from node.features.discovery.feed_orders import RANKED
from node.features.discovery.popularity import PERIODS
from node.features.discovery.search_views import authors_shown
from node.features.feeds.reader import Feeds
from node.features.posts.html import PostHtml
from node.features.posts.views import decode_post
from node.http.pagination import PAGE_LIMIT
from node.http.request import Request, Response
from node.http.request_checks import WEB
from node.http.routes import Routes
from node.runtime.caller import Caller
from node.runtime.node import Node
from node.web.shell import Web
from storage.rows import Reader

HOUR_S: Final = 3600
TRENDS: Final = 3 * PAGE_LIMIT  # photos on the page

routes = Routes(WEB)


@routes.add("GET", "/explore/trends", "Photos and hashtags that many people like", sign_in="optional")
async def trends_page(node: Node, web: Web, html: PostHtml, request: Request, viewer: int) -> Response:
    period = request.query.get("period", "")
    period = period if period in PERIODS else "week"
    trending = await node.get(Explorer).trends.current()

    def page(rows: Reader) -> Response:
        post_ids = [trend.post for trend in trending.posts[period][:TRENDS]]
        posts = suggested_posts(node, rows, viewer, post_ids)
        hashtags = view_hashtags(node, rows, trending, period, viewer)
        return web.page(
            request, "trends.html", rows=rows, pieces={"tiles": [html.tiles(posts, web.words(request))]},
            empty=not posts, hashtags=hashtags, period=period, periods=tuple(PERIODS),
            indexable=web.is_indexable(request, authors_shown(posts), rows),
        )  # fmt: skip

    return await node.database.with_rows(page)


@routes.add("GET", "/p/<id:post_id>/why", "Why a post is at its place in the ranked feed")
def why_page(node: Node, web: Web, request: Request, rows: Reader, viewer: int, post_id: int) -> Response:
    why = explain(node, rows, viewer, post_id)
    post = decode_post(node.get(Feeds).render(rows, viewer, [post_id], now_ms())[0])
    hours = {
        "closeness": round(why.closeness_s / HOUR_S),
        "popularity": round(why.popularity_s / HOUR_S),
        "series": round(why.series_s / HOUR_S),
    }
    name = post.user.display_name or post.user.username
    return web.page(request, "why.html", rows=rows, why=why, hours=hours, post=post, name=name)


@routes.add("POST", "/preferences/feed-order", "Choose the order of the feed")
async def choose_order(caller: Caller, web: Web, request: Request) -> Response:
    fields = await web.session_form(request, "/", "home")
    await actions.choose_feed_order(caller, is_ranked=fields.get("order") == RANKED)
    return web.redirect("/")
