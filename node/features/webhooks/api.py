"""Webhooks of the signed-in user: addresses to which the records of a topic are sent."""

from typing import Final

import msgspec

from node.features.webhooks import actions
from node.features.webhooks.views import (
    Description,
    Filters,
    NewWebhook,
    Url,
    WebhookTest,
    WebhookView,
    WebhookWithAttempts,
    WebhookWithSecret,
    own_webhooks,
    view_test,
    webhook_with_attempts,
    webhook_with_secret,
)
from node.http.problems import Body
from node.http.request import Response, empty, render
from node.http.routes import Routes
from node.runtime.caller import Caller
from node.runtime.node import Node
from storage.rows import Reader

PATH: Final = "/v1/webhooks"


routes = Routes("webhooks")


class WebhookChange(Body, frozen=True):
    """Fields that are left out stay as they are."""

    url: Url | None = None
    types: Filters | None = None
    keys: Filters | None = None
    description: Description | None = None
    paused: bool | None = None


class Webhooks(msgspec.Struct, frozen=True):
    webhooks: tuple[WebhookView, ...]  # the oldest first


@routes.add("GET", PATH, "Your webhooks", answers={200: Webhooks})
def list_webhooks(rows: Reader, viewer: int) -> Response:
    return render(Webhooks(own_webhooks(rows, viewer)))


@routes.add(
    "POST", PATH, "Send the records of a topic to an address", body=NewWebhook,
    answers={201: WebhookWithSecret}, problems=("not_found", "invalid_field", "conflict"),
    idempotent_by_key=True,
)  # fmt: skip
async def create_webhook(node: Node, caller: Caller, body: NewWebhook) -> Response:
    """The secret is in no other response. Messages are signed as Standard Webhooks describes."""
    hook = await actions.create_webhook(
        caller, body.url, body.topic, types=body.types, keys=body.keys, description=body.description,
        from_start=body.from_start,
    )  # fmt: skip
    return _with_secret(node, caller.user, hook, 201)


@routes.add(
    "GET", f"{PATH}/<id:webhook_id>", "A webhook with the latest attempts",
    answers={200: WebhookWithAttempts}, problems=("not_found",),
)  # fmt: skip
def show_webhook(rows: Reader, viewer: int, webhook_id: int) -> Response:
    return render(webhook_with_attempts(rows, viewer, webhook_id))


@routes.add(
    "PATCH", f"{PATH}/<id:webhook_id>", "Change, pause or resume a webhook", body=WebhookChange,
    answers={200: WebhookWithAttempts}, problems=("not_found", "invalid_field"),
)  # fmt: skip
async def patch_webhook(node: Node, caller: Caller, webhook_id: int, body: WebhookChange) -> Response:
    await actions.change_webhook(caller, webhook_id, **msgspec.structs.asdict(body))
    with node.database.read() as rows:
        return render(webhook_with_attempts(rows, caller.user, webhook_id))


@routes.add(
    "DELETE", f"{PATH}/<id:webhook_id>", "Delete a webhook", answers={204: None}, problems=("not_found",)
)
async def delete_webhook(caller: Caller, webhook_id: int) -> Response:
    await actions.delete_webhook(caller, webhook_id)
    return empty()


@routes.add(
    "POST", f"{PATH}/<id:webhook_id>/secret", "Replace the secret; for a day, both are valid",
    answers={200: WebhookWithSecret}, problems=("not_found",), idempotent_by_key=True,
)  # fmt: skip
async def replace_secret(node: Node, caller: Caller, webhook_id: int) -> Response:
    await actions.replace_secret(caller, webhook_id)
    return _with_secret(node, caller.user, webhook_id)


@routes.add(
    "PUT", f"{PATH}/<id:webhook_id>/test", "Send a test message at once, also if the webhook is paused",
    answers={200: WebhookTest}, problems=("not_found",),
)  # fmt: skip
async def test_webhook(caller: Caller, webhook_id: int) -> Response:
    return render(view_test(await actions.send_test(caller, webhook_id)))


def _with_secret(node: Node, user: int, hook: int, status: int = 200) -> Response:
    return render(webhook_with_secret(node, user, hook), status).add("Cache-Control", "no-store")
