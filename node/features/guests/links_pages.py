"""The pages on which members share with people who have no account, and look after the photos that these
add."""

from typing import Final

from cluster.partition.commands import Refused
from node.features.album_access.tree_rows import descendants, included_links
from node.features.albums.actions import change_album, has_declarations
from node.features.albums.commands import AlbumChoices
from node.features.albums.consent_reads import count_restricted
from node.features.albums.reads import own_album
from node.features.guests import actions
from node.features.guests.actions import PASSWORD_MIN
from node.features.guests.views import own_link, own_links
from node.features.sign_in.passwords import PASSWORD_MAX
from node.http.idempotency import WITHDRAWAL_HEADER
from node.http.problems import checked_id
from node.http.request import Request, Response
from node.http.request_checks import WEB
from node.http.routes import Routes
from node.runtime.caller import Caller
from node.runtime.node import Node
from node.runtime.problems import Problem
from node.social.feature_levels import Level
from node.social.visibility import find_post
from node.web.admin_shell import QUEUE
from node.web.lists import list_of
from node.web.mistakes import Mistake, mistake_of
from node.web.qr_code import qr_code
from node.web.shell import Web
from storage.ids import IdError, parse_id, partition_of

PAGE: Final = "/settings/links"
STALE: Final = (PAGE, "guest_links")  # where a stale form leads
DAYS: Final = (1, 7, 30, 365, 0)  # choices; 0: until it is revoked

routes = Routes(WEB)


@routes.add("GET", PAGE, "Your links for people without an account")
def links_page(node: Node, web: Web, request: Request) -> Response:
    """With `?post=ID`, the form makes a link to this post, with `?album=ID` to this album; otherwise to the
    profile."""
    return show_links(
        node, web, request, request.query.get("post", ""), {"album": request.query.get("album", "")}
    )


def show_links(
    node: Node, web: Web, request: Request, post: str, fields: dict[str, str], error: Mistake | None = None
) -> Response:
    """Raises Problem not_found if the post is not the user's."""
    viewer, (cursors, after) = request.viewer, list_of(node, request, "guest links", int)
    try:
        shared_id = parse_id(post or fields.get("album", ""))
    except IdError:
        shared_id = 0
    with node.database.read() as rows:
        if post and not ((shared := find_post(rows, shared_id, viewer)) and shared.author == viewer):
            raise Problem("not_found")
        links, last = own_links(rows, node, viewer, web.base(request), after, shared_id)
        album = own_album(rows, shared_id, viewer)
        restricted = count_restricted(rows, album, by_link=True) if album else 0
        below = sum(1 for _ in descendants(rows, shared_id, viewer)) if album else 0
    return web.page(
        request, "guest_links.html", 422 if error else 200, post=post, fields=fields, error=error, days=DAYS,
        made=links, cursor=cursors.next(last), password_min=PASSWORD_MIN, restricted=restricted,
        albums_below=below if node.database.level >= Level.VERSION_1_4 else 0,
        has_album_rights=node.database.level >= Level.VERSION_1_1,
        may_declare=album and has_declarations(node), is_declared=album and album[1].is_for_guests,
    )  # fmt: skip


@routes.add("POST", PAGE, "Make a link", publishes=True)
async def make_link(node: Node, web: Web, request: Request, caller: Caller) -> Response:
    fields = await web.session_form(request, *STALE, once=caller)
    t, post = web.words(request), fields.get("post", "")
    days = int(fields["days"]) if fields.get("days", "") in map(str, DAYS) else 0
    password = fields.get("password")
    if password and not PASSWORD_MIN <= len(password) <= PASSWORD_MAX:
        error = Mistake(t("guest_short_password", count=PASSWORD_MIN), "password")
        return show_links(node, web, request, post, fields, error)
    try:
        if album := fields.get("album"):
            if "shared_with_guests" in fields:
                await change_album(caller, checked_id("album_id", album), AlbumChoices(is_for_guests=True))
            link = await actions.make_album_link(
                caller, checked_id("album_id", album), days=days, password=password,
                may_add="may_add" in fields, may_download="may_download" in fields,
                with_albums_below="albums_below" in fields,
            )  # fmt: skip
        else:
            link = await actions.make_link(
                caller, checked_id("post_id", post) if post else 0, days=days, password=password,
                may_add="may_add" in fields, may_download="may_download" in fields, review="review" in fields,
            )  # fmt: skip
    except Refused as refusal:
        return show_links(node, web, request, post, fields, mistake_of(t, refusal, fields))
    declared = f"&declared={album}" if album and "shared_with_guests" in fields else ""
    withdrawal = f"{PAGE}/{link}/revoke?do=withdraw{declared}"
    return web.redirect(f"{PAGE}/{link}").add(WITHDRAWAL_HEADER, withdrawal)


@routes.add("GET", f"{PAGE}/<id:link_id>", "A link, to copy or to scan")
def link_page(node: Node, web: Web, request: Request, link_id: int) -> Response:
    link = own_link(node, request.viewer, web.base(request), link_id)
    with node.database.read() as rows:
        included = included_links(rows, int(link.album_id), request.viewer, link_id) if link.album_id else ()
        titles = [album.title for _, album, _ in included]
    return web.page(request, "guest_link.html", link=link, qr=qr_code(link.url), included=titles)


@routes.add("POST", f"{PAGE}/<id:link_id>/revoke", "Revoke a link")
async def revoke_link(web: Web, request: Request, caller: Caller, link_id: int) -> Response:
    fields = await web.session_form(request, *STALE)
    if not await actions.revoke_link(caller, link_id) and fields.get("do") != "withdraw":
        return show_links(caller.node, web, request, "", {}, Mistake(web.words(request)("refusal_revoked")))
    if album := fields.get("declared"):
        await change_album(caller, checked_id("album_id", album), AlbumChoices(is_for_guests=False))
    return web.redirect(PAGE)


@routes.add("POST", f"{PAGE}/<id:link_id>/renew", "Renew a stopped link", publishes=True)
async def renew_link(node: Node, web: Web, request: Request, caller: Caller, link_id: int) -> Response:
    await web.session_form(request, *STALE)
    try:
        await actions.renew_link(caller, link_id)
    except Refused as refusal:
        return show_links(node, web, request, "", {}, mistake_of(web.words(request), refusal, {}))
    album_id = own_link(node, caller.user, "", link_id).album_id
    return web.redirect(f"{PAGE}?album={album_id}#made" if album_id else PAGE)


@routes.add(
    "POST", "/admin/guest-photos/<id:post_id>/<id:photo_id>", "Remove a guest's photo from a reported post",
    moderators_only=True,
)  # fmt: skip
async def remove_reported(
    web: Web, request: Request, caller: Caller, post_id: int, photo_id: int
) -> Response:
    fields = await web.session_form(request, QUEUE, "queue")
    await actions.remove_as_moderator(caller, post_id, photo_id)
    case = fields.get("case", "")
    return web.redirect(f"{QUEUE}/{case}" if case.isascii() and case.isdecimal() else QUEUE)


@routes.add("POST", "/p/<id:post_id>/guest-photos/<id:photo_id>", "Accept or remove a photo of a guest")
async def decide_photo(
    node: Node, web: Web, request: Request, caller: Caller, post_id: int, photo_id: int
) -> Response:
    fields = await web.session_form(request, f"/p/{post_id}", "go_back")
    decide = actions.accept_photo if fields.get("do") == "accept" else actions.remove_photo
    await decide(caller, post_id, photo_id)
    await node.database.visible(partition_of(post_id))
    return web.redirect(f"/p/{post_id}#added")
