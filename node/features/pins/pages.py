"""The form that pins a post."""

from cluster.partition.commands import Refused
from node.features.pins import actions
from node.features.pins.commands import PINS_MAX
from node.http.request import Request, Response
from node.http.request_checks import WEB
from node.http.routes import Routes
from node.runtime.caller import Caller
from node.web.shell import Web

routes = Routes(WEB)


@routes.add("POST", "/p/<id:post_id>/pin", "Pin or unpin a post")
async def pin_form(caller: Caller, web: Web, request: Request, post_id: int) -> Response:
    page = f"/p/{post_id}"
    fields = await web.session_form(request, page, "pin")
    try:
        await actions.pin_post(caller, post_id, is_pinned="undo" not in fields)
    except Refused as refusal:
        if refusal.code != "conflict":
            raise
        t = web.words(request)
        return web.message(request, t("pin"), t("pins_full", count=PINS_MAX), 409, page, t("back"))
    return web.redirect(page)
