"""The pages on which guests send photos to an album, and on which its owner accepts or rejects them."""

from collections.abc import Awaitable, Callable, Sequence
from typing import Final, Literal

import msgspec

from cluster.partition.commands import Refused
from cluster.routing.router import StorageFull
from node.features.album_access.rows import require_own_album
from node.features.albums.page_parts import ALBUM, ALBUMS
from node.features.albums.reads import waiting_page
from node.features.albums.upload_actions import GUEST_KEY_LENGTH, GuestSender, Upload, admitted
from node.features.albums.upload_commands import is_full_for_guests
from node.features.albums.upload_files import add_files, form_events, form_values
from node.features.albums.upload_form import TEXTS_MAX, received_upload
from node.features.albums.views import view_photo, view_reach
from node.features.guests import actions
from node.features.guests.links import Guest, find_guest
from node.features.guests.page_parts import (
    PATH,
    adding_guest,
    guest_page,
    is_open,
    password_page,
    shared_album,
)
from node.http import problems
from node.http.bodies import Field
from node.http.request import Request, Response, empty, render
from node.http.request_checks import WEB
from node.http.routes import Routes
from node.runtime.caller import Caller
from node.runtime.node import Node
from node.runtime.problems import Problem
from node.social.guest_photos import NAME_MAX
from node.web.lists import list_of
from node.web.mistakes import Mistake, mistake_of
from node.web.shell import Web, form_fields

routes = Routes(WEB)

PAGE_PHOTOS: Final = 500  # that wait
FORM_BYTES_MAX: Final = 32 << 10  # with all photos of a page
GUEST_TEXTS_MAX: Final = {
    "guest_name": NAME_MAX,
    "guest_key": GUEST_KEY_LENGTH,
    "batch": TEXTS_MAX["batch"],
    "index": TEXTS_MAX["index"],
}
DONE: Final = {"accept": "guest_album_accepted", "reject": "guest_album_rejected"}


class SentFile(msgspec.Struct, frozen=True):
    id: str  # the file's hash; the id of its photo would tell whether somebody sent it before
    state: Literal["processing", "waiting"]


# --- for guests ----------------------------------------------------------------------------------------
@routes.add("GET", f"{PATH}/add", "Send photos to a shared album: the form", sign_in="ignored")
async def guest_album_form(node: Node, web: Web, request: Request, token: str) -> Response:
    guest = await find_guest(node, token)
    if not is_open(web, request, guest):
        return password_page(web, request, guest)
    if not (guest.is_album and guest.link.may_add):
        raise Problem("not_found")
    return _form_page(node, web, request, guest)


def _form_page(
    node: Node,
    web: Web,
    request: Request,
    guest: Guest,
    name: str = "",
    errors: Sequence[str] = (),
    added: int = 0,
) -> Response:
    with node.database.read() as rows:
        listed, album = shared_album(node, rows, guest)
        album = msgspec.structs.replace(album, reach=view_reach(node, rows, listed, guest.owner))
        is_full = is_full_for_guests(rows, *listed)
    return guest_page(
        web, request, "album_add.html", 422 if errors else 200, album=album, guest=guest, guest_name=name,
        errors=errors, added=added, name_max=NAME_MAX, has_library=False,
        limits=form_values(node, is_guest=True), is_full=is_full,
    )  # fmt: skip


def _owner_and_sender(node: Node, request: Request, guest: Guest) -> tuple[Caller, GuestSender]:
    return Caller.on_behalf_of(node, guest.user), GuestSender(guest.link.post, guest.id, request.address)


@routes.add(
    "POST", f"{PATH}/upload", "Send photos to a shared album", sign_in="ignored", limit="album_uploads"
)
async def send_guest_files(node: Node, web: Web, request: Request, token: str) -> Response:
    guest = await adding_guest(node, web, request, token, to_album=True)
    owner, sender = _owner_and_sender(node, request, guest)
    events = form_events(node, request, "guest_name")
    first = await anext(events, None)
    if not isinstance(first, Field) or first.name != "guest_name":
        raise Problem("invalid_field", "guest_name: want this field first; it may be empty")
    name = first.value

    async def add(upload: Upload) -> None:
        await actions.upload_to_album(owner, sender, upload._replace(guest_name=name))

    errors, added = await add_files(owner, web, request, events, add, guest=sender)
    if errors or not added:
        return _form_page(node, web, request, guest, name, errors, added)
    return web.redirect(f"{guest.path}?sent=1")


