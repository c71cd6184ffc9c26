"""Announcements: admins make and withdraw them, and members read them."""

from typing import Annotated

import msgspec
from msgspec import Meta

from node.features.announcements import actions
from node.features.announcements.commands import TEXT_MAX, TITLE_MAX
from node.features.announcements.views import AnnouncementView, view_announcements
from node.http.admin_routes import AdminRoutes
from node.http.problems import Body
from node.http.request import Response, empty, render
from node.http.routes import Routes
from node.runtime.caller import Caller
from node.runtime.node import ReadNode
from node.social.people import rfc3339
from storage.ids import time_of
from storage.rows import Reader

routes = Routes("announcements")
admin_routes = AdminRoutes("announcements")


class NewAnnouncement(Body, frozen=True):
    title: Annotated[str, Meta(min_length=1, max_length=TITLE_MAX)]
    text: Annotated[str, Meta(max_length=TEXT_MAX)] = ""


class AnnouncementList(msgspec.Struct, frozen=True):
    announcements: tuple[AnnouncementView, ...]  # newest first


@routes.add("GET", "/v1/announcements", "The announcements of the admins", answers={200: AnnouncementList})
def list_announcements(node: ReadNode, rows: Reader, viewer: int) -> Response:
    return render(AnnouncementList(view_announcements(node, rows, viewer)))


@routes.add(
    "PUT", "/v1/announcements/<id:announcement_id>/read", "Mark an announcement as read", answers={204: None},
    problems=("not_found",),
)  # fmt: skip
async def read_announcement(caller: Caller, announcement_id: int) -> Response:
    await actions.mark_read(caller, announcement_id)
    return empty()


@admin_routes.add(
    "POST", "/v1/admin/announcements", "Put an announcement on top of every member's feed",
    body=NewAnnouncement, answers={201: AnnouncementView}, problems=("invalid_field", "conflict"),
    idempotent_by_key=True,
)  # fmt: skip
async def announce(caller: Caller, body: NewAnnouncement) -> Response:
    id = await actions.announce(caller, body.title, body.text)
    return render(AnnouncementView(str(id), body.title, body.text, rfc3339(time_of(id)), False), 201)


@admin_routes.add(
    "DELETE", "/v1/admin/announcements/<id:announcement_id>", "Withdraw an announcement", answers={204: None}
)
async def withdraw_announcement(caller: Caller, announcement_id: int) -> Response:
    await actions.withdraw(caller, announcement_id)
    return empty()
