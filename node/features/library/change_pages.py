"""The form that changes selected photos: it asks for the value, warns, and names the photos that failed.

With scripts, `static/library_changes.js` shows the fields of this form in a dialog, and calls the API.
"""

from collections.abc import Iterable, Mapping
from functools import partial
from itertools import islice
from typing import Any, Final, get_args
from urllib.parse import urlencode

import msgspec

from cluster.partition.commands import Refused
from node.features.albums.actions import create_album
from node.features.albums.commands import TITLE_MAX, AlbumChoices
from node.features.albums.list_reads import albums_titled
from node.features.library import actions
from node.features.library.answers import view_preview, view_results
from node.features.library.changes import Action, LibraryUndo
from node.features.library.forms import (
    CHOSEN,
    FORM_BYTES_MAX,
    FORM_FIELDS_MAX,
    LIBRARY,
    change_of,
    chosen_ids,
    ticked_ids,
)
from node.features.library.present_values import Earlier, Value, present_fields, values_by_id
from node.features.library.reads import Photo, photos_among
from node.features.library.viewers import Uses
from node.features.library.views import view_album_choice
from node.features.member_groups.audience_views import group_choices
from node.features.posts.commands import ALBUM_MAX
from node.features.trash.notices import report, with_parameter
from node.http.problems import checked_id
from node.http.request import Request, Response
from node.http.request_checks import WEB
from node.http.routes import Routes
from node.runtime.caller import Caller
from node.runtime.node import Node
from node.runtime.problems import Problem
from node.social.audiences import BY_NAME, ME, group_of
from node.social.custody import with_held
from node.web.mistakes import Mistake, mistake_of
from node.web.shell import Web, safe_path

CHANGE: Final = f"{LIBRARY}/change"
ALBUMS_OFFERED_MAX: Final = 100  # a filter finds the others
NEW_ALBUM: Final = "new"  # in place of an album's id
UNDO_BYTES_MAX: Final = 1 << 20  # enough for long captions of all photos of a page
# The field with the values from before the change. Scripts know a form again although its `shown_…` differ.
EARLIER: Final = "shown_values"

routes = Routes(WEB)


@routes.add("GET", CHANGE, "The fields of a change")
def library_change_form(node: Node, web: Web, request: Request) -> Response:
    """Scripts name the selected photos as `media`, or say that too many are selected, which may `differ`."""
    fields = {name: request.query.get(name, "") for name in ("action", "title", "differ")}
    return _form(node, web, request, fields | _ticked(request))


def _ticked(request: Request) -> dict[str, str]:
    return {f"{CHOSEN}{media_id}": "on" for media_id in chosen_ids(request)[:FORM_FIELDS_MAX]}


@routes.add("GET", f"{LIBRARY}/add", "Add photos of your library to an album: the form")
def library_adding_form(node: Node, web: Web, request: Request) -> Response:
    media = chosen_ids(request)
    fields = {"action": "add_to_album", **_ticked(request)}
    if album := request.query.get("album"):
        fields |= {"album_id": str(checked_id("album", album)), "is_fixed": "on"}
    return _form(
        node, web, request, fields | {"back": f"{LIBRARY}/{media[0]}" if len(media) == 1 else LIBRARY}
    )


def _form(
    node: Node, web: Web, request: Request, fields: Mapping[str, str], status: int = 200, **values: Any
) -> Response:
    if fields.get("action") not in get_args(Action):
        raise Problem("not_found")
    with node.database.read() as rows:
        user, chosen, action = request.viewer, ticked_ids(fields), fields["action"]
        albums = albums_titled(rows, user, fields.get("title", "")[:TITLE_MAX].strip())
        offered = list(islice(albums, ALBUMS_OFFERED_MAX + 1)) if action == "add_to_album" else []
        if "step" not in fields and action not in ("add_to_album", "trash"):
            photos = [
                photo for id in with_held(rows, user) for photo in photos_among(rows, id, chosen).values()
            ]
            fields = {
                **present_fields(action, photos),
                **{name: text for name, text in fields.items() if text},
                EARLIER: _earlier_field(action, photos),
            }
        uses = Uses(rows, user)
        return web.page(
            request, "library_change.html", status, rows=rows, fields=fields, chosen=chosen,
            back=safe_path(fields.get("back") or LIBRARY), title_max=TITLE_MAX,
            has_further_albums=len(offered) > ALBUMS_OFFERED_MAX,
            albums=[view_album_choice(uses, *album) for album in offered[:ALBUMS_OFFERED_MAX]],
            groups=group_choices(rows, user) if action == "add_to_album" else {}, **values,
        )  # fmt: skip


