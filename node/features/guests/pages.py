"""Pages for people with a guest link. They need no account, and work without scripts.

The pages ignore whether somebody is signed in, and read posts as GUESTS. For a link with a password, a cookie
remembers for some hours that it was right; browsers send it only to the pages of this link.

Search engines may not list the pages. Like all pages, they send no referrer to other sites, so a link to
another site does not reveal the address.
"""

import re
from typing import Any, Final, NamedTuple

import msgspec

from cluster.clock import now_ms, now_s
from node.features.archives.bundle_checksums import Checksums
from node.features.archives.downloads_api import send_post, send_profile
from node.features.guests import links_api as guest_links
from node.features.guests.photos_api import AT_ONCE_MAX, receive_guest_photos
from node.features.guests.views import view_guest_photos
from node.features.posts import reads as post_pages
from node.features.posts.reads import GridCursor, SeenPost
from node.features.posts.views import PostView, Renderer
from node.features.sign_in.passwords import PASSWORD_MAX, Match, Passwords
from node.http.forwarded import hint
from node.http.pagination import PAGE_LIMIT, ListCursors
from node.http.request import Request, Response
from node.http.request_checks import WEB
from node.http.routes import Routes
from node.runtime.account_links import last_part
from node.runtime.attempts import Attempts
from node.runtime.database import Behind
from node.runtime.node import Node
from node.runtime.problems import Problem
from node.runtime.rate_limits import refused
from node.runtime.tokens import TokenError
from node.social.guest_links import GuestLink, find_link
from node.social.guest_photos import NAME_MAX
from node.social.keys import UserKey
from node.social.records import USERS, User
from node.social.visibility import GUESTS
from node.web.shell import Web, form_fields
from storage.ids import partition_of
from storage.rows import Reader

PATH: Final = f"{guest_links.PATH}/<token>"
COOKIE: Final = "heliograph-guest"
OPEN_S: Final = 12 * 3600  # how long the password need not be typed again: longer than a party
OPENED: Final = "opened guest link"  # the purpose of the signature in the cookie

routes = Routes(WEB)


class Guest(NamedTuple):
    """What somebody with a link may use."""

    token: str
    user: int
    id: int  # of the link
    link: GuestLink
    account: User

    @property
    def path(self) -> str:
        return f"{guest_links.PATH}/{self.token}"

    @property
    def name(self) -> str:
        return self.account.display_name or self.account.username


async def find_guest(node: Node, token: str) -> Guest:
    """Raises Problem link_ended. Whether a password is needed is checked separately."""
    token = last_part(token)
    user, link_id = guest_links.read_token(node.signer, token)
    home = partition_of(user)
    if home < node.partitions:
        is_current = await node.database.catch_up(None, (home,))  # another node may have revoked it
        with node.database.read() as rows:
            link = find_link(rows, user, link_id, now_ms())
            account = USERS.get(rows, UserKey(user))
        if link is not None and account is not None:
            return Guest(token, user, link_id, link, account)
        if not is_current:
            raise Behind(home)
    raise Problem("link_ended", "this link has expired, or was revoked")


# --- passwords -----------------------------------------------------------------------------------------
def is_open(web: Web, request: Request, guest: Guest) -> bool:
    """Whether the link has no password, or this browser has sent it."""
    if not guest.link.password_hash:
        return True
    expires, _, signature = request.cookies.get(COOKIE, "").partition(".")
    try:
        web.node.signer.verify(OPENED, (guest.token,), int(expires), signature, now_s())
    except (TokenError, ValueError):
        return False
    return True


def password_page(web: Web, request: Request, guest: Guest, error: str = "", status: int = 200) -> Response:
    return guest_page(web, request, "guest_password.html", status, guest=guest, error=error)


@routes.add("POST", f"{PATH}/open", "Send the password of a guest link", sign_in="ignored", limit="sign_in")
async def open_link(node: Node, web: Web, request: Request, token: str) -> Response:
    """Attempts are counted for the link, on all nodes together."""
    guest = await find_guest(node, token)
    password = (await form_fields(request)).get("password", "")
    verdict = await node.get(Attempts).take("sign_in_wide", f"guest-link:{guest.id}")
    if not verdict.allowed:
        raise refused("sign_in_wide", verdict)
    encoded = guest.link.password_hash
    if encoded and await node.get(Passwords).check(encoded, password[:PASSWORD_MAX]) is Match.NONE:
        return password_page(web, request, guest, web.words(request)("guest_wrong_password"), 403)
    until_s = now_s() + OPEN_S
    value = f"{until_s}.{node.signer.sign(OPENED, (token,), until_s)}"
    cookie = f"{COOKIE}={value}; Path={web.pages.href(guest.path)}; HttpOnly; SameSite=Lax; Max-Age={OPEN_S}"
    secure = "; Secure" if web.cookies.is_secure(request) else ""
    return web.redirect(guest.path).add("Set-Cookie", cookie + secure)


