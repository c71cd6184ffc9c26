"""Webhooks: addresses to which the records of a topic are sent, and how far each of them is.

    CreateWebhook ──▶ active ◀──ChangeWebhook──▶ paused (by its owner, or because nothing arrives)
                         │
                  SaveDeliveries: positions, records that failed, results

The leader of the owner's partition delivers (`runner.py`), and saves its progress now and then. `saves`
counts how often: if another node has taken over meanwhile, the old one notices it, because its next save is
not accepted. What was delivered since the last save is delivered again.

A record that could not be delivered for a day becomes a dead letter of this partition. If an admin retries
the letter, the record is delivered again.

The secret of a webhook is computed from the cluster's secret and `salt`, so no row contains it.
"""

from collections.abc import Callable
from itertools import islice
from typing import Any, Final

import msgspec

from cluster.partition.apply import Apply
from cluster.partition.commands import Refused
from node.social.api_keys import API_KEYS
from node.social.keys import ApiKeyKey
from node.social.media import check_text
from node.social.state_machine import encode
from node.social.visibility import require_active_user
from node.social.webhook_rows import (
    UNDELIVERED,
    WEBHOOK_RESULTS,
    WEBHOOK_STATES,
    WEBHOOKS,
    EndKeyWebhooks,
    ForgetUndelivered,
    Result,
    Undelivered,
    UndeliveredKey,
    Webhook,
    WebhookKey,
    WebhookResults,
    WebhookResultsKey,
    WebhookState,
    WebhookStateKey,
    delete_rows,
    end_key_webhooks,
    webhooks_of,
)
from storage.ids import partition_of
from storage.rows import Reader

URL_MAX: Final = 2048  # characters, as in `node/runtime/guarded_client.py`
DESCRIPTION_MAX: Final = 200
FILTERS_MAX: Final = 100  # types, and keys
FILTER_MAX: Final = 200  # characters of each
SALT_BYTES: Final = 16
RESULTS_MAX: Final = 20  # that are kept; the newest
REASON_MAX: Final = 200  # characters
UNDELIVERED_MAX: Final = 1000  # of a webhook; while there are as many, it reads no further
SAVED_MAX: Final = 500  # undelivered records that one command adds, and that it deletes
GIVEN_UP_MAX: Final = 100  # that one command adds
# Dead letters until a webhook is paused: admins should not have to sort out more.
LETTERS_MAX: Final = 100

# Why a webhook is paused.
BY_OWNER: Final = "owner"
FAILING: Final = "failing"  # nothing could be delivered for days
GONE: Final = "gone"  # the receiver answered 410: it wants nothing more

replace = msgspec.structs.replace


# --- rows ----------------------------------------------------------------------------------------------


# --- commands and work ---------------------------------------------------------------------------------
class _Command(msgspec.Struct, array_like=True, frozen=True):
    pass


class CreateWebhook(_Command, frozen=True, tag=945):
    """Returns the webhook's id. The caller has checked the URL and that the owner may read the topic. Refused
    `unauthenticated`, `invalid_field`, `conflict`."""

    owner: int
    url: str
    topic: str
    topic_id: int
    positions: tuple[int, ...]  # from which on records are delivered
    types: tuple[str, ...]
    keys: tuple[str, ...]
    description: str
    webhooks_max: int  # of the owner


class ChangeWebhook(_Command, frozen=True, tag=946):
    """None leaves a field unchanged. Refused `not_found`, `invalid_field`."""

    owner: int
    hook: int
    url: str | None = None
    types: tuple[str, ...] | None = None
    keys: tuple[str, ...] | None = None
    description: str | None = None
    paused: bool | None = None


class ReplaceSecret(_Command, frozen=True, tag=947):
    """Returns the number of the new secret. Refused `not_found`."""

    owner: int
    hook: int


class DeleteWebhook(_Command, frozen=True, tag=948):
    """Refused `not_found`."""

    owner: int
    hook: int


class GivenUp(msgspec.Struct, array_like=True, frozen=True):
    log: int
    offset: int
    key: int
    reason: str


class SaveDeliveries(_Command, frozen=True, tag=949):
    """Sent by the node that delivers. Returns whether it still does: False if another one has saved since, or
    if the webhook has changed."""

    owner: int
    hook: int
    state: WebhookState  # `saves` as before; the letters are counted here
    results: tuple[Result, ...]
    put: tuple[tuple[int, int, Undelivered], ...]  # (log, offset, row)
    done: tuple[tuple[int, int], ...]  # rows to delete
    given_up: tuple[GivenUp, ...]
    paused: str = ""


