"""The form that replaces a photo's file. It needs no scripts."""

from typing import Final

from msgspec.structs import replace

from cluster.clock import now_ms
from cluster.partition.commands import Refused
from node.features.albums.upload_files import upload_cause
from node.features.albums.upload_form import staged_form
from node.features.albums.upload_types import FileTooLarge
from node.features.media.edit_commands import own_medium
from node.features.posts.views import Renderer
from node.features.replacements import actions
from node.features.replacements.commands import replaceable
from node.features.replacements.forms import EDIT_MAX, edit_in
from node.http.request import Request, Response
from node.http.request_checks import WEB
from node.http.routes import Routes
from node.runtime.caller import Caller
from node.runtime.node import Node
from node.runtime.problems import Problem
from node.social.feature_levels import Level
from node.social.media import NO_MORE, edit_of
from node.social.post_states import is_gone
from node.social.records import VARIANTS, PhotoEdit
from node.web.mistakes import StaleForm
from node.web.shell import Web

PATH: Final = "/library/<id:media_id>/replace"
FIELDS_MAX: Final = {"csrf": 200, "edit": EDIT_MAX, "whole": 2}  # characters
REFUSALS: Final = {
    "conflict": "replace_impossible",
    "crop_needed": "replace_other_frame",
    "in_review": "replace_impossible",
    "edit_locked": "replace_locked",
    "unavailable": "replace_busy",
}

routes = Routes(WEB)


@routes.add("GET", PATH, "The form to replace a photo's file")
def replace_page(node: Node, web: Web, request: Request, media_id: int) -> Response:
    if accept := web.accept_page(request):
        return web.redirect(accept)
    return _page(node, web, request, media_id)


@routes.add("POST", PATH, "Replace a photo's file", limit="uploads", publishes=True)
async def replace_chosen(node: Node, caller: Caller, web: Web, request: Request, media_id: int) -> Response:
    fields, t, path = dict[str, str](), web.words(request), f"/library/{media_id}/replace"
    try:
        async with staged_form(node, request, FIELDS_MAX, fields, "") as upload:
            try:
                web.cookies.check(request, f"session:{request.session.session}", fields.get("csrf", ""))
            except Problem:
                raise StaleForm(path, "replace_file") from None
            if upload is None:
                raise Problem("invalid_field", "photo: the file is empty")
            edit = PhotoEdit() if fields.get("whole") else edit_in(fields.get("edit", ""))
            await actions.replace_file(caller, media_id, replace(upload.file, name=upload.name), edit)
    except FileTooLarge as error:
        return _page(node, web, request, media_id, t("albums_file_large", megabytes=error.bytes_max // 10**6))
    except (Refused, Problem) as refusal:
        key = REFUSALS.get(refusal.code)
        return _page(node, web, request, media_id, t(key) if key else upload_cause(web, request, refusal))
    return web.redirect(f"{path}?done")


def _page(node: Node, web: Web, request: Request, media_id: int, error: str = "") -> Response:
    viewer = request.viewer
    with node.database.read() as rows:
        medium = own_medium(rows, viewer, media_id)
        try:
            node.database.require_level(Level.VERSION_1_3)
            posts = replaceable(rows, viewer, media_id)[1]
        except Refused:
            posts = None
        blob = medium.variants[VARIANTS.index("medium")].jpeg if posts is not None else b""
        return web.page(
            request, "replace_file.html", 422 if error else 200, rows=rows, error=error, medium=medium,
            is_cropped=replace(edit_of(medium) or PhotoEdit(), credits=False, turns=0) != PhotoEdit(),
            media_id=media_id, name=(medium.more or NO_MORE).name, is_done="done" in request.query,
            picture=node.get(Renderer).file_url(blob, "jpeg", viewer, True, now_ms()) if blob else "",
            post_id=next((id for id, post in (posts or {}).items() if not is_gone(post)), 0),
        )  # fmt: skip
