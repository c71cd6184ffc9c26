"""Search, hashtags, trends and suggestions."""

import re
from collections.abc import Sequence
from typing import Any, Final, Literal
from urllib.parse import quote, unquote

import msgspec

from node.features.accounts.directory import find_followed, latest_authors
from node.features.discovery import actions, followed_tag_commands
from node.features.discovery.explore_views import view_hashtags, view_posts
from node.features.discovery.explorer import Explorer
from node.features.discovery.search import Kind, Order
from node.features.discovery.search_views import UNRESOLVED, find, resolve, visible_posts
from node.features.discovery.site_index import SiteIndex
from node.features.discovery.tag_views import require_tag
from node.features.discovery.text import QUERY_MAX
from node.features.feeds.tag_rule_commands import not_banned, tag_named
from node.features.follows.reads import directory
from node.features.mastodon.account_reads import user_at
from node.features.mastodon.entities import Account
from node.features.mastodon.paging import TOP, Paging, add_link
from node.features.mastodon.people_views import suggested_statuses
from node.features.mastodon.rendering import Rendering, base_of, rendering_for
from node.features.mastodon.routes import MastodonRoutes
from node.features.mastodon.site_numbers import tag_histories
from node.features.mastodon.status_ids import Target
from node.http.callers import caller_of
from node.http.request import Request, Response, render
from node.runtime.caller import Caller
from node.runtime.node import Node
from node.runtime.remote_lookup import Resolved
from node.social.feature_levels import Level
from node.social.people import NOBODY, user_views
from storage.rows import Reader

routes = MastodonRoutes()

RESULTS_MAX: Final = 200  # of all pages that `offset` reaches, because each reads the earlier ones too
KIND_OF: Final[dict[str, Kind]] = {"accounts": "people", "hashtags": "tags", "statuses": "posts"}
PERIOD: Final = "week"  # of trends
_POST_PATH: Final = re.compile(r"/p/([0-9]{1,18}[0-9]?)/?(?:\?[^#]*)?(?:#comment-([0-9]{1,19})|#.*)?")
_AUTHOR: Final = re.compile(r"(?<!\S)from:(\S+)")  # apps add it to search the posts of a profile
_NAME_PATH: Final = re.compile(r"/(@|tags/)([^/?#]+)/?(?:[?#].*)?")


class Window(msgspec.Struct, frozen=True):
    limit: int = 0
    offset: int = 0

    def part(self, usual: int = 20) -> slice:
        start = min(max(self.offset, 0), RESULTS_MAX)
        return slice(start, min(start + (min(self.limit, 80) if self.limit > 0 else usual), RESULTS_MAX))


class Search(Window, frozen=True):
    q: str = ""
    type: Literal["accounts", "hashtags", "statuses"] | None = None
    following: bool = False
    account_id: str = ""
    resolve: bool = False  # fetch an unknown handle; URLs are always fetched
    exclude_unreviewed: bool = False  # hashtags that moderators keep out of suggestions
    max_id: str = ""
    min_id: str = ""


class Directory(Window, frozen=True):
    """`local` needs no field, because the directory has no accounts of other servers."""

    order: Literal["new", "active"] = "new"


class _Author(msgspec.Struct, frozen=True):
    id: str


class _Post(msgspec.Struct, frozen=True):
    """The fields of a `PostView` that are needed here."""

    id: str
    user: _Author


# --- search --------------------------------------------------------------------------------------------
@routes.add("GET", "/api/v2/search", "Search, or resolve a URL", sign_in="optional", scope="read:search")
async def search(node: Node, request: Request, parameters: Search) -> Response:
    return render(await _search(node, request, parameters, parameters.type or ""))


@routes.add("GET", "/api/v1/accounts/search", "Search accounts", scope="read:accounts")
async def search_accounts(node: Node, request: Request, parameters: Search) -> Response:
    return render((await _search(node, request, parameters, "accounts"))["accounts"])


async def _search(node: Node, request: Request, query: Search, only: str) -> dict[str, list[Any]]:
    text, part, base = query.q.strip(), query.part(), base_of(node, request)
    is_url = text.startswith(("https://", "http://"))
    resolved = await resolve(caller_of(node, request), text) if is_url or query.resolve else UNRESOLVED
    if is_url:
        with node.database.read() as rows:
            rendering = rendering_for(node, rows, request)
            results = _resolve(rendering, text.removeprefix(base)) or _resolved(rendering, resolved)
    else:
        results = await _matches(node, request, query, only, resolved)
    page = {name: results.get(name, [])[part] if only in ("", name) else [] for name in KIND_OF}
    return page | {"hashtags": await _tags(node, request, page["hashtags"])}