class DeliverAgain(msgspec.Struct, array_like=True, frozen=True, tag=945):
    """Work that begins when an admin retries a dead letter: deliver a record again."""

    owner: int
    hook: int
    log: int
    offset: int
    key: int


# --- what owners do ------------------------------------------------------------------------------------
def create_webhook(apply: Apply, command: CreateWebhook, api_key: int = 0) -> int:
    owner = command.owner
    require_active_user(apply, owner)
    _check(command.url, command.types, command.keys, command.description)
    if sum(1 for _ in webhooks_of(apply, owner)) >= command.webhooks_max:
        raise Refused("conflict", f"at most {command.webhooks_max} webhooks; delete one first")
    hook = apply.mint()
    row = Webhook(
        url=command.url,
        topic=command.topic,
        salt=apply.random(SALT_BYTES),
        made_ms=apply.now,
        types=command.types,
        keys=command.keys,
        description=command.description,
        api_key=api_key,
    )
    state = WebhookState(0, command.topic_id, command.positions, 0, 0, 0, 0)
    WEBHOOK_STATES.put(apply, WebhookStateKey(apply.partition, owner, hook), state)
    WEBHOOKS.put(apply, WebhookKey(apply.partition, owner, hook), row)
    return hook


def _check(url: str, types: tuple[str, ...], keys: tuple[str, ...], description: str) -> None:
    check_text("url", url, URL_MAX)
    check_text("description", description, DESCRIPTION_MAX)
    for name, values in (("types", types), ("keys", keys)):
        if len(values) > FILTERS_MAX:
            raise Refused("invalid_field", f"{name}: {len(values)}, at most {FILTERS_MAX}")
        for value in values:
            check_text(name, value, FILTER_MAX)


def change_webhook(apply: Apply, command: ChangeWebhook, api_key: int = 0) -> None:
    before = _own(apply, command.owner, command.hook)
    names = ("url", "types", "keys", "description")
    given = {name: getattr(command, name) for name in names if getattr(command, name) is not None}
    after = replace(before, **given)
    if after.url != before.url:
        after = replace(after, api_key=api_key)
    _check(after.url, after.types, after.keys, after.description)
    if command.paused is not None and command.paused != bool(before.paused):
        after = replace(after, paused=BY_OWNER if command.paused else "")
        key = WebhookStateKey(apply.partition, command.owner, command.hook)
        state = WEBHOOK_STATES.get(apply, key)
        if state is not None:
            resumed = replace(state, saves=state.saves + 1, failures=0, failing_ms=0, letters=0)
            WEBHOOK_STATES.put(apply, key, resumed)
    if after != before:
        _put(apply, command.owner, command.hook, after)


def replace_secret(apply: Apply, command: ReplaceSecret) -> int:
    before = _own(apply, command.owner, command.hook)
    after = replace(before, secret=before.secret + 1, replaced_ms=apply.now)
    _put(apply, command.owner, command.hook, after)
    return after.secret


def delete_webhook(apply: Apply, command: DeleteWebhook) -> None:
    _own(apply, command.owner, command.hook)
    delete_rows(apply, command.owner, command.hook)


def _own(apply: Apply, owner: int, hook: int) -> Webhook:
    webhook = WEBHOOKS.get(apply, WebhookKey(apply.partition, owner, hook))
    if webhook is None:
        raise Refused("not_found", f"you have no webhook {hook}")
    return webhook


def _put(apply: Apply, owner: int, hook: int, after: Webhook) -> None:
    WEBHOOKS.put(apply, WebhookKey(apply.partition, owner, hook), replace(after, changes=after.changes + 1))


def delete_webhooks_piece(apply: Apply, owner: int, limit: int) -> bool:
    """Delete up to `limit` webhooks of an account that is being deleted. Returns whether there were none, so
    that this apply has room for something else."""
    hooks = [key.hook for key, _ in islice(WEBHOOKS.scan(apply, apply.partition, owner), limit)]
    for hook in hooks:
        delete_rows(apply, owner, hook)
    return not hooks


