"""Search for people, posts, albums, groups, contests, hashtags, places, comments and pictures."""

from collections.abc import Mapping
from typing import Annotated, Any, Final, Literal

import msgspec
from msgspec import Meta

from node.features.albums.views import AlbumView
from node.features.booking.coming import ComingEvent
from node.features.discovery.name_search import NAMED_KINDS, NamedKind, NamedResult, find_named
from node.features.discovery.picture_results import PictureFilter, PictureFinder, PictureOutcome, PictureView
from node.features.discovery.result_walk import SearchCursor
from node.features.discovery.search import Kind, Order, ResultKind
from node.features.discovery.search_views import (
    MIXED,
    PAGE,
    PlaceView,
    TagView,
    find,
    list_name,
    resolve,
)
from node.features.discovery.text import QUERY_MAX
from node.features.posts.reads import CommentView
from node.features.posts.views import PostView
from node.http.app_scopes import allows
from node.http.pagination import ListCursors
from node.http.problems import Body, optional_id
from node.http.request import Request, Response, render
from node.http.routes import Routes
from node.http.years import YearQuery, year_end_ms
from node.runtime.caller import Caller
from node.runtime.node import Node
from node.runtime.problems import Problem
from node.social.people import NOBODY, UserView

SUGGESTED: Final[dict[Kind, int]] = {"people": 5, "tags": 5, "places": 3}
NOTHING: Final = {
    **dict.fromkeys((*MIXED, *NAMED_KINDS, "pictures"), ()), "picture_search": None, "next_cursor": None,
}  # fmt: skip

routes = Routes("search")

SearchText = Annotated[str, Meta(max_length=QUERY_MAX)]


class SearchQuery(YearQuery, frozen=True):
    """With a `year`, posts, comments, albums and events are ordered by their dates."""

    q: SearchText = ""
    # None: the first results of each kind but pictures.
    kind: Literal[ResultKind, NamedKind, "pictures"] | None = None
    album_id: str | None = None  # these three only with the kind "pictures"
    user_id: str | None = None
    loose: bool = False  # with less likely matches


class SuggestionQuery(Body, frozen=True):
    q: SearchText = ""  # what has been typed so far


class SearchResults(msgspec.Struct, frozen=True):
    """The best results first."""

    people: tuple[UserView, ...]
    tags: tuple[TagView, ...]
    places: tuple[PlaceView, ...]
    posts: tuple[PostView, ...]
    comments: tuple[CommentView, ...]
    albums: tuple[AlbumView, ...]
    events: tuple[ComingEvent, ...]  # also past ones
    pictures: tuple[PictureView, ...]  # by what they show
    picture_search: PictureOutcome | None  # None for other kinds
    next_cursor: str | None  # only of a search for one kind
    unfinished: tuple[Literal[ResultKind, NamedKind], ...] = ()  # a search for one of these may find more
    groups: tuple[NamedResult, ...] = ()  # these two only for members, newest first
    contests: tuple[NamedResult, ...] = ()


class Suggestions(msgspec.Struct, frozen=True):
    people: tuple[UserView, ...]
    tags: tuple[TagView, ...]
    places: tuple[PlaceView, ...]


@routes.add(
    "GET", "/v1/search", "Search people, posts, albums, events, groups, contests and more, or one `kind`",
    query=SearchQuery, answers={200: SearchResults}, sign_in="optional",
    problems=("invalid_cursor", "not_found", "unavailable"),
)  # fmt: skip
async def search_all(
    node: Node, request: Request, caller: Caller, viewer: int, query: SearchQuery
) -> Response:
    within = PictureFilter(optional_id("album_id", query.album_id), optional_id("user_id", query.user_id))
    if query.kind == "pictures":
        if query.year:
            raise Problem("invalid_field", "year cannot be combined with kind=pictures")
        request.end_turn()
        pictures = await node.get(PictureFinder).described(
            caller, query.q, within, is_loose=query.loose, cursor=query.cursor, limit=query.limit or PAGE
        )
        return render({**NOTHING, **msgspec.structs.asdict(pictures)})
    if query.loose or within != PictureFilter():
        raise Problem("invalid_field", "album_id, user_id and loose need kind=pictures")
    cursors = ListCursors(node.cursors, list_name(query.kind, query.q, query.year), viewer)
    # Apps need the same scope as for the routes of events, groups and contests.
    member = viewer if request.signed is None or allows(request.signed, "read") else NOBODY
    if query.kind == "groups" or query.kind == "contests":
        start = cursors.position(query.cursor, int)
        named, last = await find_named(node, member, query.q, query.kind, query.limit or PAGE, start)
        unfinished = [query.kind] if last else []
        return render(
            {**NOTHING, query.kind: named, "unfinished": unfinished, "next_cursor": cursors.next(last)}
        )
    after = cursors.position(query.cursor, SearchCursor) if query.kind else None
    limits: Mapping[Kind, int] = {query.kind: query.limit or PAGE} if query.kind else MIXED
    if member != viewer:
        limits = {kind: limit for kind, limit in limits.items() if kind != "events"}
    resolved = await resolve(caller, query.q)
    order = Order.dated_before(year_end_ms(query.year)) if query.year else None
    results = await find(node, viewer, query.q, limits, after, resolved=resolved, order=order)
    shown: dict[str, Any] = {name: getattr(results, name) for name in MIXED}
    shown |= {"posts": [msgspec.Raw(post) for post in results.posts], "unfinished": [*results.unfinished]}
    for kind in () if query.kind else NAMED_KINDS:
        shown[kind], last = await find_named(node, member, query.q, kind)
        shown["unfinished"] += [kind] if last else []
    return render({**NOTHING, **shown, "next_cursor": cursors.next(results.after)})


@routes.add(
    "GET", "/v1/search/suggestions", "People, hashtags and places, while somebody types",
    query=SuggestionQuery, answers={200: Suggestions}, sign_in="optional", problems=("unavailable",),
)  # fmt: skip
async def suggest(node: Node, viewer: int, query: SuggestionQuery) -> Response:
    results = await find(node, viewer, query.q, SUGGESTED, suggests=True)
    return render(Suggestions(tuple(results.people), tuple(results.tags), tuple(results.places)))