async def _matches(
    node: Node, request: Request, query: Search, only: str, resolved: Resolved
) -> dict[str, list[Any]]:
    """Return the best matches. Statuses are newest first, because apps page them by the last id."""
    text, base = _AUTHOR.sub("", query.q).strip(), base_of(node, request)
    bounds = Paging(max_id=query.max_id, min_id=query.min_id)
    author = await node.database.with_rows(lambda rows: _author(node, rows, request, query))
    is_ordered = node.get(SiteIndex).answers_from(Level.VERSION_1_3)
    limits = {
        kind: RESULTS_MAX if query.following or (kind == "posts" and not is_ordered) else query.part().stop
        for name, kind in KIND_OF.items()
        if only in ("", name)
    }
    words = f"@{user_at(text, base)}" if user_at(text, base) != text else text
    suggests = query.exclude_unreviewed or (only == "accounts" and not query.resolve)  # apps complete a name
    matches = await find(
        node, request.viewer, words[:QUERY_MAX], limits, suggests=suggests, resolved=resolved,
        with_uploads=False, order=Order("status", (bounds.before, 0), author) if is_ordered else None,
    )  # fmt: skip
    posts = [msgspec.json.decode(post, type=_Post) for post in matches.posts]
    within = range(bounds.after + 1, bounds.before)

    def results(rows: Reader) -> dict[str, list[Any]]:
        rendering = rendering_for(node, rows, request)
        post_ids = [int(post.id) for post in posts if author in (None, int(post.user.id))]
        visible = list(visible_posts(node, rows, request.viewer, post_ids))
        statuses = {post.id: status for post, status in rendering.admitted(visible)}
        people = [user for user in matches.people if user.followed_by_me or not query.following]
        if query.following and "people" in limits and text and request.viewer != NOBODY:
            # Strangers may fill the best matches.
            named = find_followed(node, rows, request.viewer, words, query.part().stop)
            people = list({user.id: user for user in (*people, *named)}.values())
        return {
            "accounts": [rendering.account(user) for user in people],
            "hashtags": [tag.name for tag in matches.tags],
            "statuses": [statuses[status] for status in sorted(statuses, reverse=True) if status in within],
        }

    return await node.database.with_rows(results)


def _author(node: Node, rows: Reader, request: Request, query: Search) -> int | None:
    """Return whose posts are searched: NOBODY for an unknown account, and None for everybody's."""
    if query.account_id:
        return min(int(query.account_id), TOP) if re.fullmatch("[0-9]{1,19}", query.account_id) else NOBODY
    if (named := _AUTHOR.search(query.q)) is None:
        return None
    name = user_at(named[1], base_of(node, request))
    return request.viewer if name == "me" else node.find_user(rows, name) or NOBODY


def _resolve(rendering: Rendering, path: str) -> dict[str, list[Any]]:
    """Return what a page of this site shows."""
    if match := _POST_PATH.fullmatch(path):
        post, comment = int(match[1]), int(match[2] or 0)
        if max(post, comment) >> 63:
            return {}
        status = rendering.comment(post, comment) if comment else rendering.post(post)
        return {} if status is None else {"statuses": [status]}
    if (match := _NAME_PATH.fullmatch(path)) and match[1] == "@":
        user = rendering.node.find_user(rendering.rows, match[2])
        return {"accounts": rendering.accounts([user] if user else [], lists=False)}
    tag = tag_named(unquote(match[2])) if match else ""
    return {"hashtags": list(not_banned(rendering.rows, [tag]))} if tag else {}


def _resolved(rendering: Rendering, resolved: Resolved) -> dict[str, list[Any]]:
    status = rendering.target(Target(resolved.post, resolved.comment)) if resolved.post else None
    return {
        "accounts": rendering.accounts([resolved.user] if resolved.user else [], lists=False),
        "statuses": [] if status is None else [status],
    }


# --- hashtags ------------------------------------------------------------------------------------------
async def _tags(node: Node, request: Request, names: Sequence[str]) -> list[dict[str, Any]]:
    base, viewer = base_of(node, request), request.viewer
    histories = await tag_histories(node, names, for_visitors=viewer == NOBODY)
    with node.database.read() as rows:
        return [
            {
                "name": name,
                "url": f"{base}/tags/{quote(name, safe='')}",
                "history": histories[name],
                **(
                    {}
                    if viewer == NOBODY
                    else {"following": followed_tag_commands.follows(rows, viewer, name)}
                ),
            }
            for name in names
        ]


async def _render_tag(node: Node, request: Request, name: str) -> Response:
    return render((await _tags(node, request, [name]))[0])


