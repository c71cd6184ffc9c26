"""Pages for people with a guest link. They need no account, and work without scripts.

The pages ignore whether somebody is signed in, and read posts as GUESTS. For a link with a password, a cookie
remembers for some hours that it was right; browsers send it only to the pages of this link.

Search engines may not list the pages. Like all pages, they send no referrer to other sites, so a link to
another site does not reveal the address.
"""

import re
from collections.abc import Iterator
from functools import partial
from itertools import islice
from typing import Any, Final, NamedTuple

import msgspec

from cluster.clock import now_ms, now_s
from cluster.partition.commands import Refused
from node.blobs.receiver import TooLarge, UploadReceiver
from node.features.album_access.reads import Listed
from node.features.album_access.rows import Album, find_album_link, link_holder, require_album
from node.features.album_access.tree_rows import included_links
from node.features.albums.album_html import wall_values
from node.features.albums.photographers import numbered_media
from node.features.albums.reads import photos_page
from node.features.albums.views import view_albums, view_photo, view_slide
from node.features.archives.album_downloads import send_album
from node.features.archives.album_selection import FORM_BYTES_MAX, FORM_FIELDS_MAX, retry_path, selected_media
from node.features.archives.bundle_checksums import Checksums
from node.features.archives.bundle_responses import profile_years, send_post, send_profile
from node.features.guests import actions
from node.features.guests.links import Guest, find_guest, token_of
from node.features.guests.page_parts import (
    COOKIE,
    OPEN_S,
    OPENED,
    PATH,
    adding_guest,
    guest_page,
    is_open,
    password_page,
    shared_album,
)
from node.features.guests.views import view_guest_photos
from node.features.posts import reads as post_pages
from node.features.posts.guest_consent_rows import reach_of
from node.features.posts.photo_form import OVERHEAD_BYTES, file_chunks
from node.features.posts.reads import GridCursor, SeenPost
from node.features.posts.views import PostView, Renderer
from node.http.bodies import Field, FileStart, form
from node.http.pagination import PAGE_LIMIT, ListCursors
from node.http.problems import checked_id
from node.http.request import Request, Response, render
from node.http.request_checks import WEB
from node.http.routes import Routes
from node.http.years import year_of
from node.runtime.caller import Caller
from node.runtime.node import Node
from node.runtime.problems import Problem
from node.social.guest_photos import NAME_MAX, PHOTOS_MAX, photos_of
from node.social.visibility import GUESTS
from node.web.shell import Web, form_fields
from storage.rows import Reader

routes = Routes(WEB)
AT_ONCE_MAX: Final = 50  # photos of one form


# --- passwords -----------------------------------------------------------------------------------------


class Added(NamedTuple):
    """The result of a guest's form."""

    photos: int  # that were added
    refused: int  # files that are no photos
    ended: str  # the code of the problem after which the remaining photos were not read; "" if all were


@routes.add("POST", f"{PATH}/open", "Send the password of a guest link", sign_in="ignored", limit="sign_in")
async def open_link(node: Node, web: Web, request: Request, caller: Caller, token: str) -> Response:
    guest = await find_guest(node, token)
    password = (await form_fields(request)).get("password", "")
    if not await actions.try_password(caller, guest, password):
        return password_page(web, request, guest, web.words(request)("guest_wrong_password"), 403)
    return _opened(node, web, request, guest)


def _opened(node: Node, web: Web, request: Request, guest: Guest) -> Response:
    """Lead to the link's page, with the cookie that stands for its password."""
    until_s = now_s() + OPEN_S
    value = f"{until_s}.{node.signer.sign(OPENED, (guest.token,), until_s)}"
    cookie = f"{COOKIE}={value}; Path={web.pages.href(guest.path)}; HttpOnly; SameSite=Lax; Max-Age={OPEN_S}"
    secure = "; Secure" if web.cookies.is_secure(request) else ""
    return web.redirect(guest.path).add("Set-Cookie", cookie + secure)


# --- pages ---------------------------------------------------------------------------------------------
@routes.add("GET", PATH, "A post or a profile for people without an account", sign_in="ignored")
async def show_shared(node: Node, web: Web, request: Request, token: str) -> Response:
    guest = await find_guest(node, token)
    if not is_open(web, request, guest):
        return password_page(web, request, guest)
    if guest.is_album and "album" in request.query:
        inner = await find_guest(
            node, await node.database.with_rows(partial(_inner_token, node, request, guest))
        )
        return _opened(node, web, request, inner) if inner.link.password_hash else web.redirect(inner.path)
    if guest.is_album:
        return await node.database.with_rows(lambda rows: _album_page(node, web, request, rows, guest))
    with node.database.read() as rows:
        if guest.link.post:
            return post_page(node, web, request, rows, guest, guest.link.post)
        cursors = ListCursors(node.cursors, f"guests/{guest.user}", GUESTS)
        try:
            after = cursors.position(request.query.get("cursor"), GridCursor)
        except Problem:  # of an old page
            after = None
        year = year_of(request)
        grid = post_pages.grid_page(
            rows, guest.user, GUESTS, after or post_pages.year_cursor(year), PAGE_LIMIT
        )
        return guest_page(
            web, request, "guest_profile.html", guest=guest, cursor=cursors.next(grid.after), year=year,
            tiles=[view_post(node, guest, seen) for seen in grid.posts],
        )  # fmt: skip


