"""The pages that show albums. That of one photo is the page of its post (`home/pages.py`)."""

from typing import Any, Final

from cluster.members.meta_rows import usable_level
from cluster.partition.commands import Refused
from node.features.album_access.embed_reads import is_album_embeddable
from node.features.album_access.reads import Listed
from node.features.album_access.rows import require_album, require_own_album
from node.features.albums import consent_actions
from node.features.albums.album_html import wall_values
from node.features.albums.commands import TITLE_MAX
from node.features.albums.link_previews import graph_of_album
from node.features.albums.list_reads import CURSOR, site_albums, user_albums, year_start
from node.features.albums.page_parts import ALBUM, ALBUMS
from node.features.albums.tree_reads import children_page
from node.features.albums.views import people_on_cards, view_album, view_awaited_authors, view_covers
from node.http.pagination import PAGE_LIMIT
from node.http.request import Request, Response
from node.http.request_checks import WEB
from node.http.routes import Routes
from node.http.years import year_of
from node.runtime.caller import Caller
from node.runtime.node import ForMainProcess, Node, ReadNode
from node.social.feature_levels import Level
from node.social.visibility import account_choices
from node.web.lists import list_of, user_named
from node.web.shell import Web
from storage.rows import Reader

NAMED_AUTHORS: Final = 3  # of those who have yet to agree, on the album's page

routes = Routes(WEB)


@routes.add("GET", ALBUMS, "The albums of this site", sign_in="optional")
def albums_page(node: ReadNode, web: Web, request: Request, rows: Reader, viewer: int) -> Response:
    cursors, after = list_of(node, request, "albums", CURSOR)
    year = year_of(request)
    after = after or year_start(year)
    albums, last = site_albums(rows, range(node.partitions), viewer, after, PAGE_LIMIT, tops=not year)
    views = view_covers(node, rows, albums, viewer)
    return web.page(
        request, "albums.html", rows=rows, albums=views, cursor=cursors.next(last), user=None, year=year
    )


@routes.add("GET", "/@<username>/albums", "A user's albums", sign_in="optional")
def user_albums_page(
    node: ReadNode, web: Web, request: Request, rows: Reader, viewer: int, username: str
) -> Response:
    user = user_named(node, rows, viewer, username)
    cursors, after = list_of(node, request, f"albums/{user.id}", CURSOR)
    year = year_of(request)
    after = after or year_start(year)
    albums, last = user_albums(rows, int(user.id), viewer, after, PAGE_LIMIT, tops=not year)
    views = view_covers(node, rows, albums, viewer)
    return web.page(
        request, "albums.html", rows=rows, albums=views, cursor=cursors.next(last), user=user, year=year,
        indexable=web.is_indexable(request, people_on_cards(views), rows),
    )  # fmt: skip


@routes.add("GET", ALBUM, "An album and its photos", sign_in="optional")
def album_page(
    node: ReadNode, web: Web, request: Request, rows: Reader, viewer: int, album_id: int
) -> Response:
    listed = album_id, require_album(rows, album_id, viewer)
    album, wall = view_album(node, rows, album_id, viewer), wall_values(node, request, rows, listed, viewer)
    is_start = not (request.query.get("cursor") or wall["by"] or wall["select"])
    children = _children(node, request, rows, listed, viewer) if is_start else {"children": ()}
    shown = [album.owner, *(album.contributors or ()), *wall["photographers"]]
    shown += people_on_cards(children["children"])
    awaited = None
    if wall["awaits_consent"] and viewer == listed[1].owner:
        awaited = view_awaited_authors(node, rows, listed, None, NAMED_AUTHORS)
    is_embeddable = node.site.view().is_embeddable and is_album_embeddable(rows, listed[1])
    return web.page(
        request, "album.html", rows=rows, album=album, at=f"{ALBUMS}/{album_id}", **wall, **children,
        awaited=awaited, embed_url=f"{web.base(request)}{ALBUMS}/{album_id}" if is_embeddable else "",
        featuring=_featuring(rows, listed, viewer), indexable=web.is_indexable(request, shown, rows),
        og=graph_of_album(node, rows, web.base(request), listed, viewer), has_photos=bool(listed[1].photos),
        may_list=bool(album.reach and album.reach.unlisted) and _has_listings(node),
    )  # fmt: skip


