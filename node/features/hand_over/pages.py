"""The page on which an album or event is offered, accepted or taken over. It works without scripts."""

from typing import Final

from cluster.partition.commands import Refused
from node.features.accounts.typed_names import typed_people
from node.features.hand_over import actions
from node.features.hand_over.reads import SharedKind
from node.features.hand_over.views import view_hand_over
from node.http.request import Request, Response
from node.http.request_checks import WEB
from node.http.routes import Routes
from node.runtime.caller import Caller
from node.runtime.node import Node
from node.runtime.problems import Problem
from node.web.mistakes import Mistake
from node.web.shell import Web

ALBUM_PAGE: Final = "/albums/<id:album_id>/hand-over"
EVENT_PAGE: Final = "/events/<id:event_id>/hand-over"

routes = Routes(WEB)


@routes.add("GET", ALBUM_PAGE, "Hand an album over: the form")
def album_hand_over_form(node: Node, web: Web, request: Request, album_id: int) -> Response:
    return _page(node, web, request, "album", album_id)


@routes.add("GET", EVENT_PAGE, "Hand an event over: the form")
def event_hand_over_form(node: Node, web: Web, request: Request, event_id: int) -> Response:
    return _page(node, web, request, "event", event_id)


@routes.add("POST", ALBUM_PAGE, "Offer, accept or take over an album")
async def hand_album_over(caller: Caller, web: Web, request: Request, album_id: int) -> Response:
    return await _submit(caller, web, request, "album", album_id)


@routes.add("POST", EVENT_PAGE, "Offer, accept or take over an event")
async def hand_event_over(caller: Caller, web: Web, request: Request, event_id: int) -> Response:
    return await _submit(caller, web, request, "event", event_id)


def _page(
    node: Node,
    web: Web,
    request: Request,
    kind: SharedKind,
    shared_id: int,
    person: str = "",
    error: Mistake | None = None,
) -> Response:
    with node.database.read() as rows:
        return web.page(
            request, "hand_over.html", 422 if error else 200, rows=rows, at=f"/{kind}s/{shared_id}",
            state=view_hand_over(node, rows, kind, shared_id, request.viewer), person=person, error=error,
        )  # fmt: skip


async def _submit(caller: Caller, web: Web, request: Request, kind: SharedKind, shared_id: int) -> Response:
    node, shown = caller.node, f"/{kind}s/{shared_id}"
    fields = await web.session_form(request, f"{shown}/hand-over", "hand_over")
    match fields.get("do"):
        case "accept":
            await actions.accept(caller, kind, shared_id)
        case "take_over":
            await actions.take_over(caller, kind, shared_id)
        case "end":
            await actions.end_offer(caller, kind, shared_id)
        case _:
            typed, t = fields.get("person", ""), web.words(request)
            user_ids, error = await typed_people(node, caller.user, typed, t)
            try:
                if not error:
                    await actions.offer(caller, kind, shared_id, user_ids[0])
            except (Refused, Problem) as refusal:
                if refusal.code not in ("not_found", "invalid_field"):
                    raise
                is_unknown = refusal.code == "not_found"
                error = t("picker_nobody") if is_unknown else t("hand_over_does_not_see", name=typed)
            if error:
                return _page(node, web, request, kind, shared_id, typed, Mistake(error, "person"))
            return web.redirect(f"{shown}/hand-over")
    return web.redirect(shown)
