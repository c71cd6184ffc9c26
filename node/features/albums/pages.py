"""The pages of albums. They work without scripts; `static/albums.js` uploads files one by one."""

from typing import Any, Final

from cluster.partition.commands import Refused
from node.blobs.receiver import TooLarge, UploadReceiver
from node.features.albums import actions, reads
from node.features.albums.album_html import photo_values, wall_values
from node.features.albums.commands import PHOTOS_MAX, TEXT_MAX, TITLE_MAX, AlbumChoices
from node.features.albums.rows import require_album, require_open_album, require_own_album
from node.features.albums.views import people_on_cards, view_album, view_albums
from node.features.posts.photo_form import OVERHEAD_BYTES, file_chunks
from node.features.posts.reads import GridCursor
from node.features.posts.viewing import render_grid
from node.features.posts.views import decode_post
from node.http.bodies import Field, FileStart, form
from node.http.pagination import PAGE_LIMIT
from node.http.problems import checked_id
from node.http.request import Request, Response
from node.http.request_checks import WEB
from node.http.routes import Routes
from node.runtime.caller import Caller
from node.runtime.node import Node, ReadNode
from node.runtime.problems import Problem
from node.social.audiences import BY_NAME, ME
from node.web.lists import list_of, user_named
from node.web.shell import StaleForm, Web
from storage.rows import Reader

ALBUMS: Final = "/albums"
ALBUM: Final = f"{ALBUMS}/<id:album_id>"
FORM_BYTES_MAX: Final = 64 << 10  # the longest texts, as forms encode them
AT_ONCE_MAX: Final = 50  # files of one form without scripts
LIMITS: Final[dict[str, Any]] = {"title_max": TITLE_MAX, "text_max": TEXT_MAX, "audiences": tuple(BY_NAME)}
# Texts for refusals that a form explains next to what was typed.
REFUSALS: Final = {
    "invalid_field": "albums_invalid",
    "conflict": "albums_full",
    "text_not_allowed": "text_not_allowed",
    "new_account_limit": "problem_new_account",
    "quota_reached": "problem_quota",
    "unsupported_media": "problem_no_picture",
    "invalid_media": "photo_unreadable",
}

routes = Routes(WEB)


def _explain(web: Web, request: Request, refusal: Refused | Problem) -> str:
    """Raises the refusal if no form can explain it."""
    if refusal.code not in REFUSALS:
        raise refusal
    return web.words(request)(REFUSALS[refusal.code])


# --- reading -------------------------------------------------------------------------------------------
@routes.add("GET", ALBUMS, "The albums of this site", sign_in="optional")
def albums_page(node: ReadNode, web: Web, request: Request, rows: Reader, viewer: int) -> Response:
    cursors, after = list_of(node, request, "albums", int)
    albums, last = reads.site_albums(rows, range(node.partitions), viewer, after, PAGE_LIMIT)
    views = view_albums(node, rows, albums, viewer)
    return web.page(request, "albums.html", rows=rows, albums=views, cursor=cursors.next(last), user=None)


@routes.add("GET", "/@<username>/albums", "A user's albums", sign_in="optional")
def user_albums_page(
    node: ReadNode, web: Web, request: Request, rows: Reader, viewer: int, username: str
) -> Response:
    user = user_named(node, rows, viewer, username)
    cursors, after = list_of(node, request, f"albums/{user.id}", int)
    albums, last = reads.user_albums(rows, int(user.id), viewer, after, PAGE_LIMIT)
    views = view_albums(node, rows, albums, viewer)
    return web.page(
        request, "albums.html", rows=rows, albums=views, cursor=cursors.next(last), user=user,
        indexable=web.is_indexable(request, people_on_cards(views), rows),
    )  # fmt: skip


@routes.add("GET", ALBUM, "An album and its photos", sign_in="optional")
def album_page(
    node: ReadNode, web: Web, request: Request, rows: Reader, viewer: int, album_id: int
) -> Response:
    listed = album_id, require_album(rows, album_id, viewer)
    album, wall = view_album(node, rows, album_id, viewer), wall_values(node, request, rows, listed, viewer)
    shown = [album.owner, *(album.contributors or ()), *(photo.user for photo in wall["photos"])]
    return web.page(
        request, "album.html", rows=rows, album=album, at=f"{ALBUMS}/{album_id}", **wall,
        indexable=web.is_indexable(request, shown, rows),
    )  # fmt: skip