def _earlier_field(action: str, photos: Iterable[Photo]) -> str:
    """Return "" if the values would make the form too large. A browser sends up to three bytes for each."""
    values = msgspec.json.encode(values_by_id(action, photos))
    return values.decode() if 3 * len(values) <= UNDO_BYTES_MAX else ""


def _earlier_values(fields: Mapping[str, str]) -> Mapping[int, Value]:
    """Raises Problem invalid_field."""
    shape = dict[int, tuple[str, ...]] if fields.get("action") == "keywords" else dict[int, str]
    try:
        values: Mapping[int, Value] = msgspec.json.decode(fields.get(EARLIER) or "{}", type=shape)
    except msgspec.DecodeError as error:
        raise Problem("invalid_field", f"{EARLIER}: {error}") from None
    return values


@routes.add("POST", CHANGE, "Change selected photos, after asking for what is needed")
async def change_chosen_photos(node: Node, caller: Caller, web: Web, request: Request) -> Response:
    """`step` is missing in the library's own form, then `check`, and `act` once a warning was read."""
    fields = await web.session_form(
        request, LIBRARY, "library", bytes_max=FORM_BYTES_MAX + UNDO_BYTES_MAX, fields_max=FORM_FIELDS_MAX,
        once=caller,
    )  # fmt: skip
    back, step = safe_path(fields.get("back") or LIBRARY), fields.get("step")
    earlier = Earlier(_earlier_values(fields), is_sent_again="shown_again" in fields)

    async def form(status: int = 200, **values: Any) -> Response:
        return await node.database.whole(partial(_form, node, web, request, fields, status, **values))

    if not (media := ticked_ids(fields)):
        return web.redirect(with_parameter(back, "none", "1"))
    if fields.get("action") == "post":
        if len(media) > ALBUM_MAX:
            t = web.words(request)
            return web.message(request, t("library_post"), t("library_post_max"), 422, back, t("library"))
        return web.redirect(f"/new?{urlencode([('media', media_id) for media_id in media])}")
    if step not in ("check", "act") and fields.get("action") != "trash":
        return await form()
    try:
        if fields.get("album_id") == NEW_ALBUM:
            if not fields.get("new_title", "").strip():
                return await form(422, error=Mistake(web.words(request)("library_needs_title"), "new_title"))
            fields["album_id"] = str(await _create_album(caller, fields))
        change = change_of(fields)
        if step != "act":
            preview = view_preview(node, change, await actions.plan_change(caller, change))
            warnings = preview.other_ids, preview.widened, preview.still_shared, preview.deletes
            if any(warnings) or preview.shared_with_guests or preview.erased:
                return await form(preview=preview)
        changed = await actions.change_photos(caller, change)
    except (Refused, Problem) as refusal:
        field = "new_title" if fields.get("album_id") == NEW_ALBUM else fields.get("action", "")
        shown = {name: text for name, text in fields.items() if name != "title"}  # that one is a filter
        error = mistake_of(web.words(request), refusal, shown, field, not_found="refusal_gone")
        return await form(422, error=error)
    results = view_results(changed, web.words(request), change, earlier)
    if changed.failures or results.undo:
        undo = msgspec.json.encode({"changes": results.undo}).decode()
        return await form(results=results, undo=undo, stamps=changed.trashed and changed.trashed.stamps)
    if changed.trashed:
        return await report(caller, web, request, fields, changed.trashed)
    if change.action == "add_to_album":
        return web.redirect(f"/albums/{change.album()}")
    return web.redirect(with_parameter(back, "changed", str(len(media))))


async def _create_album(caller: Caller, fields: Mapping[str, str]) -> int:
    audience = fields.get("new_audience", "")
    known = next((value for name, value in BY_NAME.items() if name == audience), ME)
    choices = AlbumChoices(title=fields.get("new_title", "").strip(), audience=known)
    return await create_album(caller, choices, group_of(audience))


@routes.add("POST", f"{LIBRARY}/undo", "Bring back the values that a change has replaced")
async def undo_chosen_change(node: Node, caller: Caller, web: Web, request: Request) -> Response:
    fields = await web.session_form(request, LIBRARY, "library", bytes_max=UNDO_BYTES_MAX, once=caller)
    try:
        undo = msgspec.json.decode(fields.get("undo", ""), type=LibraryUndo)
    except msgspec.DecodeError as error:
        raise Problem("invalid_field", f"undo: {error}") from None
    changed, back = await actions.undo_changes(caller, undo), safe_path(fields.get("back") or LIBRARY)
    if changed.failures:
        shown = {"action": undo.changes[0].action, "back": back}
        return await node.database.whole(
            partial(_form, node, web, request, shown, results=view_results(changed, web.words(request)))
        )
    return web.redirect(with_parameter(back, "changed", str(len(changed.media))))
