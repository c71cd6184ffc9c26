"""The pages on which people find others: explore with its search, hashtags, and the moderators' rules for
them."""

from functools import partial
from itertools import chain
from typing import Final, get_args
from urllib.parse import quote, urlencode

from cluster.partition.commands import Refused
from cluster.row_cache.exactness import exactness
from node.features.discovery import actions, search_views, tag_posts, tag_views
from node.features.discovery.cards import Cards
from node.features.discovery.explore_views import EXPLORE_LIMIT, PostPages, suggested_people, suggested_posts
from node.features.discovery.explorer import Explorer
from node.features.discovery.name_search import NAMED_KINDS, NamedKind, find_named
from node.features.discovery.result_walk import SearchCursor
from node.features.discovery.search import DATED, Order, ResultKind
from node.features.discovery.search_views import MIXED, authors_shown, from_index
from node.features.discovery.site_index import SiteIndex
from node.features.discovery.text import QUERY_MAX
from node.features.feeds import tag_rule_commands
from node.features.posts.html import PostHtml
from node.http.request import Request, Response
from node.http.request_checks import WEB
from node.http.routes import Routes
from node.http.years import year_end_ms, year_of
from node.runtime.caller import Caller, is_moderator
from node.runtime.node import Node
from node.runtime.problems import Problem
from node.social.visibility import NOBODY
from node.web.admin_shell import DONE, admin_mistake, admin_page
from node.web.lists import list_of
from node.web.mistakes import Mistake
from node.web.shell import Web
from storage.rows import Reader

RULES: Final = "/admin/tags"
POPULAR_TAGS: Final = 20
PHOTOS_BEFORE_PEOPLE: Final = 6  # the people stand between the photos, whose list has no end

routes = Routes(WEB)


@routes.add("GET", "/explore", "Search, and what is popular", sign_in="optional")
async def explore(
    node: Node, caller: Caller, web: Web, html: PostHtml, request: Request, viewer: int
) -> Response:
    if request.query.get("kind") == "pictures":
        query = {name: value for name, value in request.query.items() if name != "kind"}
        return web.redirect(f"/explore/pictures?{urlencode(query)}")
    text = request.query.get("q", "").strip()[:QUERY_MAX]
    if not text:
        return await start_page(node, web, html, request)
    for named_kind in NAMED_KINDS:
        if request.query.get("kind") == named_kind:
            return await named_page(node, web, request, text, named_kind)
    kind = next((name for name in get_args(ResultKind) if name == request.query.get("kind")), None)
    year = year_of(request)
    order = Order.dated_before(year_end_ms(year)) if year else None
    cursors, after = list_of(node, request, search_views.list_name(kind, text, year), SearchCursor)
    limits = {kind: search_views.PAGE} if kind else MIXED
    resolved = await search_views.resolve(caller, text)
    results = await search_views.find(
        node,
        viewer,
        text,
        limits,
        after if kind else None,
        resolved=resolved,
        order=order,
    )
    named = {} if kind else {name: await find_named(node, viewer, text, name) for name in NAMED_KINDS}
    page = partial(
        web.page, request, "explore.html", pieces={"tiles": [html.tiles(results.posts, web.words(request))]},
        text=text, kind=kind, found=results, popular=(), followed=(), cursor=cursors.next(results.after),
        text_max=QUERY_MAX, year=year, has_dates=any(getattr(results, dated) for dated in DATED),
        named=named,
    )  # fmt: skip
    return await node.database.whole(page)


async def named_page(node: Node, web: Web, request: Request, text: str, kind: NamedKind) -> Response:
    cursors, after = list_of(node, request, search_views.list_name(kind, text, None), int)
    results = await find_named(node, request.viewer, text, kind, search_views.PAGE, after)
    page = partial(
        web.page, request, "explore.html", text=text, kind=kind, found=search_views.Found(), popular=(),
        followed=(), cursor=cursors.next(results.after), text_max=QUERY_MAX, year=None, has_dates=False,
        named={kind: results},
    )  # fmt: skip
    return await node.database.whole(page)


