"""The forms that make, change and delete albums. They work without scripts."""

from typing import Any, Final

from cluster.partition.commands import Refused
from node.features.accounts.typed_names import typed_people
from node.features.album_access.rows import album_not_found, require_own_album
from node.features.albums import actions
from node.features.albums.commands import CONTRIBUTORS_MAX, PHOTOS_MAX, TEXT_MAX, TITLE_MAX, AlbumChoices
from node.features.albums.consent_reads import count_restricted
from node.features.albums.page_parts import ALBUM, ALBUMS
from node.features.albums.views import view_album
from node.features.member_groups.audience_views import (
    form_audience,
    group_choices,
)
from node.http.problems import checked_id
from node.http.request import Request, Response
from node.http.request_checks import WEB
from node.http.routes import Routes
from node.runtime.caller import Caller
from node.runtime.node import Node
from node.runtime.problems import Problem
from node.social.audiences import BY_NAME, ME, group_of
from node.social.feature_levels import Level
from node.web.mistakes import Mistake, mistake_of
from node.web.shell import Web, safe_path
from storage.ids import partition_of

FORM_BYTES_MAX: Final = 64 << 10  # the longest texts, as forms encode them
routes = Routes(WEB)


@routes.add("GET", f"{ALBUMS}/new", "Make an album: the form")
def new_album_form(node: Node, web: Web, request: Request) -> Response:
    names = ("title", "event", "audience", "parent")
    fields = {name: text[:TITLE_MAX] for name in names if (text := request.query.get(name))}
    return _new_page(node, web, request, fields)


def _limits(node: Node) -> dict[str, Any]:
    has_dates = node.database.level >= Level.VERSION_1_3
    return {
        "title_max": TITLE_MAX, "text_max": TEXT_MAX, "audiences": tuple(BY_NAME), "has_dates": has_dates,
        "has_declarations": actions.has_declarations(node),
    }  # fmt: skip


def _new_page(
    node: Node, web: Web, request: Request, fields: dict[str, str], error: Mistake | None = None
) -> Response:
    with node.database.read() as rows:
        parent = None
        if parent_id := _parent(fields):
            if partition_of(parent_id) >= node.partitions:
                raise album_not_found(parent_id)
            require_own_album(rows, parent_id, request.viewer)
            parent = view_album(node, rows, parent_id, request.viewer)
            fields = {"audience": form_audience(parent.audience, parent.group_id), **fields}
        shown = {
            "parent": parent,
            "fields": fields,
            "error": error,
            "groups": group_choices(rows, request.viewer, parent.group_id if parent else None),
            **_limits(node),
        }
    return web.page(request, "album_form.html", 422 if error else 200, album=None, **shown)


@routes.add("POST", f"{ALBUMS}/new", "Make an album", publishes=True)
async def new_album(caller: Caller, web: Web, request: Request) -> Response:
    fields = await web.session_form(
        request, f"{ALBUMS}/new", "albums_new", bytes_max=FORM_BYTES_MAX, once=caller
    )
    try:
        album_id = await actions.create_album(caller, _choices(fields), group_of(fields.get("audience", "")))
    except (Refused, Problem) as refusal:
        return _new_page(caller.node, web, request, fields, mistake_of(web.words(request), refusal, fields))
    return web.redirect(f"{ALBUMS}/{album_id}")


def _choices(fields: dict[str, str]) -> AlbumChoices:
    return AlbumChoices(
        title=fields.get("title", "").strip(),
        text=fields.get("text", "").replace("\r\n", "\n").strip(),
        audience=next((audience for name, audience in BY_NAME.items() if name == fields.get("audience")), ME),
        is_open="open" in fields,
        newest_first=fields.get("order") == "newest_first",
        event=checked_id("event", fields["event"]) if fields.get("event") else None,
        date=fields.get("date"),
        parent=_parent(fields),
        is_for_guests="shared_with_guests" in fields,
    )


def _parent(fields: dict[str, str]) -> int | None:
    return checked_id("parent", fields["parent"]) if fields.get("parent") else None


@routes.add("GET", f"{ALBUM}/edit", "Change an album: the form")
def edit_album_form(node: Node, web: Web, request: Request, album_id: int) -> Response:
    return _edit_page(node, web, request, album_id)


