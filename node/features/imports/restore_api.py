"""Takes settings, albums, highlights and pins over from an archive. The bodies are parts of its plan."""

from typing import Literal

import msgspec

from node.features.checks.publishing import CHECKED
from node.features.imports import restore_actions
from node.features.imports.api_parts import ALBUM_BODY
from node.features.imports.formats.planned import PlannedCollection, PlannedSettings, SkippedItem
from node.http.callers import caller_of
from node.http.request import Request, Response, render
from node.http.routes import Routes
from node.runtime.node import Node

routes = Routes("imports")


class TakenSettings(msgspec.Struct, frozen=True):
    taken: tuple[str, ...]  # what others notice: "private", "members_only", "federation", "blocks", "mutes"
    skipped: tuple[SkippedItem, ...]  # the accounts and hashtags that were left out


class TakenCollection(msgspec.Struct, frozen=True):
    state: Literal["imported", "exists"]


@routes.add(
    "POST", "/v1/imports/settings", "Take over settings of an account, as far as they show less",
    body=PlannedSettings, answers={200: TakenSettings}, limit="imports", problems=("not_found", "conflict"),
    idempotent_by_key=True, publishes=True,
)  # fmt: skip
async def import_settings(node: Node, request: Request, body: PlannedSettings) -> Response:
    caller = caller_of(node, request)  # without a retry key: repeating this changes nothing
    taken, skipped = await restore_actions.take_settings(caller, body)
    return render(TakenSettings(tuple(taken), tuple(skipped)))


@routes.add(
    "POST", "/v1/imports/collections", "Make an album, a highlight or the pins from imported posts",
    body=PlannedCollection, large_body=ALBUM_BODY, answers={200: TakenCollection}, limit="imports",
    problems=("invalid_field", "forbidden", "conflict", *CHECKED), idempotent_by_key=True, publishes=True,
)  # fmt: skip
async def import_collection(node: Node, request: Request, body: PlannedCollection) -> Response:
    is_new = await restore_actions.take_collection(caller_of(node, request), body)  # it finds its own results
    return render(TakenCollection("imported" if is_new else "exists"))