@routes.add("GET", f"{ALBUM}/<id:media_id>", "A photo of an album", sign_in="optional")
def album_photo_page(
    node: ReadNode, web: Web, request: Request, rows: Reader, viewer: int, album_id: int, media_id: int
) -> Response:
    listed = album_id, require_album(rows, album_id, viewer)
    return web.page(
        request, "album_photo.html", rows=rows, album=view_albums(node, rows, [listed], viewer)[0],
        at=f"{ALBUMS}/{album_id}", **photo_values(node, rows, listed, media_id, viewer),
    )  # fmt: skip


# --- the owner -----------------------------------------------------------------------------------------
@routes.add("GET", f"{ALBUMS}/new", "Make an album: the form")
def new_album_form(web: Web, request: Request) -> Response:
    fields = {name: request.query.get(name, "")[:TITLE_MAX] for name in ("title", "event")}
    return web.page(request, "album_form.html", album=None, fields=fields, error="", **LIMITS)


@routes.add("POST", f"{ALBUMS}/new", "Make an album", publishes=True)
async def new_album(caller: Caller, web: Web, request: Request) -> Response:
    fields = await web.session_form(request, f"{ALBUMS}/new", "albums_new", bytes_max=FORM_BYTES_MAX)
    try:
        album_id = await actions.create_album(caller, _choices(fields))
    except (Refused, Problem) as refusal:
        error = _explain(web, request, refusal)
        return web.page(request, "album_form.html", 422, album=None, fields=fields, error=error, **LIMITS)
    return web.redirect(f"{ALBUMS}/{album_id}")


def _choices(fields: dict[str, str]) -> AlbumChoices:
    return AlbumChoices(
        title=fields.get("title", "").strip(),
        text=fields.get("text", "").replace("\r\n", "\n").strip(),
        audience=next((audience for name, audience in BY_NAME.items() if name == fields.get("audience")), ME),
        is_open="open" in fields,
        newest_first=fields.get("order") == "newest_first",
        event=checked_id("event", fields["event"]) if fields.get("event") else None,
    )


@routes.add("GET", f"{ALBUM}/edit", "Change an album: the form")
def edit_album_form(node: Node, web: Web, request: Request, album_id: int) -> Response:
    return _edit_page(node, web, request, album_id)


def _edit_page(node: Node, web: Web, request: Request, album_id: int, **values: Any) -> Response:
    """`values` has what was typed and why it was refused, if a form was sent."""
    with node.database.read() as rows:
        require_own_album(rows, album_id, request.viewer)
        album = view_album(node, rows, album_id, request.viewer)
    fields = {"title": album.title, "text": album.text, "audience": album.audience, "order": album.order}
    shown = {"fields": fields | ({"open": "on"} if album.open else {}), "error": "", **LIMITS, **values}
    return web.page(request, "album_form.html", 422 if values else 200, album=album, **shown)


@routes.add("POST", f"{ALBUM}/edit", "Change an album", publishes=True)
async def edit_album(node: Node, caller: Caller, web: Web, request: Request, album_id: int) -> Response:
    page = f"{ALBUMS}/{album_id}"
    fields = await web.session_form(request, f"{page}/edit", "albums_edit", bytes_max=FORM_BYTES_MAX)
    try:
        await actions.change_album(caller, album_id, _choices(fields))
    except (Refused, Problem) as refusal:
        return _edit_page(node, web, request, album_id, fields=fields, error=_explain(web, request, refusal))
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
    name = fields.get("person", "").strip().removeprefix("@")
    try:
        with node.database.read() as rows:
            invited = user_named(node, rows, caller.user, name)
        await actions.invite(caller, album_id, int(invited.id))
    except (Refused, Problem) as refusal:
        is_unknown = refusal.code == "not_found"
        error = (
            web.words(request)("push_nobody", name=name) if is_unknown else _explain(web, request, refusal)
        )
        return _edit_page(node, web, request, album_id, person=name, person_error=error)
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
            return web.redirect(page)
        case "cover":
            await actions.change_album(caller, album_id, AlbumChoices(cover=media_id))
        case _:
            position = min(checked_id("position", fields.get("position", "")), PHOTOS_MAX)
            await actions.move_photo(caller, album_id, media_id, position)
    return web.redirect(f"{page}/{media_id}")