def _album_page(node: Node, web: Web, request: Request, rows: Reader, guest: Guest) -> Response:
    listed, album = shared_album(node, rows, guest)
    wall = wall_values(node, request, rows, listed, GUESTS, guest.id, may_download=guest.link.may_download)
    return guest_page(
        web, request, "album.html", album=album, at=guest.path, guest_may_add=guest.link.may_add,
        has_sent="sent" in request.query, **wall, **_inner_albums(node, request, rows, guest),
    )  # fmt: skip


def _working_links(rows: Reader, guest: Guest, after: int = 0) -> Iterator[tuple[int, Album, int]]:
    included = included_links(rows, guest.link.post, guest.owner, guest.id, after)
    return (inner for inner in included if find_album_link(rows, *inner, now_ms()))


def _inner_token(node: Node, request: Request, guest: Guest, rows: Reader) -> str:
    """Return the token for the album in the query, if the link includes it. Raises Problem not_found."""
    wanted_id = checked_id("album", request.query["album"])
    for album_id, album, link in islice(_working_links(rows, guest, max(wanted_id - 1, 0)), 1):
        if album_id == wanted_id:
            return token_of(node.signer, link_holder(album_id, album), link)
    raise Problem("not_found")


def _inner_albums(node: Node, request: Request, rows: Reader, guest: Guest) -> dict[str, Any]:
    """Return a page of the included albums, with the counts and covers that their own links show."""
    if request.query.get("cursor"):
        return {}
    after = checked_id("albums_after", request.query.get("albums_after", "0"))
    page, cards = list(islice(_working_links(rows, guest, after), PAGE_LIMIT + 1)), []
    for album_id, album, link in page[:PAGE_LIMIT]:
        listed = album_id, album
        shown = numbered_media(node, rows, listed, GUESTS, link)
        photos, _ = photos_page(rows, listed, GUESTS, None, 1, link, None, shown)
        cover = view_photo(node, rows, photos[0], GUESTS) if photos else None
        view = view_albums(node, rows, [listed], GUESTS)[0]
        cards.append(msgspec.structs.replace(view, photo_count=len(shown), cover=cover))
    return {"children": cards, "more_children": cards[-1].id if page[PAGE_LIMIT:] else None}


@routes.add(
    "GET", f"{PATH}/<id:post_id>", "A post of a shared profile, or a photo of an album", sign_in="ignored"
)
async def show_shared_post(node: Node, web: Web, request: Request, token: str, post_id: int) -> Response:
    guest = await find_guest(node, token)
    if not is_open(web, request, guest):
        return password_page(web, request, guest)
    with node.database.read() as rows:
        if guest.is_album:
            listed, album = shared_album(node, rows, guest)
            slide = view_slide(node, rows, listed, post_id, GUESTS, guest.id, by=request.query.get("by", ""))
            return guest_page(
                web, request, "album_photo.html", album=album, at=guest.path, slide=slide,
                may_download=guest.link.may_download,
            )  # fmt: skip
        seen = post_pages.post_page(rows, post_id, GUESTS)
        if guest.link.post or seen.post.author != guest.user:
            raise Problem("not_found")
        return post_page(node, web, request, rows, guest, post_id)


@routes.add(
    "GET", f"{PATH}/photos/<id:media_id>", "A photo of a shared album, for scripts", sign_in="ignored"
)
async def shared_slide(node: Node, web: Web, request: Request, token: str, media_id: int) -> Response:
    guest = await find_guest(node, token)
    if not (guest.is_album and is_open(web, request, guest)):
        raise Problem("not_found")
    with node.database.read() as rows:
        listed = guest.link.post, require_album(rows, guest.link.post, guest.owner)
        by = request.query.get("by", "")
        return render(view_slide(node, rows, listed, media_id, GUESTS, guest.id, by=by))


def post_page(node: Node, web: Web, request: Request, rows: Reader, guest: Guest, post_id: int) -> Response:
    seen = post_pages.post_page(rows, post_id, GUESTS)
    view = view_post(node, guest, seen)
    return guest_page(
        web, request, "guest_post.html", guest=guest, view=view, told=told(web, request),
        photos=view_guest_photos(node, rows, post_id, guest.user, GUESTS),
        at_once_max=min(AT_ONCE_MAX, PHOTOS_MAX - len(photos_of(rows, post_id))), name_max=NAME_MAX,
        bytes_max=node.settings.media.photo_bytes_max, reach=reach_of(rows, seen.post),
    )  # fmt: skip


def view_post(node: Node, guest: Guest, seen: SeenPost) -> PostView:
    """Return the post with signed URLs, also of a public account: others may not be able to read the site."""
    closed = msgspec.structs.replace(guest.account, private=True)
    return node.get(Renderer).view(seen.id, seen.post, closed, GUESTS, False, now_ms())


