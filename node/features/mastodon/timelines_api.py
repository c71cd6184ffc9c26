"""Timelines, and the other lists of statuses."""

from collections.abc import Callable, Iterable, Iterator
from functools import partial
from heapq import merge
from operator import itemgetter
from typing import Annotated, Final

import msgspec

from node.features.community.lists import newest_page
from node.features.discovery.tag_views import posts_page
from node.features.feeds.tag_rule_commands import not_banned, tag_named
from node.features.mastodon import direct_statuses, status_lists
from node.features.mastodon.paging import Entry, Paging, Slice, read_page, render_page, slice_of
from node.features.mastodon.rendering import Rendering, base_of, rendering_for
from node.features.mastodon.routes import MastodonRoutes
from node.features.mastodon.status_lists import AccountFilter
from node.http.remote_opening import open_user
from node.http.request import Request, Response, render
from node.runtime.node import Node

READ: Final = "read:statuses"
Tags = Annotated[tuple[str, ...], msgspec.Meta(max_length=4)]

routes = MastodonRoutes()


class PublicFilter(Paging, frozen=True):
    """`local` and `only_media` need no fields, because they hold for all posts of these timelines."""

    remote: bool = False  # only posts of other sites, which are in no public timeline


class TagFilter(PublicFilter, frozen=True):
    any: Tags = ()
    all: Tags = ()
    none: Tags = ()


@routes.add("GET", "/api/v1/timelines/home", "The feed", scope=READ)
async def home(node: Node, request: Request, parameters: Paging) -> Response:
    base = base_of(node, request)

    async def read(before: int, count: int) -> Slice:
        return await node.database.with_rows(
            partial(status_lists.home, node, request.viewer, base, before, count)
        )

    return render_page(request, base, await read_page(parameters, read))


@routes.add("GET", "/api/v1/timelines/public", "The public posts of the site", sign_in="optional", scope=READ)
async def public(node: Node, request: Request, parameters: PublicFilter) -> Response:
    if parameters.remote:
        return render([])
    base, lists = base_of(node, request), [partial(newest_page, node, request.viewer, None)]
    read = partial(status_lists.public, node, request.viewer, base, lists, lambda _: True)
    return render_page(request, base, await read_page(parameters, read))


@routes.add(
    "GET", "/api/v1/timelines/tag/<name>", "Public posts with a hashtag", sign_in="optional", scope=READ
)
async def tagged(node: Node, request: Request, parameters: TagFilter, name: str) -> Response:
    with node.database.read() as rows:
        tags = not_banned(rows, filter(None, map(tag_named, (name, *parameters.any))))
    required, excluded = set(map(tag_named, parameters.all)), set(map(tag_named, parameters.none))
    lists = [
        partial(posts_page, node, request.viewer, tag, "newest") for tag in tags if not parameters.remote
    ]
    base = base_of(node, request)
    read = partial(
        status_lists.public,
        node,
        request.viewer,
        base,
        lists,
        lambda own: required <= own and not excluded & own,
    )
    return render_page(request, base, await read_page(parameters, read))


@routes.add(
    "GET",
    "/api/v1/accounts/<id:user_id>/statuses",
    "An account's statuses",
    sign_in="optional",
    scope=READ,
    before=open_user,
)
async def of_account(node: Node, request: Request, parameters: AccountFilter, user_id: int) -> Response:
    base = base_of(node, request)
    read = partial(status_lists.of_account, node, request.viewer, base, user_id, parameters)
    return render_page(request, base, await read_page(parameters, read))


@routes.add("GET", "/api/v1/favourites", "The posts that you like", scope="read:favourites")
async def favourites(node: Node, request: Request, parameters: Paging) -> Response:
    return await _own_list(node, request, parameters, status_lists.favourites, direct_statuses.favourites)


@routes.add("GET", "/api/v1/bookmarks", "Your saved posts", scope="read:bookmarks")
async def bookmarks(node: Node, request: Request, parameters: Paging) -> Response:
    return await _own_list(node, request, parameters, status_lists.bookmarks, direct_statuses.bookmarks)


@routes.add("GET", "/api/v1/scheduled_statuses", "Your scheduled posts", scope=READ)
async def scheduled_statuses(node: Node, request: Request, parameters: Paging) -> Response:
    return await _own_list(node, request, parameters, status_lists.scheduled)


async def _own_list(
    node: Node, request: Request, paging: Paging, *lists: Callable[[Rendering, int], Iterator[Entry]]
) -> Response:
    def entries(rendering: Rendering, before: int) -> Iterable[Entry]:
        return merge(*(listed(rendering, before) for listed in lists), key=itemgetter(0), reverse=True)

    async def read(before: int, count: int) -> Slice:
        return await node.database.with_rows(
            lambda rows: slice_of(entries(rendering_for(node, rows, request), before), count)
        )

    return render_page(request, base_of(node, request), await read_page(paging, read))