# --- pages ---------------------------------------------------------------------------------------------
@routes.add("GET", PATH, "A post or a profile for people without an account", sign_in="ignored")
async def show_shared(node: Node, web: Web, request: Request, token: str) -> Response:
    guest = await find_guest(node, token)
    if not is_open(web, request, guest):
        return password_page(web, request, guest)
    with node.database.read() as rows:
        if guest.link.post:
            return post_page(node, web, request, rows, guest, guest.link.post)
        cursors = ListCursors(node.cursors, f"guests/{guest.user}", GUESTS)
        try:
            after = cursors.position(request.query.get("cursor"), GridCursor)
        except Problem:  # of an old page
            after = None
        grid = post_pages.grid_page(rows, guest.user, GUESTS, after, PAGE_LIMIT)
        return guest_page(
            web, request, "guest_profile.html", guest=guest, cursor=cursors.next(grid.after),
            tiles=[view_post(node, guest, seen) for seen in grid.posts],
        )  # fmt: skip


@routes.add("GET", f"{PATH}/<id:post_id>", "A post of a shared profile", sign_in="ignored")
async def show_shared_post(node: Node, web: Web, request: Request, token: str, post_id: int) -> Response:
    guest = await find_guest(node, token)
    if not is_open(web, request, guest):
        return password_page(web, request, guest)
    with node.database.read() as rows:
        seen = post_pages.post_page(rows, post_id, GUESTS)
        if guest.link.post or seen.post.author != guest.user:
            raise Problem("not_found")
        return post_page(node, web, request, rows, guest, post_id)


def post_page(node: Node, web: Web, request: Request, rows: Reader, guest: Guest, post_id: int) -> Response:
    view = view_post(node, guest, post_pages.post_page(rows, post_id, GUESTS))
    return guest_page(
        web, request, "guest_post.html", guest=guest, view=view, told=told(web, request),
        photos=view_guest_photos(node, rows, post_id, guest.user, GUESTS),
        at_once_max=AT_ONCE_MAX, name_max=NAME_MAX,
    )  # fmt: skip


def view_post(node: Node, guest: Guest, seen: SeenPost) -> PostView:
    """The post with signed URLs, also of a public account: others may not be able to read the site."""
    closed = msgspec.structs.replace(guest.account, private=True)
    return node.get(Renderer).view(seen.id, seen.post, closed, GUESTS, False, now_ms())


def guest_page(web: Web, request: Request, template: str, status: int = 200, **values: Any) -> Response:
    response = web.page(request, template, status, bare=True, **values)
    return response.add("X-Robots-Tag", "noindex")


# --- adding and downloading ----------------------------------------------------------------------------
@routes.add("POST", f"{PATH}/photos", "Add photos to a shared post", sign_in="ignored", limit="uploads")
async def add_photos(node: Node, web: Web, request: Request, token: str) -> Response:
    guest = await find_guest(node, token)
    if not (guest.link.may_add and is_open(web, request, guest)):
        raise Problem("link_ended", "nobody can add photos with this link")
    if not web.cookies.is_same_origin(request):
        raise Problem("forbidden", "this form is from another site" + hint(node, request))
    added = await receive_guest_photos(node, request, guest.user, guest.id)
    if added.ended == "link_ended":
        raise Problem("link_ended")
    ended = f"&ended={added.ended}" if added.ended else ""
    return web.redirect(f"{guest.path}?added={added.photos}&refused={added.refused}{ended}#told")


def told(web: Web, request: Request) -> list[str]:
    """What the last form has done, as its redirect says."""
    t, found = web.words(request), []
    for name, key in (("added", "guest_added"), ("refused", "guest_refused")):
        count = request.query.get(name, "")
        if re.fullmatch("[1-9][0-9]?", count, re.ASCII):
            found.append(t(key, count=int(count)))
    match request.query.get("ended"):
        case "too_large":
            found.append(t("guest_too_large"))
        case "quota_reached" | "conflict":
            found.append(t("guest_full"))
    return found


@routes.add("GET", f"{PATH}/download", "All photos of a shared post or profile", sign_in="ignored")
async def download(node: Node, web: Web, request: Request, checksums: Checksums, token: str) -> Response:
    guest = await find_guest(node, token)
    if not is_open(web, request, guest):
        return web.redirect(guest.path)
    if not guest.link.may_download:
        raise Problem("not_found")
    if guest.link.post:
        return await send_post(node, request, checksums, guest.link.post, GUESTS)
    try:
        return await send_profile(node, request, checksums, guest.user, GUESTS)
    except Problem as problem:
        if problem.code != "conflict":
            raise
        t = web.words(request)
        return web.message(request, t("download_all"), t("download_too_many"), 409, guest.path, t("go_back"))
