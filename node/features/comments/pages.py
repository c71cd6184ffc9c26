"""The form with which an author turns comments and reposts off. Scripts like and edit comments, as they
write them."""

from node.features.comments import actions
from node.http.request import Request, Response
from node.http.request_checks import WEB
from node.http.routes import Routes
from node.runtime.caller import Caller
from node.web.shell import Web

routes = Routes(WEB)


@routes.add("POST", "/p/<id:post_id>/switches", "Turn comments or reposts off or on")
async def switch(caller: Caller, web: Web, request: Request, post_id: int) -> Response:
    fields = await web.session_form(request, f"/p/{post_id}", "edit_post")
    is_off = {name: value == "off" for name, value in fields.items()}
    await actions.set_switches(
        caller, post_id, comments_off=is_off.get("comments"), reposts_off=is_off.get("reposts")
    )
    return web.redirect(f"/p/{post_id}")