@routes.add("GET", "/api/v1/tags/<name>", "A hashtag", sign_in="optional", scope="read:statuses read:follows")
async def show_tag(node: Node, request: Request, name: str) -> Response:
    return await _render_tag(node, request, require_tag(node, name))


@routes.add("POST", "/api/v1/tags/<name>/follow", "Follow a hashtag", scope="write:follows")
async def follow_tag(node: Node, request: Request, caller: Caller, name: str) -> Response:
    await actions.follow_tag(caller, name)
    return await _render_tag(node, request, tag_named(name))


@routes.add("POST", "/api/v1/tags/<name>/unfollow", "Stop following a hashtag", scope="write:follows")
async def unfollow_tag(node: Node, request: Request, caller: Caller, name: str) -> Response:
    await actions.unfollow_tag(caller, name)
    return await _render_tag(node, request, tag_named(name))


@routes.add("GET", "/api/v1/followed_tags", "Followed hashtags", scope="read:follows")
async def followed_tags(node: Node, request: Request, parameters: Paging) -> Response:
    """`max_id` is the number of hashtags that are left, so unfollowing one of a page skips none."""
    parameters.require_downwards()
    with node.database.read() as rows:
        names = followed_tag_commands.read(rows, request.viewer)
    left, count = names[max(0, len(names) - parameters.before) :], parameters.count(len(names), len(names))
    add_link(request, base_of(node, request), len(left[count:]), None)
    return render(await _tags(node, request, left[:count]))


# --- trends and suggestions ----------------------------------------------------------------------------
@routes.add("GET", "/api/v1/trends", "Popular hashtags", sign_in="optional", scope="read:statuses")
@routes.add("GET", "/api/v1/trends/tags", "Popular hashtags", sign_in="optional", scope="read:statuses")
async def trending_tags(node: Node, request: Request, parameters: Window) -> Response:
    trending = await node.get(Explorer).trends.current()
    with node.database.read() as rows:
        tags = view_hashtags(node, rows, trending, PERIOD, request.viewer)
    return render(await _tags(node, request, [tag.name for tag in tags[parameters.part(10)]]))


@routes.add("GET", "/api/v1/trends/statuses", "Popular posts", sign_in="optional", scope="read:statuses")
async def trending_statuses(node: Node, request: Request, parameters: Window) -> Response:
    trending = await node.get(Explorer).trends.current()
    post_ids = [trend.post for trend in trending.posts[PERIOD][:RESULTS_MAX]]

    def statuses(rows: Reader) -> Response:
        part = parameters.part()  # apps count the offset in posts that they have got
        shown = view_posts(node, rows, request.viewer, post_ids)[part]
        return render(
            suggested_statuses(rendering_for(node, rows, request), [int(post.id) for post in shown])
        )

    return await node.database.with_rows(statuses)


@routes.add("GET", "/api/v1/suggestions", "Accounts to follow", scope="read:accounts")
async def suggestions_v1(node: Node, request: Request, parameters: Window) -> Response:
    return render(await _suggested(node, request, parameters))


@routes.add("GET", "/api/v2/suggestions", "Accounts to follow", scope="read:accounts")
async def suggestions_v2(node: Node, request: Request, parameters: Window) -> Response:
    accounts = await _suggested(node, request, parameters)
    return render(
        [{"source": "global", "sources": ["most_interactions"], "account": account} for account in accounts]
    )


async def _suggested(node: Node, request: Request, window: Window) -> list[Account]:
    users = [suggestion.user for suggestion in await node.get(Explorer).people(request.viewer)][
        window.part(40)
    ]
    return await node.database.with_rows(lambda rows: rendering_for(node, rows, request).accounts(users))


@routes.add("GET", "/api/v1/directory", "Public accounts", sign_in="optional", scope="read:accounts")
def public_accounts(node: Node, rows: Reader, request: Request, parameters: Directory) -> Response:
    part, rendering, viewer = parameters.part(40), rendering_for(node, rows, request), request.viewer
    page = directory(rows, node.partitions, viewer, None, part.stop, node.avatar_url)
    users = list(page.users)
    if page.after is not None and (missing := part.stop - len(users)):  # A page has half of RESULTS_MAX.
        users += directory(rows, node.partitions, viewer, page.after, missing, node.avatar_url).users
    if parameters.order == "active":  # accounts without posts come last
        authors = latest_authors(node, rows, RESULTS_MAX, for_visitors=request.viewer == NOBODY)
        views = user_views(rows, authors, viewer, node.avatar_url, with_retired=False)
        active = [user for user in views if not user.muted_by_me]
        users = active + [user for user in users if int(user.id) not in authors]
    return render([rendering.account(user) for user in users[part]])
