"""Webhooks as the API and the pages accept and show them."""

from typing import Annotated, Any

import msgspec
from msgspec import Meta

from node.features.topics.state.rows import NAME_MAX, NETWORK
from node.features.webhooks import commands
from node.features.webhooks.actions import find_webhook
from node.features.webhooks.commands import DESCRIPTION_MAX, FILTER_MAX, FILTERS_MAX, URL_MAX
from node.features.webhooks.sending import Outcome
from node.features.webhooks.signing import secret_text
from node.http.problems import Body
from node.runtime.node import Node
from node.social.people import rfc3339
from node.social.webhook_rows import Webhook, WebhookState, webhooks_of
from storage.rows import Reader

Url = Annotated[str, Meta(min_length=1, max_length=URL_MAX, examples=["https://bot.example/heliograph"])]
Filter = Annotated[str, Meta(min_length=1, max_length=FILTER_MAX)]
Description = Annotated[str, Meta(max_length=DESCRIPTION_MAX)]


Filters = Annotated[tuple[Filter, ...], Meta(max_length=FILTERS_MAX)]


class NewWebhook(Body, frozen=True):
    url: Url
    topic: Annotated[str, Meta(min_length=1, max_length=NAME_MAX)] = NETWORK
    types: Filters = ()  # only records with one of these types; empty: all
    keys: Filters = ()  # only records with one of these keys; empty: all
    description: Description = ""
    from_start: bool = False  # also send the records that the topic has already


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


class WebhookTest(msgspec.Struct, frozen=True):
    delivered: bool
    status: int | None
    reason: str | None
    took_ms: int


def own_webhooks(rows: Reader, user: int) -> tuple[WebhookView, ...]:
    return tuple(
        WebhookView(**_fields(hook, row, commands.state_of(rows, user, hook)))
        for hook, row in webhooks_of(rows, user)
    )


def webhook_with_attempts(rows: Reader, user: int, hook: int) -> WebhookWithAttempts:
    """Raises Problem not_found."""
    fields = _fields(hook, find_webhook(rows, user, hook), commands.state_of(rows, user, hook))
    attempts = tuple(
        DeliveryAttempt(
            rfc3339(attempt.at_ms), attempt.message, attempt.type, attempt.outcome,
            attempt.status or None, attempt.reason or None, attempt.took_ms,
        )
        for attempt in commands.results_of(rows, user, hook)
    )  # fmt: skip
    waiting = len(commands.undelivered_of(rows, user, hook))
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


def webhook_with_secret(node: Node, user: int, hook: int) -> WebhookWithSecret:
    """Raises Problem not_found."""
    with node.database.read() as rows:
        row = find_webhook(rows, user, hook)
        fields = _fields(hook, row, commands.state_of(rows, user, hook))
    return WebhookWithSecret(**fields, secret=secret_text(node.signer, row))


def view_test(outcome: Outcome) -> WebhookTest:
    return WebhookTest(outcome.is_delivered, outcome.status or None, outcome.reason or None, outcome.took_ms)
