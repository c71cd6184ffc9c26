"""What users do with their webhooks. Each action returns when its result can be read, and raises Problem or
Refused."""

from typing import Any, Final

import msgspec

from cluster.clock import now_ms
from node.features.topics.batches import Record
from node.features.topics.service import Topics
from node.features.webhooks import commands
from node.features.webhooks.commands import (
    ChangeWebhook,
    CreateWebhook,
    DeleteWebhook,
    ReplaceSecret,
    WriteWebhookWithKey,
)
from node.features.webhooks.messages import body_of
from node.features.webhooks.runner import WebhookRunner
from node.features.webhooks.sending import Outcome
from node.runtime.caller import Caller, is_admin
from node.runtime.guarded_client import UrlNotAllowed
from node.runtime.node import Node
from node.runtime.problems import Problem
from node.social.feature_levels import Level
from node.social.webhook_rows import Webhook
from storage.rows import Reader

OF_ADMINS_MAX: Final = 100  # webhooks of an admin, who may run programs for the whole site
TEST: Final = "test"  # the type of a test message


def find_webhook(rows: Reader, user: int, hook: int) -> Webhook:
    """Raises Problem not_found."""
    webhook = commands.find(rows, user, hook)
    if webhook is None:
        raise Problem("not_found", f"you have no webhook {hook}")
    return webhook


async def create_webhook(
    caller: Caller,
    url: str,
    topic_name: str,
    *,
    types: tuple[str, ...] = (),
    keys: tuple[str, ...] = (),
    description: str = "",
    from_start: bool = False,
) -> int:
    """Create a webhook and return its id. With `from_start`, it also gets the records that exist already."""
    node, topics = caller.node, caller.node.get(Topics)
    _check_url(node, url)
    with node.database.read() as rows:
        topic = topics.find(rows, topic_name, caller.user)
        bounds = topics.all_bounds(rows, topic)
    positions = tuple(log.first if from_start else log.next for log in bounds.values())
    limit = OF_ADMINS_MAX if is_admin(caller.signed) else node.settings.outgoing.webhooks_per_account
    command = CreateWebhook(
        caller.user, url, topic.name, topic.id, positions, types, keys, description, limit
    )
    hook: int = await _change(caller, command, int)
    return hook


async def change_webhook(
    caller: Caller,
    hook: int,
    *,
    url: str | None = None,
    types: tuple[str, ...] | None = None,
    keys: tuple[str, ...] | None = None,
    description: str | None = None,
    paused: bool | None = None,
) -> None:
    """Change the fields that are not None."""
    if url is not None:
        _check_url(caller.node, url)
    await _change(caller, ChangeWebhook(caller.user, hook, url, types, keys, description, paused))


async def delete_webhook(caller: Caller, hook: int) -> None:
    await _change(caller, DeleteWebhook(caller.user, hook))


async def replace_secret(caller: Caller, hook: int) -> None:
    await _change(caller, ReplaceSecret(caller.user, hook), int)


async def send_test(caller: Caller, hook: int) -> Outcome:
    """Send a test message at once, also if the webhook is paused."""
    with caller.node.database.read() as rows:
        webhook, at_ms = find_webhook(rows, caller.user, hook), now_ms()
    record = Record(None, b'{"test":true}', (("type", TEST.encode()),), at_ms)
    body = body_of(webhook.topic, record, at_ms)
    return await caller.node.get(WebhookRunner).send_test(caller.user, hook, webhook, body, at_ms)


def _check_url(node: Node, url: str) -> None:
    try:
        node.get(WebhookRunner).sender.check_url(url)
    except UrlNotAllowed as error:
        raise Problem("invalid_field", f"url: {error}") from None


async def _change(caller: Caller, command: msgspec.Struct, result: type | None = None) -> Any:
    database = caller.node.database
    is_tracked = caller.session.key_scope and database.level >= Level.STRICT
    if is_tracked and isinstance(command, CreateWebhook | ChangeWebhook):
        command = WriteWebhookWithKey(caller.session.session, command)
    outcome = await caller.do(caller.home, command, result)
    await database.require_visible(caller.home)
    return outcome
