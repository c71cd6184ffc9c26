"""Webhooks of the signed-in user: addresses to which the records of a topic are sent."""

from typing import Annotated, Any, Final

import msgspec
from msgspec import Meta

from cluster.clock import now_ms
from node.features.topics.batches import Record
from node.features.topics.service import Topics
from node.features.topics.state.rows import NAME_MAX, NETWORK
from node.features.webhooks import commands as webhooks
from node.features.webhooks.commands import (
    DESCRIPTION_MAX,
    FILTER_MAX,
    FILTERS_MAX,
    URL_MAX,
    ChangeWebhook,
    CreateWebhook,
    DeleteWebhook,
    ReplaceSecret,
    WriteWebhookWithKey,
)
from node.features.webhooks.messages import body_of
from node.features.webhooks.runner import WebhookRunner
from node.features.webhooks.signing import secret_text
from node.http.consistency import add_token
from node.http.idempotency import IdempotencyKeys
from node.http.problems import Body
from node.http.request import Request, Response, empty, render
from node.http.routes import Routes
from node.runtime.database import Retry
from node.runtime.guarded_client import UrlNotAllowed
from node.runtime.node import Node
from node.runtime.problems import Problem
from node.social.feature_levels import Level
from node.social.people import rfc3339
from node.social.webhook_rows import Webhook, WebhookState, webhooks_of
from storage.ids import partition_of
from storage.rows import Reader

PATH: Final = "/v1/webhooks"
ADMINS: Final = "admin"
OF_ADMINS_MAX: Final = 100  # webhooks of an admin, who may run programs for the whole site
TEST: Final = "test"  # the type of a test message

Url = Annotated[str, Meta(min_length=1, max_length=URL_MAX, examples=["https://bot.example/heliograph"])]
Filter = Annotated[str, Meta(min_length=1, max_length=FILTER_MAX)]
Filters = Annotated[tuple[Filter, ...], Meta(max_length=FILTERS_MAX)]
Description = Annotated[str, Meta(max_length=DESCRIPTION_MAX)]

routes = Routes("webhooks")


class NewWebhook(Body, frozen=True):
    url: Url
    topic: Annotated[str, Meta(min_length=1, max_length=NAME_MAX)] = NETWORK
    types: Filters = ()  # only records with one of these types; empty: all
    keys: Filters = ()  # only records with one of these keys; empty: all
    description: Description = ""
    from_start: bool = False  # also send the records that the topic has already


class WebhookChange(Body, frozen=True):
    """Fields that are left out stay as they are."""

    url: Url | None = None
    types: Filters | None = None
    keys: Filters | None = None
    description: Description | None = None
    paused: bool | None = None


class WebhookView(msgspec.Struct, frozen=True):
    id: str
    url: str
    topic: str
    types: tuple[str, ...]
    keys: tuple[str, ...]
    description: str
    created_at: str
    paused: bool
    paused_by: str | None  # "owner" | "failing" (nothing arrived for days) | "gone" (the receiver said so)
    failing_since: str | None
    delivered_count: int


class WebhookWithSecret(WebhookView, frozen=True):
    secret: str  # for the signatures; shown only now


class DeliveryAttempt(msgspec.Struct, frozen=True):
    at: str
    message_id: str
    type: str
    outcome: str  # "delivered" | "retry" | "given_up"
    status: int | None  # of the response
    reason: str | None
    took_ms: int


class WebhookWithAttempts(WebhookView, frozen=True):
    waiting_count: int  # records that are sent again later, and those behind them
    attempts: tuple[DeliveryAttempt, ...]  # the latest, newest first


class Webhooks(msgspec.Struct, frozen=True):
    webhooks: tuple[WebhookView, ...]  # the oldest first


class WebhookTest(msgspec.Struct, frozen=True):
    delivered: bool
    status: int | None
    reason: str | None
    took_ms: int


@routes.add("GET", PATH, "Your webhooks", answers={200: Webhooks})
def list_webhooks(rows: Reader, viewer: int) -> Response:
    return render(Webhooks(own_webhooks(rows, viewer)))


@routes.add(
    "POST", PATH, "Send the records of a topic to an address", body=NewWebhook,
    answers={201: WebhookWithSecret}, problems=("not_found", "invalid_field", "conflict"),
    idempotent_by_key=True,
)  # fmt: skip
async def create_webhook(
    node: Node, request: Request, idempotency: IdempotencyKeys, body: NewWebhook
) -> Response:
    """The secret is in no other response. Messages are signed as Standard Webhooks describes."""
    async with idempotency.once(request, msgspec.json.encode(body)) as retry:
        hook = await add_webhook(node, request, body, retry)
    return _with_secret(node, request.viewer, hook, 201)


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
async def patch_webhook(
    node: Node, request: Request, viewer: int, webhook_id: int, body: WebhookChange
) -> Response:
    if body.url is not None:
        _check_url(node, body.url)
    command = ChangeWebhook(
        viewer, webhook_id, body.url, body.types, body.keys, body.description, body.paused
    )
    await _do(node, request, command)
    with node.database.read() as rows:
        return render(webhook_with_attempts(rows, viewer, webhook_id))


@routes.add(
    "DELETE", f"{PATH}/<id:webhook_id>", "Delete a webhook", answers={204: None}, problems=("not_found",)
)
async def delete_webhook(node: Node, request: Request, viewer: int, webhook_id: int) -> Response:
    await remove_webhook(node, request, webhook_id)
    return empty()


