"""The routes that hand albums and events over."""

from typing import Annotated, Any, Final

from msgspec import Meta

from cluster.partition.commands import Refused
from node.features.hand_over import actions
from node.features.hand_over.reads import SharedKind, leads, without_owner_page
from node.features.hand_over.views import HandOverView, SharedList, view_hand_over, view_shared
from node.features.member_groups.rows import require_group
from node.http.pagination import Page, PageQuery
from node.http.problems import Body, checked_id
from node.http.request import Response, empty, render
from node.http.routes import Routes
from node.runtime.caller import Caller
from node.runtime.node import ReadNode
from storage.rows import Reader

ALBUM: Final = "/v1/albums/<id:album_id>"
EVENT: Final = "/v1/booking/events/<id:event_id>"


class NewOwner(Body, frozen=True):
    user_id: Annotated[str, Meta(max_length=20)]  # a member who sees it


_STATE: Final[dict[str, Any]] = {"answers": {200: HandOverView}, "problems": ("not_found",)}
_END: Final[dict[str, Any]] = {"answers": {204: None}, "problems": ("not_found", "conflict")}
_OFFER: Final[dict[str, Any]] = {
    "body": NewOwner, "answers": {200: HandOverView}, "needs_session": True,
    "problems": ("not_found", "forbidden", "invalid_field", "conflict", "new_account_limit"),
}  # fmt: skip
_CHANGE: Final[dict[str, Any]] = {
    "answers": {200: HandOverView}, "problems": ("not_found", "forbidden", "conflict"), "needs_session": True,
    "idempotent_by_key": True, "publishes": True,
}  # fmt: skip

album_routes = Routes("albums")
event_routes = Routes("booking")
group_routes = Routes("groups")


def _state(caller: Caller, kind: SharedKind, shared_id: int) -> Response:
    with caller.node.database.read() as rows:
        return render(view_hand_over(caller.node, rows, kind, shared_id, caller.user))


# --- albums --------------------------------------------------------------------------------------------
@album_routes.add("GET", f"{ALBUM}/hand-over", "Whether an album is offered, or can be taken over", **_STATE)
def get_album_hand_over(node: ReadNode, rows: Reader, viewer: int, album_id: int) -> Response:
    return render(view_hand_over(node, rows, "album", album_id, viewer))


@album_routes.add("PUT", f"{ALBUM}/hand-over", "Offer your album to a member", **_OFFER)
async def offer_album(caller: Caller, body: NewOwner, album_id: int) -> Response:
    await actions.offer(caller, "album", album_id, checked_id("user_id", body.user_id))
    return _state(caller, "album", album_id)


@album_routes.add("DELETE", f"{ALBUM}/hand-over", "Withdraw or decline the offer of an album", **_END)
async def end_album_offer(caller: Caller, album_id: int) -> Response:
    await actions.end_offer(caller, "album", album_id)
    return empty()


@album_routes.add("POST", f"{ALBUM}/hand-over/accept", "Accept an album that is offered to you", **_CHANGE)
async def accept_album(caller: Caller, album_id: int) -> Response:
    await actions.accept(caller, "album", album_id)
    return _state(caller, "album", album_id)


@album_routes.add("POST", f"{ALBUM}/take-over", "As a leader, take over an album of your group", **_CHANGE)
async def take_over_album(caller: Caller, album_id: int) -> Response:
    await actions.take_over(caller, "album", album_id)
    return _state(caller, "album", album_id)


# --- events --------------------------------------------------------------------------------------------
@event_routes.add("GET", f"{EVENT}/hand-over", "Whether an event is offered, or can be taken over", **_STATE)
def get_event_hand_over(node: ReadNode, rows: Reader, viewer: int, event_id: int) -> Response:
    return render(view_hand_over(node, rows, "event", event_id, viewer))


@event_routes.add("PUT", f"{EVENT}/hand-over", "Offer your event to a member", **_OFFER)
async def offer_event(caller: Caller, body: NewOwner, event_id: int) -> Response:
    await actions.offer(caller, "event", event_id, checked_id("user_id", body.user_id))
    return _state(caller, "event", event_id)


@event_routes.add("DELETE", f"{EVENT}/hand-over", "Withdraw or decline the offer of an event", **_END)
async def end_event_offer(caller: Caller, event_id: int) -> Response:
    await actions.end_offer(caller, "event", event_id)
    return empty()


@event_routes.add("POST", f"{EVENT}/hand-over/accept", "Accept an event that is offered to you", **_CHANGE)
async def accept_event(caller: Caller, event_id: int) -> Response:
    await actions.accept(caller, "event", event_id)
    return _state(caller, "event", event_id)


@event_routes.add("POST", f"{EVENT}/take-over", "As a leader, take over an event of your group", **_CHANGE)
async def take_over_event(caller: Caller, event_id: int) -> Response:
    await actions.take_over(caller, "event", event_id)
    return _state(caller, "event", event_id)


# --- groups --------------------------------------------------------------------------------------------
@group_routes.add(
    "GET", "/v1/groups/<id:group_id>/without-owner", "For leaders: albums and events whose owners left",
    query=PageQuery, answers={200: SharedList}, problems=("not_found", "forbidden", "invalid_cursor"),
)  # fmt: skip
def list_without_owner(rows: Reader, viewer: int, page: Page, group_id: int) -> Response:
    require_group(rows, group_id)
    if not leads(rows, group_id, viewer):
        raise Refused("forbidden", "only the leaders of a group can take over what belongs to it")
    items, last = without_owner_page(rows, group_id, page.open(f"without owner/{group_id}", int), page.limit)
    return render(SharedList(tuple(map(view_shared, items)), page.seal(last)))