@routes.add(
    "POST", f"{PATH}/uploads", "Send one photo to a shared album, for scripts", sign_in="ignored",
    limit="album_uploads",
)  # fmt: skip
async def send_guest_file(node: Node, web: Web, request: Request, token: str) -> Response:
    async def add(owner: Caller, sender: GuestSender) -> Response:
        with admitted(owner, sender):
            async with received_upload(node, request, GUEST_TEXTS_MAX, is_guest=True) as upload:
                stored = await actions.upload_to_album(owner, sender, upload)
        sent = SentFile(upload.file.hash.hex(), "processing" if stored.is_processing else "waiting")
        return render(sent, 201)

    return await _answer_script(node, web, request, token, add)


@routes.add(
    "POST", f"{PATH}/name", "Name the photos that you have sent to a shared album, for scripts",
    sign_in="ignored", limit="album_uploads",
)  # fmt: skip
async def name_guest_files(node: Node, web: Web, request: Request, token: str) -> Response:
    async def name(owner: Caller, sender: GuestSender) -> Response:
        fields = await form_fields(request)
        await actions.name_uploads(owner, sender, fields.get("guest_key", ""), fields.get("guest_name", ""))
        return empty()

    return await _answer_script(node, web, request, token, name)


async def _answer_script(
    node: Node,
    web: Web,
    request: Request,
    token: str,
    act: Callable[[Caller, GuestSender], Awaitable[Response]],
) -> Response:
    """Answer like the API, but below the link's path, to which browsers send the password's cookie."""
    try:
        guest = await adding_guest(node, web, request, token, to_album=True)
        return await act(*_owner_and_sender(node, request, guest))
    except Problem as problem:
        return problems.answer(web.worded(request, problem))
    except Refused as refusal:
        return problems.answer(web.worded(request, problems.refusal(refusal.code, refusal.detail)))
    except StorageFull:
        return problems.answer(Problem("storage_full"))


# --- for the owner -------------------------------------------------------------------------------------
@routes.add("GET", f"{ALBUM}/waiting", "The photos of guests that wait for your album")
def waiting_form(node: Node, web: Web, request: Request, album_id: int) -> Response:
    return _waiting_page(node, web, request, album_id)


def _waiting_page(
    node: Node, web: Web, request: Request, album_id: int, error: Mistake | None = None
) -> Response:
    cursors, after = list_of(node, request, f"waiting/{album_id}", tuple[int, int, int])
    with node.database.read() as rows:
        album = require_own_album(rows, album_id, request.viewer)
        photos, last = waiting_page(rows, album_id, after, PAGE_PHOTOS)
        return web.page(
            request, "guest_album_waiting.html", 422 if error else 200, rows=rows, album=album, error=error,
            photos=[view_photo(node, rows, photo, request.viewer) for photo in photos],
            at=f"{ALBUMS}/{album_id}", cursor=cursors.next(last),
            done=DONE.get(request.query.get("done", "")), selects_all="all" in request.query,
        )  # fmt: skip


@routes.add("POST", f"{ALBUM}/waiting", "Accept or reject the selected photos of guests")
async def decide_waiting(node: Node, caller: Caller, web: Web, request: Request, album_id: int) -> Response:
    page = f"{ALBUMS}/{album_id}/waiting"
    fields = await web.session_form(
        request, page, "go_back", bytes_max=FORM_BYTES_MAX, fields_max=PAGE_PHOTOS + 2
    )
    selected = [name.removeprefix("photo_") for name in fields if name.startswith("photo_")]
    media, do = [problems.checked_id("photo", text) for text in selected], fields.get("do", "")
    if not media or do not in DONE:
        return _waiting_page(node, web, request, album_id, Mistake(web.words(request)("albums_select_some")))
    try:
        await actions.decide_uploads(caller, album_id, media, accepts=do == "accept")
    except Refused as refusal:
        return _waiting_page(node, web, request, album_id, mistake_of(web.words(request), refusal, {}))
    return web.redirect(f"{page}?done={do}")