@routes.add("POST", f"{ALBUM}/consent", "Show your uploads to all who see the album now", publishes=True)
async def agree(caller: Caller, web: Web, request: Request, album_id: int) -> Response:
    page = f"{ALBUMS}/{album_id}"
    fields = await web.session_form(request, page, "go_back")
    try:
        await actions.agree_to_reach(caller, album_id, fields.get("version", "")[:TITLE_MAX])
    except Refused as refusal:
        if refusal.code != "conflict":  # otherwise the page asks again, with the new reach
            raise
    return web.redirect(page)


# --- adding photos -------------------------------------------------------------------------------------
@routes.add("GET", f"{ALBUM}/add", "Add photos to an album: the forms")
def add_form(node: Node, web: Web, request: Request, album_id: int) -> Response:
    return _add_page(node, web, request, album_id, [])


def _add_page(
    node: Node, web: Web, request: Request, album_id: int, errors: list[str], added: int = 0
) -> Response:
    viewer = request.viewer
    cursors, after = list_of(node, request, f"photos/{viewer}", GridCursor)
    with node.database.read() as rows:
        listed = album_id, require_open_album(rows, album_id, viewer)
        raws, last = render_grid(node, rows, viewer, viewer, after, PAGE_LIMIT)
        present = set(map(str, reads.shown_order(rows, listed)))
        posts = [
            post
            for post in map(decode_post, raws)
            if any(medium.urls and not medium.video and medium.id not in present for medium in post.media)
        ]
        return web.page(
            request, "album_add.html", 422 if errors else 200, rows=rows, errors=errors, added=added,
            album=view_album(node, rows, album_id, viewer), posts=posts, cursor=cursors.next(last),
            at_once_max=AT_ONCE_MAX, photo_bytes_max=node.settings.media.photo_bytes_max,
        )  # fmt: skip


@routes.add("POST", f"{ALBUM}/add", "Add the photos of your posts to an album", publishes=True)
async def add_posts(node: Node, caller: Caller, web: Web, request: Request, album_id: int) -> Response:
    fields = await web.session_form(request, f"{ALBUMS}/{album_id}/add", "albums_add")
    posts = [checked_id("post", name.removeprefix("post_")) for name in fields if name.startswith("post_")]
    if not posts:
        return _add_page(node, web, request, album_id, [web.words(request)("albums_choose_posts")])
    try:
        await actions.add_posts(caller, album_id, posts)
    except (Refused, Problem) as refusal:
        return _add_page(node, web, request, album_id, [_explain(web, request, refusal)])
    return web.redirect(f"{ALBUMS}/{album_id}")


@routes.add("POST", f"{ALBUM}/upload", "Upload photos to an album", limit="uploads", publishes=True)
async def upload(node: Node, caller: Caller, web: Web, request: Request, album_id: int) -> Response:
    """The field `csrf` comes first. Files are added while they arrive, and never twice."""
    page, bytes_max = f"{ALBUMS}/{album_id}", node.settings.media.photo_bytes_max
    events = form(
        request, AT_ONCE_MAX * bytes_max + OVERHEAD_BYTES, files=("photo",), texts=("csrf",),
        parts_max=AT_ONCE_MAX + 1,
    )  # fmt: skip
    first = await anext(events, None)
    try:
        web.cookies.check(
            request, f"session:{request.session.session}", first.value if isinstance(first, Field) else ""
        )
    except Problem:
        raise StaleForm(f"{page}/add", "albums_add") from None
    errors, added = list[str](), 0
    async for event in events:
        if not isinstance(event, FileStart):
            continue
        name = (event.file_name or "")[:TITLE_MAX]
        try:
            await actions.require_room(caller, album_id)
            received = await node.get(UploadReceiver).receive(file_chunks(events), bytes_max)
            try:
                if name or received.size:  # a form without a chosen file has an empty one
                    await actions.upload_photo(caller, album_id, received)
                    added += 1
            finally:
                received.staged.abandon()
        except TooLarge:
            errors.append(f"{name}: {web.words(request)('problem_too_large')}")
        except (Refused, Problem) as refusal:
            errors.append(f"{name}: {_explain(web, request, refusal)}")
    return _add_page(node, web, request, album_id, errors, added) if errors else web.redirect(page)