@routes.add("GET", f"{ALBUM}/albums", "The albums in an album", sign_in="optional")
def child_albums_page(
    node: ReadNode, web: Web, request: Request, rows: Reader, viewer: int, album_id: int
) -> Response:
    children = _children(node, request, rows, (album_id, require_album(rows, album_id, viewer)), viewer)
    album = view_album(node, rows, album_id, viewer)
    return web.page(
        request, "album_children.html", rows=rows, album=album, **children,
        indexable=web.is_indexable(request, [album.owner, *people_on_cards(children["children"])], rows),
    )  # fmt: skip


def _children(node: ReadNode, request: Request, rows: Reader, listed: Listed, viewer: int) -> dict[str, Any]:
    cursors, after = list_of(node, request, f"children/{listed[0]}", int)
    albums, last = children_page(rows, listed, viewer, after, PAGE_LIMIT)
    return {"children": view_covers(node, rows, albums, viewer), "more_children": cursors.next(last)}


def _featuring(rows: Reader, listed: Listed, viewer: int) -> str:
    """Return what the menu offers about the owner's profile: "set", "clear" or nothing."""
    if viewer != listed[1].owner or usable_level(rows) < Level.VERSION_1_3:
        return ""
    return "clear" if account_choices(rows, viewer).featured_album == listed[0] else "set"


def _has_listings(node: ReadNode) -> bool:
    if not isinstance(node, Node):
        raise ForMainProcess  # only that knows the cluster's level
    return node.database.level >= Level.VERSION_1_2


@routes.add("GET", f"{ALBUM}/consent", "The authors who have yet to agree to all who see your album")
def awaited_authors_page(
    node: ReadNode, web: Web, request: Request, rows: Reader, viewer: int, album_id: int
) -> Response:
    album = require_own_album(rows, album_id, viewer)
    cursors, after = list_of(node, request, f"consent/{album_id}", int)
    authors, last = view_awaited_authors(node, rows, (album_id, album), after, PAGE_LIMIT)
    return web.page(
        request, "album_consent.html", rows=rows, album=album, at=f"{ALBUMS}/{album_id}", authors=authors,
        cursor=cursors.next(last),
    )  # fmt: skip


@routes.add("POST", f"{ALBUM}/consent", "Show your uploads to all who see the album now", publishes=True)
async def agree(caller: Caller, web: Web, request: Request, album_id: int) -> Response:
    page = f"{ALBUMS}/{album_id}"
    fields = await web.session_form(request, page, "go_back")
    version, for_guests = fields.get("version", "")[:TITLE_MAX], fields.get("for_guests") == "true"
    try:
        await consent_actions.agree_to_reach(caller, album_id, version, for_guests=for_guests)
    except Refused as refusal:
        if refusal.code != "conflict":  # otherwise the page asks again, with the new reach
            raise
    return web.redirect(page)


@routes.add("POST", f"{ALBUM}/full-size", "Show your earlier uploads in all sizes", publishes=True)
async def agree_to_all_sizes(caller: Caller, web: Web, request: Request, album_id: int) -> Response:
    page = f"{ALBUMS}/{album_id}"
    await web.session_form(request, page, "go_back")
    await consent_actions.agree_to_full_size(caller, album_id, agrees=True)
    return web.redirect(page)


@routes.add("POST", f"{ALBUM}/listing", "Show your earlier uploads in feeds and the search", publishes=True)
async def agree_to_feeds(caller: Caller, web: Web, request: Request, album_id: int) -> Response:
    page = f"{ALBUMS}/{album_id}"
    await web.session_form(request, page, "go_back")
    await consent_actions.agree_to_listing(caller, album_id, agrees=True)
    return web.redirect(page)