# --- what the delivering node does ---------------------------------------------------------------------
def save_deliveries(apply: Apply, command: SaveDeliveries) -> bool:
    partition, owner, hook = apply.partition, command.owner, command.hook
    if max(len(command.put), len(command.done)) > SAVED_MAX or len(command.given_up) > GIVEN_UP_MAX:
        raise Refused("invalid_field", f"want at most {SAVED_MAX} records, {GIVEN_UP_MAX} of them given up")
    row = WEBHOOKS.get(apply, WebhookKey(partition, owner, hook))
    key = WebhookStateKey(partition, owner, hook)
    before = WEBHOOK_STATES.get(apply, key)
    if row is None or before is None or row.paused or before.saves != command.state.saves:
        return False
    for log, offset in command.done:
        place = UndeliveredKey(partition, hook, log, offset)
        if UNDELIVERED.has(apply, place):
            UNDELIVERED.delete(apply, place)
    for log, offset, waiting in command.put:
        UNDELIVERED.put(apply, UndeliveredKey(partition, hook, log, offset), waiting)
    for letter in command.given_up:
        work = DeliverAgain(owner, hook, letter.log, letter.offset, letter.key)
        apply.give_up(encode(work), "unavailable", f"webhook {hook}: {letter.reason[:REASON_MAX]}")
    letters = before.letters + len(command.given_up)
    state = replace(command.state, saves=before.saves + 1, letters=letters)
    WEBHOOK_STATES.put(apply, key, state)
    results = WebhookResults(command.results[:RESULTS_MAX])
    WEBHOOK_RESULTS.put(apply, WebhookResultsKey(partition, owner, hook), results)
    paused = command.paused or (FAILING if letters >= LETTERS_MAX else "")
    if paused:
        _put(apply, owner, hook, replace(row, paused=paused))
    return True


def deliver_again(apply: Apply, work: DeliverAgain) -> None:
    key = WebhookStateKey(apply.partition, work.owner, work.hook)
    row = WEBHOOKS.get(apply, WebhookKey(apply.partition, work.owner, work.hook))
    state = WEBHOOK_STATES.get(apply, key)
    if row is None or state is None:
        return  # deleted meanwhile
    place = UndeliveredKey(apply.partition, work.hook, work.log, work.offset)
    UNDELIVERED.put(apply, place, Undelivered(work.key))
    WEBHOOK_STATES.put(apply, key, replace(state, saves=state.saves + 1, letters=max(0, state.letters - 1)))
    _put(apply, work.owner, work.hook, row)  # so that the delivering node notices it


def forget_undelivered(apply: Apply, work: ForgetUndelivered) -> ForgetUndelivered | None:
    scan = UNDELIVERED.scan(apply, apply.partition, work.hook)
    keys = [key for key, _ in islice(scan, SAVED_MAX)]
    for key in keys:
        UNDELIVERED.delete(apply, key)
    return work if len(keys) == SAVED_MAX else None


# --- reads ---------------------------------------------------------------------------------------------
def find(rows: Reader, owner: int, hook: int) -> Webhook | None:
    return WEBHOOKS.get(rows, WebhookKey(partition_of(owner), owner, hook))


def state_of(rows: Reader, owner: int, hook: int) -> WebhookState | None:
    return WEBHOOK_STATES.get(rows, WebhookStateKey(partition_of(owner), owner, hook))


def results_of(rows: Reader, owner: int, hook: int) -> tuple[Result, ...]:
    row = WEBHOOK_RESULTS.get(rows, WebhookResultsKey(partition_of(owner), owner, hook))
    return row.results if row else ()


def undelivered_of(rows: Reader, owner: int, hook: int) -> list[tuple[int, int, Undelivered]]:
    """(log, offset, row), in order."""
    scan = UNDELIVERED.scan(rows, partition_of(owner), hook)
    return [(key.log, key.offset, row) for key, row in scan]


class WriteWebhookWithKey(msgspec.Struct, array_like=True, frozen=True, tag=1000):
    """Executes the command for an API key; if it chooses a URL, the webhook ends with the key. Refused
    `unauthenticated`, and as the command."""

    key: int
    command: CreateWebhook | ChangeWebhook


def write_webhook_with_key(apply: Apply, with_key: WriteWebhookWithKey) -> int | None:
    command, key = with_key.command, with_key.key
    if not API_KEYS.has(apply, ApiKeyKey(command.owner, key)):
        raise Refused("unauthenticated", "this API key has ended")
    if isinstance(command, CreateWebhook):
        return create_webhook(apply, command, key)
    change_webhook(apply, command, key)
    return None


_Functions = dict[type, Callable[..., Any]]
COMMANDS: Final[_Functions] = {
    WriteWebhookWithKey: write_webhook_with_key,
    CreateWebhook: create_webhook,
    ChangeWebhook: change_webhook,
    ReplaceSecret: replace_secret,
    DeleteWebhook: delete_webhook,
    SaveDeliveries: save_deliveries,
}
WORK: Final[_Functions] = {
    DeliverAgain: deliver_again,
    ForgetUndelivered: forget_undelivered,
    EndKeyWebhooks: end_key_webhooks,
}
