"""The pages on which people find others: explore with its search, hashtags, and the moderators' rules for
them."""

from typing import Any, Final, get_args
from urllib.parse import quote

from cluster.partition.commands import Refused
from node.features.discovery import actions, followed_tag_commands, search_views, tag_posts, tag_views
from node.features.discovery.explore_views import (
    EXPLORE_LIMIT,
    FoundPerson,
    find_posts,
    view_people,
    view_posts,
)
from node.features.discovery.explorer import Explorer
from node.features.discovery.search import Kind, Rank
from node.features.discovery.search_views import MIXED, from_index
from node.features.discovery.site_index import SiteIndex
from node.features.discovery.tag_posts import Order, Place
from node.features.discovery.text import QUERY_MAX
from node.features.feeds import tag_rule_commands
from node.features.posts.views import PostView, decode_post
from node.http.request import Request, Response
from node.http.request_checks import WEB
from node.http.routes import Routes
from node.runtime.caller import Caller, is_moderator
from node.runtime.node import Node
from node.runtime.problems import Problem
from node.web.admin_shell import DONE, admin_page, error_text
from node.web.lists import list_of
from node.web.shell import Web

RULES: Final = "/admin/tags"
POPULAR_TAGS: Final = 20

routes = Routes(WEB)


@routes.add("GET", "/explore", "Search, and what is popular", sign_in="optional")
async def explore(node: Node, caller: Caller, web: Web, request: Request, viewer: int) -> Response:
    text = request.query.get("q", "").strip()[:QUERY_MAX]
    if not text:
        return await start_page(node, web, request)
    kind = next((name for name in get_args(Kind) if name == request.query.get("kind")), None)
    cursors, after = list_of(node, request, search_views.list_name(kind, text), Rank)
    limits = {kind: search_views.PAGE} if kind else MIXED
    resolved = await search_views.resolve(caller, text)
    results = await search_views.find(node, viewer, text, limits, after if kind else None, resolved=resolved)
    return web.page(
        request, "explore.html", text=text, kind=kind, found=results, popular=(), followed=(),
        posts=list(map(decode_post, results.posts)), cursor=cursors.next(results.after), text_max=QUERY_MAX,
    )  # fmt: skip


async def start_page(node: Node, web: Web, request: Request) -> Response:
    """Explore without a search."""
    popular = await from_index(tag_posts.popular_tags(node.get(SiteIndex), 2 * POPULAR_TAGS))
    with node.database.read() as rows:
        followed = followed_tag_commands.read(rows, request.viewer) if request.signed else []
        followed = tag_rule_commands.not_banned(rows, followed)
        others = [entry for entry in popular if entry[0] not in followed]
        shown = tag_views.shown_tags(others, tag_rule_commands.all_rules(rows))[:POPULAR_TAGS]
    values = await suggestions(node, request)
    people = (one.user for name in ("newest", "found_photos", "found_people") for one in values[name])
    return web.page(
        request, "explore.html", text="", kind=None, found=search_views.Found(), posts=[], cursor=None,
        popular=shown, text_max=QUERY_MAX, followed=followed, indexable=web.is_indexable(request, people),
        **values,
    )  # fmt: skip


# --- hashtags ------------------------------------------------------------------------------------------
@routes.add("GET", "/tags/<name>", "The posts with a hashtag", sign_in="optional")
async def tag_page(node: Node, web: Web, request: Request, viewer: int, name: str) -> Response:
    tag = tag_views.require_tag(node, name)
    order: Order = "most_liked" if request.query.get("sort") == "most_liked" else "newest"
    cursors, after = list_of(node, request, f"tags/{order}/{tag}", Place)
    details = await tag_views.tag_details(node, viewer, tag)
    posts, last = await tag_views.posts_page(node, viewer, tag, order, after, tag_views.PAGE)
    tiles = list(map(decode_post, posts))
    return web.page(
        request, "tag.html", tag=details, tiles=tiles, order=order,
        indexable=web.is_indexable(request, (post.user for post in tiles)),
        cursor=cursors.next(last), moderates=request.signed is not None and is_moderator(request.signed),
    )  # fmt: skip


@routes.add("POST", "/tags/<name>/follow", "Follow a hashtag, or stop following it")
async def follow_tag(node: Node, caller: Caller, web: Web, request: Request, name: str) -> Response:
    tag = tag_views.require_tag(node, name)
    page = f"/tags/{quote(tag, safe='')}"
    fields = await web.session_form(request, page, "explore")
    change = actions.unfollow_tag if fields.get("do") == "unfollow" else actions.follow_tag
    await change(caller, name)
    return web.redirect(page)


# --- moderation ----------------------------------------------------------------------------------------
@routes.add("GET", RULES, "Rules for hashtags", moderators_only=True)
def show_rules(node: Node, web: Web, request: Request) -> Response:
    return rules_page(node, web, request, request.query.get("tag", ""))


def rules_page(node: Node, web: Web, request: Request, tag: str, error: str = "") -> Response:
    with node.database.read() as rows:
        listed = tag_views.read_rules(rows)
    return admin_page(
        web, request, "admin_tags.html", error, rules=listed.rules, choices=tag_rule_commands.RULES, tag=tag
    )


@routes.add("POST", RULES, "Set the rule of a hashtag", moderators_only=True)
async def set_rule(node: Node, caller: Caller, web: Web, request: Request) -> Response:
    fields = await web.session_form(request, RULES, "tag_rules")
    tag = fields.get("tag", "")
    try:
        await actions.set_tag_rule(caller, tag, fields.get("rule", ""))
    except Refused as refusal:
        return rules_page(node, web, request, tag, error_text(web, request, refusal))
    return web.redirect(f"{RULES}?{DONE}")


async def suggestions(node: Node, request: Request) -> dict[str, Any]:
    """Return the values of `explore_part.html`: people on the first page, and photos."""
    viewer, cursor = request.viewer, request.query.get("cursor")
    try:
        photos, following = await find_posts(node, viewer, cursor, EXPLORE_LIMIT)
    except Problem:  # the link is old or another user's
        cursor = None
        photos, following = await find_posts(node, viewer, cursor, EXPLORE_LIMIT)
    people: list[FoundPerson] = []
    if cursor is None:
        suggested = await node.get(Explorer).people(viewer)
        node.get(Explorer).note_shown(viewer, [suggestion.user for suggestion in suggested])
        people = await node.database.with_rows(lambda rows: view_people(node, rows, viewer, suggested))
    newest: list[PostView] = []
    if cursor is None and not photos:  # in a club, many follow everybody
        ids = [post for post, _ in node.get(Explorer).trends.trending.newest[:EXPLORE_LIMIT]]
        newest = await node.database.with_rows(lambda rows: view_posts(node, rows, viewer, ids))
    return {"newest": newest, "found_photos": photos, "found_cursor": following, "found_people": people}
