"""The form that reposts a post."""

from node.features.feeds import repost_actions
from node.http.request import Request, Response
from node.http.request_checks import WEB
from node.http.routes import Routes
from node.runtime.caller import Caller
from node.web.shell import Web

routes = Routes(WEB)


@routes.add("POST", "/p/<id:post_id>/repost", "Repost a post, or undo that")
async def repost_form(caller: Caller, web: Web, request: Request, post_id: int) -> Response:
    fields = await web.session_form(request, f"/p/{post_id}", "repost")
    await (repost_actions.undo_repost if "undo" in fields else repost_actions.repost)(caller, post_id)
    return web.redirect(f"/p/{post_id}")
