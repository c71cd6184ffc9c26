"""Notifications, and conversations."""

from functools import partial
from itertools import islice, takewhile

from node.features.mastodon import account_actions, notification_views
from node.features.mastodon.direct_statuses import Thread, is_listed
from node.features.mastodon.notification_reads import Event, events_page, find_event
from node.features.mastodon.paging import Paging, Slice, add_link, read_page, render_page
from node.features.mastodon.rendering import base_of, rendering_for
from node.features.mastodon.routes import MastodonRoutes
from node.features.messages import actions as messages
from node.features.messages.reads import (
    ACCEPTED_SECTIONS,
    REQUEST_SECTIONS,
    Allowance,
    ConversationList,
    find_conversation,
)
from node.http.request import Request, Response, render
from node.runtime.caller import Caller
from node.runtime.node import Node
from node.runtime.problems import Problem
from storage.ids import partition_of
from storage.rows import Reader

routes = MastodonRoutes()


class NotificationFilter(Paging, frozen=True):
    types: tuple[str, ...] = ()
    exclude_types: tuple[str, ...] = ()
    account_id: int = 0

    def admits(self, event: Event) -> bool:
        is_chosen = (not self.types or event.type in self.types) and event.type not in self.exclude_types
        return is_chosen and self.account_id in (0, event.user)


@routes.add("GET", "/api/v1/notifications", "Notifications", scope="read:notifications")
async def notifications(node: Node, request: Request, parameters: NotificationFilter) -> Response:
    def step(before: int, count: int, rows: Reader) -> Slice:
        events, last = events_page(rows, request.viewer, before, parameters.after, count, parameters.admits)
        rendering = rendering_for(node, rows, request)
        entries = ((event.id, notification_views.notification(rendering, event)) for event in events)
        return Slice([entry for entry in entries if entry[1]], last)

    async def read(before: int, count: int) -> Slice:
        return await node.database.with_rows(partial(step, before, count))

    page = await read_page(parameters, read, parameters.count(40, 80))
    return render_page(request, base_of(node, request), page)


@routes.add("GET", "/api/v1/notifications/<id:event_id>", "A notification", scope="read:notifications")
def show_notification(node: Node, rows: Reader, request: Request, event_id: int) -> Response:
    event = find_event(rows, request.viewer, event_id)
    shown = notification_views.notification(rendering_for(node, rows, request), event) if event else None
    if shown is None:
        raise Problem("not_found", f"there is no notification {event_id}")
    return render(shown)


@routes.add("POST", "/api/v1/notifications/clear", "Dismiss all notifications", scope="write:notifications")
async def clear_notifications(caller: Caller) -> Response:
    await account_actions.dismiss_all(caller)
    return render({})


@routes.add(
    "POST",
    "/api/v1/notifications/<id:event_id>/dismiss",
    "Dismiss a notification",
    scope="write:notifications",
)
async def dismiss_notification(caller: Caller, event_id: int) -> Response:
    with caller.node.database.read() as rows:
        if find_event(rows, caller.user, event_id) is None:
            raise Problem("not_found", f"there is no notification {event_id}")
    await account_actions.dismiss(caller, event_id)
    return render({})


# --- conversations -------------------------------------------------------------------------------------
@routes.add("GET", "/api/v1/conversations", "Conversations and requests for them", scope="read:statuses")
def list_conversations(node: Node, rows: Reader, request: Request, parameters: Paging) -> Response:
    viewer, count, after, before = request.viewer, parameters.count(), parameters.after, parameters.before
    entries = ConversationList(rows, viewer).entries(ACCEPTED_SECTIONS + REQUEST_SECTIONS, count, before)
    between = takewhile(lambda entry: entry[0] > after, entries)
    ordered = reversed([*between]) if parameters.min_id else between
    rendering, allowance = rendering_for(node, rows, request), Allowance()
    page = list(islice((entry for entry in ordered if is_listed(rendering, entry[1])), count))
    page.sort(key=lambda entry: -entry[0])
    if page:
        add_link(request, rendering.base, page[-1][0], page[0][0])
    return render([Thread(rendering, listed).conversation(allowance) for _, listed in page])


@routes.add(
    "POST", "/api/v1/conversations/<id:conversation_id>/read", "Mark a conversation as read",
    scope="write:conversations",
)  # fmt: skip
async def read_messages(node: Node, request: Request, caller: Caller, conversation_id: int) -> Response:
    await messages.mark_read(caller, conversation_id)
    await node.database.require_visible(partition_of(conversation_id))
    with node.database.read() as rows:
        listed = find_conversation(rows, conversation_id, caller.user)
        return render(Thread(rendering_for(node, rows, request), listed).conversation())


@routes.add(
    "DELETE", "/api/v1/conversations/<id:conversation_id>", "Delete a conversation for oneself",
    scope="write:conversations",
)  # fmt: skip
async def delete_conversation(caller: Caller, conversation_id: int) -> Response:
    await messages.clear_conversation(caller, conversation_id)
    await caller.node.database.visible(partition_of(conversation_id))
    return render({})
