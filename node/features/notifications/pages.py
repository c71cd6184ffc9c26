"""The page /settings/notifications: what users want to get on their devices. And the button that marks all
notifications as read, if no script does it.

The page works without scripts, apart from turning notifications on.
"""

from typing import Final

from node.features.accounts.typed_names import typed_people
from node.features.notifications import actions
from node.features.notifications.actions import QuietTimes
from node.features.notifications.push_sender import PushSender
from node.features.notifications.push_views import view_push, view_settings
from node.features.notifications.setting_commands import TOPICS
from node.http.problems import checked_id
from node.http.request import Request, Response
from node.http.request_checks import WEB
from node.http.routes import Routes
from node.runtime.caller import Caller
from node.runtime.node import Node
from node.runtime.problems import Problem
from node.social.feature_levels import Level
from node.web.mistakes import Mistake
from node.web.shell import Web
from storage.ids import partition_of

LIST: Final = "/notifications"
PATH: Final = "/settings/notifications"
DONE: Final = "done"  # in the query after the form was saved
FROM: Final = ("everyone", "following", "off")

routes = Routes(WEB)


@routes.add("GET", PATH, "Notifications on your devices")
async def show_page(node: Node, web: Web, request: Request) -> Response:
    await node.database.visible(partition_of(request.viewer))
    return _page(node, web, request)


def _page(
    node: Node, web: Web, request: Request, error: Mistake | None = None, fields: dict[str, str] | None = None
) -> Response:
    with node.database.read() as rows:
        push = view_push(rows, request.viewer, request.session.session)
        chosen = view_settings(node, rows, request.viewer)
        can_test = node.get(PushSender).can_send(rows)
    return web.page(
        request, "notification_settings.html", 422 if error else 200, push=push, chosen=chosen,
        can_test=can_test, typed=fields or {},
        error=error, done=DONE in request.query, has_openings=node.database.level >= Level.VERSION_1_3,
    )  # fmt: skip


@routes.add("POST", PATH, "Change what you get on your devices")
async def save(node: Node, web: Web, request: Request, caller: Caller) -> Response:
    fields, t = await web.session_form(request, PATH, "push_title"), web.words(request)
    people = [name.removeprefix("off_") for name in fields if name.startswith("off_")]
    if typed := fields.get("person", "").strip():
        user_ids, error = await typed_people(node, caller.user, typed, t)
        if error:
            return _page(node, web, request, Mistake(error, "person"), fields)
        people += map(str, user_ids)
    topics = {topic: fields[f"topic_{topic}"] for topic in TOPICS if fields.get(f"topic_{topic}") in FROM}
    quiet = _quiet_hours(fields) if "quiet" in fields else None
    try:
        await actions.change_settings(
            caller,
            topics,
            quiet,
            [checked_id("people_off", text) for text in people],
            contest_openings="contest_openings" in fields if "has_openings" in fields else None,
        )
    except Problem as problem:
        if problem.code != "invalid_field":
            raise
        field = "time_zone" if "zone" in problem.detail else "start"
        return _page(node, web, request, Mistake(t("push_wrong_time"), field), fields)
    return web.redirect(f"{PATH}?{DONE}")


@routes.add("POST", LIST, "Mark notifications as read")
async def mark_read(web: Web, request: Request, caller: Caller) -> Response:
    fields = await web.session_form(request, LIST, "notifications")
    await actions.mark_read(caller, checked_id("up_to", fields.get("up_to", "")))
    return web.redirect(LIST)


def _quiet_hours(fields: dict[str, str]) -> QuietTimes:
    zone = fields.get("time_zone", "").strip() or "UTC"
    return QuietTimes(start=fields.get("start", ""), end=fields.get("end", ""), time_zone=zone)