# --- adding and downloading ----------------------------------------------------------------------------
@routes.add("POST", f"{PATH}/photos", "Add photos to a shared post", sign_in="ignored", limit="uploads")
async def add_photos(node: Node, web: Web, request: Request, caller: Caller, token: str) -> Response:
    guest = await adding_guest(node, web, request, token, to_album=False)
    added = await receive_guest_photos(node, request, caller, guest)
    if added.ended == "link_ended":
        raise Problem("link_ended")
    ended = f"&ended={added.ended}" if added.ended else ""
    return web.redirect(f"{guest.path}?added={added.photos}&refused={added.refused}{ended}#told")


def told(web: Web, request: Request) -> list[str]:
    """Return what the last form has done, as its redirect says."""
    t, sentences = web.words(request), []
    for name, key in (("added", "guest_added"), ("refused", "guest_refused")):
        count = request.query.get(name, "")
        if re.fullmatch("[1-9][0-9]?", count, re.ASCII):
            sentences.append(t(key, count=int(count)))
    match request.query.get("ended"):
        case "too_large":
            sentences.append(t("guest_too_large"))
        case "quota_reached" | "conflict":
            sentences.append(t("guest_full"))
    return sentences


@routes.add("GET", f"{PATH}/download", "All photos that a link shares", sign_in="ignored")
async def download(node: Node, web: Web, request: Request, checksums: Checksums, token: str) -> Response:
    guest = await find_guest(node, token)
    if not is_open(web, request, guest):
        return web.redirect(guest.path)
    if not guest.link.may_download:
        raise Problem("not_found")
    if guest.is_album:
        listed, by = _downloadable_album(node, guest), request.query.get("by", "")
        return await send_album(node, request, checksums, listed, GUESTS, guest.id, by=by)
    if guest.link.post:
        return await send_post(node, request, checksums, guest.link.post, GUESTS)
    try:
        part = checked_id("part", request.query.get("part", "0")) or None
        return await send_profile(node, request, checksums, guest.user, GUESTS, year_of(request), part)
    except Problem as problem:
        if problem.code != "conflict":
            raise
        return guest_page(
            web, request, "profile_downloads.html", 409, guest=guest, target=f"{guest.path}/download",
            back=guest.path, years=await profile_years(node, guest.user, GUESTS),
        )  # fmt: skip


@routes.add(
    "GET", f"{PATH}/photos/<id:media_id>/download", "One photo of a shared album as a file", sign_in="ignored"
)
async def download_shared_photo(
    node: Node, web: Web, request: Request, checksums: Checksums, token: str, media_id: int
) -> Response:
    guest = await find_guest(node, token)
    if not is_open(web, request, guest):
        return web.redirect(guest.path)
    listed = _downloadable_album(node, guest)
    return await send_album(node, request, checksums, listed, GUESTS, guest.id, selected={media_id})


@routes.add(
    "POST", f"{PATH}/download", "The selected photos of a shared album", sign_in="ignored", limit="reads",
    works_without_majority=True,
)  # fmt: skip
async def download_shared_selection(
    node: Node, web: Web, request: Request, checksums: Checksums, token: str
) -> Response:
    guest = await find_guest(node, token)
    if not is_open(web, request, guest):
        return web.redirect(guest.path)
    listed = _downloadable_album(node, guest)
    if not (selected := selected_media(await form_fields(request, FORM_BYTES_MAX, FORM_FIELDS_MAX))):
        return web.redirect(retry_path(guest.path, request))
    return await send_album(node, request, checksums, listed, GUESTS, guest.id, selected=selected)


def _downloadable_album(node: Node, guest: Guest) -> Listed:
    if not (guest.is_album and guest.link.may_download):
        raise Problem("not_found")
    with node.database.read() as rows:
        return guest.link.post, require_album(rows, guest.link.post, guest.owner)


async def receive_guest_photos(node: Node, request: Request, caller: Caller, guest: Guest) -> Added:
    """Add the photos of a form with the fields `name` and `photo`, one after the other while they arrive. A
    photo that was added before is not added twice, so a form can be sent again. Raises Problem."""
    bytes_max = node.settings.media.photo_bytes_max
    name, added, refused, ended = "", set[int](), 0, ""
    events = form(
        request, AT_ONCE_MAX * bytes_max + OVERHEAD_BYTES, files=("photo",), texts=("name",),
        parts_max=AT_ONCE_MAX + 1,
    )  # fmt: skip
    async for event in events:
        match event:
            case Field(name="name", value=value):
                name = await actions.checked_name(caller, value)
            case FileStart(name="photo"):
                try:
                    received = await node.get(UploadReceiver).receive(file_chunks(events), bytes_max)
                    if received.type is not None:
                        added.add(await actions.add_photo(caller, guest, received, name))
                    elif received.size:  # a form without a chosen file has an empty one
                        refused += 1
                    received.staged.abandon()
                except TooLarge:
                    ended = "too_large"
                    break
                except Refused as refusal:
                    ended = "conflict" if refusal.code == "quota_reached" else refusal.code
                    break
            case Field() | FileStart():
                raise Problem("unknown_field", f"{event.name[:40]}: want name and photo")
    await actions.wait_for_photos(node, guest, added)
    return Added(len(added), refused, ended)