def _edit_page(node: Node, web: Web, request: Request, album_id: int, **values: Any) -> Response:
    """`values` has what was typed and why it was refused, if a form was sent."""
    with node.database.read() as rows:
        restricted = count_restricted(rows, (album_id, require_own_album(rows, album_id, request.viewer)))
        album = view_album(node, rows, album_id, request.viewer)
        groups = group_choices(rows, request.viewer, album.group_id)
    audience = form_audience(album.audience, album.group_id)
    fields = {"title": album.title, "text": album.text, "audience": audience, "order": album.order}
    fields |= {"date": album.date} | ({"open": "on"} if album.open else {})
    fields |= {"shared_with_guests": "on"} if album.shared_with_guests else {}
    shown = {"fields": fields, **_limits(node), **values}
    status = 422 if values else 200
    return web.page(
        request, "album_form.html", status, album=album, restricted=restricted, groups=groups, **shown
    )


@routes.add("POST", f"{ALBUM}/edit", "Change an album", publishes=True)
async def edit_album(node: Node, caller: Caller, web: Web, request: Request, album_id: int) -> Response:
    page = f"{ALBUMS}/{album_id}"
    fields = await web.session_form(request, f"{page}/edit", "albums_edit", bytes_max=FORM_BYTES_MAX)
    try:
        await actions.change_album(caller, album_id, _choices(fields), group_of(fields.get("audience", "")))
    except (Refused, Problem) as refusal:
        error = mistake_of(web.words(request), refusal, fields)
        return _edit_page(node, web, request, album_id, fields=fields, error=error)
    return web.redirect(page)


@routes.add("POST", f"{ALBUM}/contributors", "Invite or remove a contributor, or leave an album")
async def change_contributors(
    node: Node, caller: Caller, web: Web, request: Request, album_id: int
) -> Response:
    page = f"{ALBUMS}/{album_id}/edit"
    fields = await web.session_form(request, page, "albums_edit")
    if "remove" in fields:
        user = checked_id("remove", fields["remove"])
        await actions.remove_contributor(caller, album_id, user)
        return web.redirect(ALBUMS if user == caller.user else f"{page}#contributors")
    typed, t = fields.get("person", ""), web.words(request)
    user_ids, error = await typed_people(node, caller.user, typed, t, most=CONTRIBUTORS_MAX)
    try:
        for user in user_ids:
            await actions.invite(caller, album_id, user)
    except (Refused, Problem) as refusal:
        error = mistake_of(t, refusal, {}, not_found="picker_nobody").text
    if error:
        return _edit_page(node, web, request, album_id, person=typed, error=Mistake(error, "person"))
    return web.redirect(f"{page}#contributors")


@routes.add("POST", f"{ALBUM}/delete", "Delete an album")
async def delete_own_album(caller: Caller, web: Web, request: Request, album_id: int) -> Response:
    await web.session_form(request, f"{ALBUMS}/{album_id}/edit", "albums_edit")
    await actions.delete_album(caller, album_id)
    return web.redirect(ALBUMS)


@routes.add("GET", "/admin/albums/<id:album_id>", "Delete anybody's album: the form", moderators_only=True)
def take_down_form(web: Web, request: Request, album_id: int) -> Response:
    return web.page(request, "album_take_down.html", album_id=album_id)


@routes.add("POST", "/admin/albums/<id:album_id>", "Delete anybody's album", moderators_only=True)
async def take_down(caller: Caller, web: Web, request: Request, album_id: int) -> Response:
    await web.session_form(request, f"{ALBUMS}/{album_id}", "go_back")
    await actions.take_down_album(caller, album_id)
    return web.redirect(ALBUMS)


@routes.add("POST", f"{ALBUM}/<id:media_id>", "Remove or move a photo, or make it the cover")
async def change_photo(caller: Caller, web: Web, request: Request, album_id: int, media_id: int) -> Response:
    page = f"{ALBUMS}/{album_id}"
    fields = await web.session_form(request, page, "go_back")
    match fields.get("do"):
        case "remove":
            await actions.remove_photo(caller, album_id, media_id)
            return web.redirect(safe_path(fields.get("next") or page))
        case "cover":
            covered = checked_id("of", fields["of"]) if fields.get("of") else album_id
            await actions.change_album(caller, covered, AlbumChoices(cover=media_id))
        case _:
            position = min(checked_id("position", fields.get("position", "")), PHOTOS_MAX)
            await actions.move_photo(caller, album_id, media_id, position)
    return web.redirect(f"{page}/{media_id}")