async def start_page(node: Node, web: Web, html: PostHtml, request: Request) -> Response:
    """Explore without a search: photos, and on the first page people."""
    explorer, viewer, words = node.get(Explorer), request.viewer, web.words(request)
    popular = await from_index(
        tag_posts.popular_tags(node.get(SiteIndex), 2 * POPULAR_TAGS, for_visitors=viewer == NOBODY)
    )
    circle, candidates = await explorer.circle(viewer), await explorer.candidates()
    pages = PostPages(node, circle, candidates)
    try:
        await pages.open(request.query.get("cursor"))
    except Problem:  # the link is old or another user's
        await pages.open(None)
    choose_people = explorer.people_chooser(circle, candidates) if pages.is_first else lambda _: []

    def page(rows: Reader) -> Response:
        photos, cursor = pages.read(rows, EXPLORE_LIMIT)
        people = suggested_people(node, rows, viewer, choose_people(rows), with_likes=False)
        newest: list[bytes] = []
        if pages.is_first and not photos and not exactness.is_guess:  # in a club, many follow everybody
            post_ids = [post for post, _ in explorer.trends.trending.newest[:EXPLORE_LIMIT]]
            newest = suggested_posts(node, rows, viewer, post_ids)
        followed = tag_rule_commands.not_banned(rows, circle.hashtags)
        others = tag_views.shown_tags(node, rows, popular, {*followed, *tag_rule_commands.all_rules(rows)})
        first = photos[:PHOTOS_BEFORE_PEOPLE] if people else []
        lists = {"newest": newest, "first_photos": first, "people": people, "photos": photos[len(first) :]}
        users = [*(photo.post.author for photo in photos), *(person.user for person in people)]
        cards = Cards(web, words, rows, circle, users)
        pieces = {
            "newest": [html.tiles(newest, words)],
            "first_photos": cards.photos(first),
            "people": cards.people(people),
            "photos": cards.photos(photos[len(first) :]),
        }
        shown = chain(newest, (photo.json for photo in photos), *(person.posts for person in people))
        response = web.page(
            request, "explore.html", rows=rows, pieces=pieces, has=lists, found_cursor=cursor, text="",
            kind=None, found=search_views.Found(), text_max=QUERY_MAX, followed=followed,
            popular=others[:POPULAR_TAGS],
            indexable=web.is_indexable(request, authors_shown(shown), rows),
        )  # fmt: skip
        # Only a run that has missed no row gets here.
        explorer.note_shown(viewer, [*(photo.id for photo in photos), *(person.user for person in people)])
        return response

    return await node.database.with_rows(page)


# --- hashtags ------------------------------------------------------------------------------------------
@routes.add("GET", "/tags/<name>", "The posts with a hashtag", sign_in="optional")
async def tag_page(
    node: Node, web: Web, html: PostHtml, request: Request, viewer: int, name: str
) -> Response:
    tag = tag_views.require_tag(node, name)
    order: tag_posts.Order = "most_liked" if request.query.get("sort") == "most_liked" else "newest"
    cursors, after = list_of(node, request, f"tags/{order}/{tag}", tag_views.TagCursor)
    posts, last = await tag_views.sorted_page(node, viewer, tag, order, after, tag_views.PAGE)
    details, has_count = await tag_views.tag_details(node, viewer, tag)
    moderates = request.signed is not None and is_moderator(request.signed)

    def page(rows: Reader) -> Response:
        return web.page(
            request, "tag.html", rows=rows, pieces={"tiles": [html.tiles(posts, web.words(request))]},
            tag=details, empty=not posts, order=order, cursor=cursors.next(last), moderates=moderates,
            has_count=has_count, indexable=web.is_indexable(request, authors_shown(posts), rows),
        )  # fmt: skip

    return await node.database.with_rows(page)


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


def rules_page(
    node: Node, web: Web, request: Request, tag: str, error: Mistake | None = None, rule: str = ""
) -> Response:
    with node.database.read() as rows:
        listed = tag_views.read_rules(rows)
    return admin_page(
        web,
        request,
        "admin_tags.html",
        error,
        rules=listed.rules,
        choices=tag_rule_commands.RULES,
        tag=tag,
        rule=rule,
    )


@routes.add("POST", RULES, "Set the rule of a hashtag", moderators_only=True)
async def set_rule(node: Node, caller: Caller, web: Web, request: Request) -> Response:
    fields = await web.session_form(request, RULES, "tag_rules")
    tag = fields.get("tag", "")
    try:
        await actions.set_tag_rule(caller, tag, fields.get("rule", ""))
    except (Refused, Problem) as refusal:
        error = admin_mistake(
            web.words(request), refusal, fields, tag="tag_rule_wrong", conflict="admin_limit_reached"
        )
        return rules_page(node, web, request, tag, error, fields.get("rule", ""))
    return web.redirect(f"{RULES}?{DONE}")