@routes.add(
    "POST", f"{PATH}/<id:webhook_id>/secret", "Replace the secret; for a day, both are valid",
    answers={200: WebhookWithSecret}, problems=("not_found",), idempotent_by_key=True,
)  # fmt: skip
async def replace_secret(
    node: Node, request: Request, viewer: int, idempotency: IdempotencyKeys, webhook_id: int
) -> Response:
    async with idempotency.once(request) as retry:
        await _do(node, request, ReplaceSecret(viewer, webhook_id), retry, int)
    return _with_secret(node, viewer, webhook_id)


@routes.add(
    "PUT", f"{PATH}/<id:webhook_id>/test", "Send a test message at once, also if the webhook is paused",
    answers={200: WebhookTest}, problems=("not_found",),
)  # fmt: skip
async def test_webhook(node: Node, viewer: int, webhook_id: int) -> Response:
    return render(await send_test(node, viewer, webhook_id))


# --- shared with the web app ---------------------------------------------------------------------------
def own_webhooks(rows: Reader, user: int) -> tuple[WebhookView, ...]:
    return tuple(
        WebhookView(**_fields(hook, row, webhooks.state_of(rows, user, hook)))
        for hook, row in webhooks_of(rows, user)
    )


def find_webhook(rows: Reader, user: int, hook: int) -> Webhook:
    """Raises Problem not_found."""
    found = webhooks.find(rows, user, hook)
    if found is None:
        raise Problem("not_found", f"you have no webhook {hook}")
    return found


def webhook_with_attempts(rows: Reader, user: int, hook: int) -> WebhookWithAttempts:
    """Raises Problem not_found."""
    fields = _fields(hook, find_webhook(rows, user, hook), webhooks.state_of(rows, user, hook))
    attempts = tuple(
        DeliveryAttempt(
            rfc3339(one.at_ms), one.message, one.type, one.outcome, one.status or None, one.reason or None,
            one.took_ms,
        )
        for one in webhooks.results_of(rows, user, hook)
    )  # fmt: skip
    waiting = len(webhooks.undelivered_of(rows, user, hook))
    return WebhookWithAttempts(**fields, waiting_count=waiting, attempts=attempts)


def _fields(hook: int, row: Webhook, state: WebhookState | None) -> dict[str, Any]:
    failing_ms = state.failing_ms if state else 0
    return {
        "id": str(hook),
        "url": row.url,
        "topic": row.topic,
        "types": row.types,
        "keys": row.keys,
        "description": row.description,
        "created_at": rfc3339(row.made_ms),
        "paused": bool(row.paused),
        "paused_by": row.paused or None,
        "failing_since": rfc3339(failing_ms) if failing_ms else None,
        "delivered_count": state.delivered if state else 0,
    }


def _with_secret(node: Node, user: int, hook: int, status: int = 200) -> Response:
    return render(webhook_with_secret(node, user, hook), status).add("Cache-Control", "no-store")


def webhook_with_secret(node: Node, user: int, hook: int) -> WebhookWithSecret:
    """Raises Problem not_found."""
    with node.database.read() as rows:
        row = find_webhook(rows, user, hook)
        fields = _fields(hook, row, webhooks.state_of(rows, user, hook))
    return WebhookWithSecret(**fields, secret=secret_text(node.signer, row))


async def add_webhook(node: Node, request: Request, wanted: NewWebhook, retry: Retry | None = None) -> int:
    """Returns its id. Raises Problem, Refused."""
    _check_url(node, wanted.url)
    user, topics = request.viewer, node.get(Topics)
    with node.database.read() as rows:
        topic = topics.find(rows, wanted.topic, user)
        bounds = topics.all_bounds(rows, topic)
    positions = tuple(
        bounds[number].first if wanted.from_start else bounds[number].next for number in range(topic.logs)
    )
    is_admin = request.session.role == ADMINS
    most = OF_ADMINS_MAX if is_admin else node.settings.outgoing.webhooks_per_account
    command = CreateWebhook(
        user, wanted.url, topic.name, topic.id, positions, wanted.types, wanted.keys, wanted.description, most
    )
    hook: int = await _do(node, request, command, retry, int)
    return hook


async def pause_webhook(node: Node, request: Request, hook: int, paused: bool) -> None:
    """Raises Refused not_found."""
    await _do(node, request, ChangeWebhook(request.viewer, hook, paused=paused))


async def remove_webhook(node: Node, request: Request, hook: int) -> None:
    """Raises Refused not_found."""
    await _do(node, request, DeleteWebhook(request.viewer, hook))


async def send_test(node: Node, user: int, hook: int) -> WebhookTest:
    """Raises Problem not_found."""
    with node.database.read() as rows:
        row, at_ms = find_webhook(rows, user, hook), now_ms()
    record = Record(None, b'{"test":true}', (("type", TEST.encode()),), at_ms)
    outcome = await node.get(WebhookRunner).send_test(
        user, hook, row, body_of(row.topic, record, at_ms), at_ms
    )
    return WebhookTest(outcome.is_delivered, outcome.status or None, outcome.reason or None, outcome.took_ms)


def _check_url(node: Node, url: str) -> None:
    try:
        node.get(WebhookRunner).sender.check_url(url)
    except UrlNotAllowed as error:
        raise Problem("invalid_field", f"url: {error}") from None


async def _do(
    node: Node,
    request: Request,
    command: msgspec.Struct,
    retry: Retry | None = None,
    result: type | None = None,
) -> Any:
    home, signed = partition_of(request.viewer), request.session
    is_tracked = signed.key_scope and node.database.level >= Level.STRICT
    if is_tracked and isinstance(command, CreateWebhook | ChangeWebhook):
        command = WriteWebhookWithKey(signed.session, command)
    done = await node.database.do(home, command, result, by=request.viewer, retry=retry)
    add_token(request, done)
    await node.database.require_visible(home)
    return done.result
