"""The pages on which members share with people who have no account, and look after the photos that these
add."""

from typing import Final

import msgspec

from cluster.partition.commands import Refused
from node.features.guests import links_api as guest_links
from node.features.guests.links_api import PASSWORD_MIN, NewGuestLink
from node.features.guests.photos_api import remove_as_moderator
from node.http.admin_routes import log_action
from node.http.request import Request, Response
from node.http.request_checks import WEB
from node.http.routes import Routes
from node.runtime.caller import AuditNote, check_accepted
from node.runtime.node import Node
from node.runtime.problems import Problem
from node.social.guest_photos import AcceptGuestPhoto, RemoveGuestPhoto
from node.social.visibility import find_post
from node.web.admin_shell import QUEUE
from node.web.qr_code import qr_code
from node.web.shell import Web
from storage.ids import IdError, parse_id, partition_of

PAGE: Final = "/settings/links"
STALE: Final = (PAGE, "guest_links")  # where a stale form leads
DAYS: Final = (1, 7, 30, 365, 0)  # choices; 0: until it is revoked
CHOICES: Final = ("may_add", "may_download", "review")

routes = Routes(WEB)


@routes.add("GET", PAGE, "Your links for people without an account")
def links_page(node: Node, web: Web, request: Request) -> Response:
    """With `?post=ID`, the form makes a link to this post; otherwise to the profile."""
    return show_links(node, web, request, request.query.get("post", ""), {})


def show_links(
    node: Node, web: Web, request: Request, post: str, fields: dict[str, str], error: str = ""
) -> Response:
    """Raises Problem not_found if the post is not the user's."""
    if post:
        try:
            with node.database.read() as rows:
                found = find_post(rows, parse_id(post), request.viewer)
        except IdError:
            found = None
        if found is None or found.author != request.viewer:
            raise Problem("not_found")
    return web.page(
        request, "guest_links.html", 422 if error else 200, post=post, fields=fields, error=error, days=DAYS,
        made=guest_links.own_links(node, request.viewer, web.base(request)), password_min=PASSWORD_MIN,
    )  # fmt: skip


@routes.add("POST", PAGE, "Make a link", publishes=True)
async def make_link(node: Node, web: Web, request: Request) -> Response:
    fields = await web.session_form(request, *STALE)
    t, post = web.words(request), fields.get("post", "")
    given = {"days": int(fields["days"])} if fields.get("days", "0") in map(str, DAYS[:-1]) else {}
    wanted = {
        **given,
        **{name: name in fields for name in CHOICES},
        "post_id": post or None,
        "password": fields.get("password") or None,
    }
    try:
        body = msgspec.convert(wanted, NewGuestLink)
    except msgspec.ValidationError:
        error = t("guest_short_password", count=PASSWORD_MIN)
        return show_links(node, web, request, post, fields, error)
    try:
        link = await guest_links.make_link(node, request, body)
    except Refused as refusal:
        if refusal.code != "conflict":
            raise
        return show_links(node, web, request, post, fields, t("guest_links_conflict"))
    return web.redirect(f"{PAGE}/{link}")


@routes.add("GET", f"{PAGE}/<id:link_id>", "A link, to copy or to scan")
def link_page(node: Node, web: Web, request: Request, link_id: int) -> Response:
    for link in guest_links.own_links(node, request.viewer, web.base(request)):
        if link.id == str(link_id):
            return web.page(request, "guest_link.html", link=link, qr=qr_code(link.url))
    raise Problem("not_found")


@routes.add("POST", f"{PAGE}/<id:link_id>/revoke", "Revoke a link")
async def revoke_link(node: Node, web: Web, request: Request, link_id: int) -> Response:
    await web.session_form(request, *STALE)
    await guest_links.revoke_link(node, request, link_id)
    return web.redirect(PAGE)


@routes.add(
    "POST", "/admin/guest-photos/<id:post_id>/<id:photo_id>", "Remove a guest's photo from a reported post",
    moderators_only=True,
)  # fmt: skip
async def remove_reported(node: Node, web: Web, request: Request, post_id: int, photo_id: int) -> Response:
    fields = await web.session_form(request, QUEUE, "queue")
    await remove_as_moderator(node, request, post_id, photo_id)
    await log_action(node, request, "remove_guest_photo", AuditNote(f"{post_id} {photo_id}"))
    case = fields.get("case", "")
    return web.redirect(f"{QUEUE}/{case}" if case.isascii() and case.isdecimal() else QUEUE)


@routes.add("POST", "/p/<id:post_id>/guest-photos/<id:photo_id>", "Accept or remove a photo of a guest")
async def decide_photo(
    node: Node, web: Web, request: Request, viewer: int, post_id: int, photo_id: int
) -> Response:
    fields = await web.session_form(request, f"/p/{post_id}", "go_back")
    command = AcceptGuestPhoto if fields.get("do") == "accept" else RemoveGuestPhoto
    if command is AcceptGuestPhoto:
        check_accepted(node, request.signed)
    home = partition_of(post_id)
    await node.database.do(home, command(viewer, post_id, photo_id), grows=False)
    await node.database.visible(home)
    return web.redirect(f"/p/{post_id}#added")
