"""Search, hashtags, trends and suggestions."""

import re
from typing import Any, Final
from urllib.parse import quote, unquote

import msgspec

from node.features.discovery import actions, followed_tag_commands
from node.features.discovery.explore_views import view_hashtags, view_posts
from node.features.discovery.explorer import Explorer
from node.features.discovery.search import Kind
from node.features.discovery.search_views import UNRESOLVED, find, resolve
from node.features.discovery.tag_views import require_tag
from node.features.discovery.text import QUERY_MAX
from node.features.feeds.tag_rule_commands import tag_named
from node.features.follows.reads import directory
from node.features.mastodon.account_reads import user_at
from node.features.mastodon.entities import Account
from node.features.mastodon.people_views import suggested_statuses
from node.features.mastodon.rendering import Rendering, base_of, rendering_for
from node.features.mastodon.routes import MastodonRoutes
from node.features.mastodon.status_ids import Target
from node.http.callers import caller_of
from node.http.request import Request, Response, render
from node.runtime.caller import Caller
from node.runtime.node import Node
from node.runtime.remote_lookup import Resolved
from node.social.people import NOBODY
from storage.rows import Reader

routes = MastodonRoutes()

RESULTS_MAX: Final = 200  # of all pages of a search
KIND_OF: Final[dict[str, Kind]] = {"accounts": "people", "hashtags": "tags", "statuses": "posts"}
PERIOD: Final = "week"  # of trends
_POST_PATH: Final = re.compile(r"/p/([0-9]{1,18}[0-9]?)/?(?:\?[^#]*)?(?:#comment-([0-9]{1,19})|#.*)?")
_NAME_PATH: Final = re.compile(r"/(@|tags/)([^/?#]+)/?(?:[?#].*)?")


class Window(msgspec.Struct, frozen=True):
    limit: int = 0
    offset: int = 0

    def part(self, usual: int = 20) -> slice:
        start = min(max(self.offset, 0), RESULTS_MAX)
        return slice(start, min(start + (min(self.limit, 80) if self.limit > 0 else usual), RESULTS_MAX))


class Search(Window, frozen=True):
    q: str = ""
    type: str = ""
    following: bool = False
    account_id: str = ""
    resolve: bool = False  # fetch an unknown handle; URLs are always fetched


class _Author(msgspec.Struct, frozen=True):
    id: str


class _Post(msgspec.Struct, frozen=True):
    """The fields of a `PostView` that are needed here."""

    id: str
    user: _Author


# --- search --------------------------------------------------------------------------------------------
@routes.add("GET", "/api/v2/search", "Search, or resolve a URL", sign_in="optional", scope="read:search")
async def search(node: Node, request: Request, parameters: Search) -> Response:
    return render(await _search(node, request, parameters, parameters.type))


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
        limit = RESULTS_MAX if query.following or query.account_id else part.stop
        limits = {kind: limit for name, kind in KIND_OF.items() if only not in KIND_OF or only == name}
        words = f"@{user_at(text, base)}" if user_at(text, base) != text else text
        matches = await find(node, request.viewer, words[:QUERY_MAX], limits, resolved=resolved)
        posts = [msgspec.json.decode(post, type=_Post) for post in matches.posts]
        post_ids = [int(post.id) for post in posts if query.account_id in ("", post.user.id)]
        with node.database.read() as rows:
            rendering = rendering_for(node, rows, request)
            results = {
                "accounts": [
                    rendering.account(user)
                    for user in matches.people
                    if user.followed_by_me or not query.following
                ],
                "hashtags": [_tag(rendering, tag.name) for tag in matches.tags],
                "statuses": suggested_statuses(rendering, post_ids),
            }
    return {name: results.get(name, [])[part] if only in ("", name) else [] for name in KIND_OF}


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
    return {"hashtags": [_tag(rendering, tag)]} if tag else {}


def _resolved(rendering: Rendering, resolved: Resolved) -> dict[str, list[Any]]:
    status = rendering.target(Target(resolved.post, resolved.comment)) if resolved.post else None
    return {
        "accounts": rendering.accounts([resolved.user] if resolved.user else [], lists=False),
        "statuses": [] if status is None else [status],
    }


# --- hashtags ------------------------------------------------------------------------------------------
def _tag(rendering: Rendering, name: str) -> dict[str, Any]:
    tag: dict[str, Any] = {
        "name": name,
        "url": f"{rendering.base}/tags/{quote(name, safe='')}",
        "history": [],
    }
    if rendering.viewer != NOBODY:
        tag["following"] = followed_tag_commands.follows(rendering.rows, rendering.viewer, name)
    return tag


def _render_tag(node: Node, request: Request, name: str) -> Response:
    with node.database.read() as rows:
        return render(_tag(rendering_for(node, rows, request), name))


@routes.add("GET", "/api/v1/tags/<name>", "A hashtag", sign_in="optional", scope="read:statuses read:follows")
def show_tag(node: Node, request: Request, name: str) -> Response:
    return _render_tag(node, request, require_tag(node, name))


@routes.add("POST", "/api/v1/tags/<name>/follow", "Follow a hashtag", scope="write:follows")
async def follow_tag(node: Node, request: Request, caller: Caller, name: str) -> Response:
    await actions.follow_tag(caller, name)
    return _render_tag(node, request, tag_named(name))


@routes.add("POST", "/api/v1/tags/<name>/unfollow", "Stop following a hashtag", scope="write:follows")
async def unfollow_tag(node: Node, request: Request, caller: Caller, name: str) -> Response:
    await actions.unfollow_tag(caller, name)
    return _render_tag(node, request, tag_named(name))


@routes.add("GET", "/api/v1/followed_tags", "All followed hashtags", scope="read:follows")
def followed_tags(node: Node, rows: Reader, request: Request) -> Response:
    rendering = rendering_for(node, rows, request)
    return render([_tag(rendering, name) for name in followed_tag_commands.read(rows, request.viewer)])


# --- trends and suggestions ----------------------------------------------------------------------------
@routes.add("GET", "/api/v1/trends", "Popular hashtags", sign_in="optional", scope="read:statuses")
@routes.add("GET", "/api/v1/trends/tags", "Popular hashtags", sign_in="optional", scope="read:statuses")
async def trending_tags(node: Node, request: Request, parameters: Window) -> Response:
    trending = await node.get(Explorer).trends.current()
    with node.database.read() as rows:
        rendering, tags = rendering_for(node, rows, request), view_hashtags(rows, trending.hashtags[PERIOD])
        return render([_tag(rendering, tag.name) for tag in tags[parameters.part(10)]])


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


@routes.add(
    "GET", "/api/v1/directory", "The newest public accounts", sign_in="optional", scope="read:accounts"
)
def newest_accounts(node: Node, rows: Reader, request: Request, parameters: Window) -> Response:
    part, rendering = parameters.part(40), rendering_for(node, rows, request)
    page = directory(rows, node.partitions, request.viewer, None, part.stop, node.avatar_url)
    return render([rendering.account(user) for user in page.users[part]])
