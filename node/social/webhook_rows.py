"""The rows of webhooks, and their deletion with the API key that made them."""

from typing import Final

import msgspec

from cluster.partition.apply import Apply
from node.social.state_machine import encode
from storage.ids import partition_of
from storage.keys import U16, U64, Key
from storage.records import Codec
from storage.rows import Reader, Table

ENDED_PER_PIECE: Final = 10  # webhooks of deleted API keys; four rows each


class WebhookKey(Key, kind=0xEC):
    """Ordered by partition, because a new leader looks through all of them."""

    partition: U16
    owner: U64
    hook: U64


class WebhookStateKey(Key, kind=0xED):
    partition: U16
    owner: U64
    hook: U64


class WebhookResultsKey(Key, kind=0xEE):
    partition: U16
    owner: U64
    hook: U64


class UndeliveredKey(Key, kind=0xEF):
    """Records before the positions of the webhook that were not delivered yet."""

    partition: U16
    hook: U64
    log: U16
    offset: U64


class Webhook(msgspec.Struct, frozen=True, omit_defaults=True):
    """Stored as a map, so that fields can be added."""

    url: str
    topic: str
    salt: bytes
    made_ms: int
    types: tuple[str, ...] = ()  # only records with one of these types; empty: all
    keys: tuple[str, ...] = ()  # only records with one of these keys; empty: all
    description: str = ""
    secret: int = 1  # its number, which grows when it is replaced
    replaced_ms: int = 0  # when it was; the secret before remains valid for a while
    paused: str = ""  # why; empty: it is active
    changes: int = 0
    api_key: int = 0  # that chose the URL; the webhook ends with it


class WebhookState(msgspec.Struct, array_like=True, frozen=True):
    saves: int
    topic: int  # the id of the topic to which the positions belong; 0: built in
    positions: tuple[int, ...]  # the next offset of each log
    failures: int  # in a row
    failing_ms: int  # since when nothing could be delivered; 0: the last attempt succeeded
    delivered: int
    letters: int  # dead letters since it was last resumed


class Result(msgspec.Struct, array_like=True, frozen=True):
    """The result of an attempt."""

    at_ms: int
    message: str  # its id
    type: str
    outcome: str  # "delivered" | "retry" | "given_up"
    status: int  # of the response; 0: there was none
    reason: str
    took_ms: int


class WebhookResults(msgspec.Struct, array_like=True, frozen=True):
    results: tuple[Result, ...]  # the newest first


class Undelivered(msgspec.Struct, array_like=True, frozen=True):
    key: int  # a digest of the record's key: records with the same one stay in order
    attempts: int = 0  # 0: it waits for another record with the same key
    since_ms: int = 0  # the first attempt
    due_ms: int = 0  # of the next attempt


WEBHOOKS: Final = Table(WebhookKey, Codec(Webhook))


WEBHOOK_STATES: Final = Table(WebhookStateKey, Codec(WebhookState))


WEBHOOK_RESULTS: Final = Table(WebhookResultsKey, Codec(WebhookResults))


UNDELIVERED: Final = Table(UndeliveredKey, Codec(Undelivered))


class ForgetUndelivered(msgspec.Struct, array_like=True, frozen=True, tag=946):
    """Work: delete what remains of a webhook."""

    hook: int


class EndKeyWebhooks(msgspec.Struct, array_like=True, frozen=True, tag=1001):
    """Work: delete the webhooks of API keys that were deleted."""

    owner: int
    api_keys: tuple[int, ...]


def delete_rows(apply: Apply, owner: int, hook: int) -> None:
    WEBHOOKS.delete(apply, WebhookKey(apply.partition, owner, hook))
    WEBHOOK_STATES.delete(apply, WebhookStateKey(apply.partition, owner, hook))
    results = WebhookResultsKey(apply.partition, owner, hook)
    if WEBHOOK_RESULTS.has(apply, results):
        WEBHOOK_RESULTS.delete(apply, results)
    if next(UNDELIVERED.scan(apply, apply.partition, hook), None) is not None:
        apply.add_work(encode(ForgetUndelivered(hook)))


def end_with_keys(apply: Apply, owner: int, api_keys: tuple[int, ...]) -> None:
    """Delete the webhooks of deleted API keys: some at once, the others as work."""
    if rest := end_key_webhooks(apply, EndKeyWebhooks(owner, api_keys)):
        apply.add_work(encode(rest))


def end_key_webhooks(apply: Apply, work: EndKeyWebhooks) -> EndKeyWebhooks | None:
    hooks = [hook for hook, row in webhooks_of(apply, work.owner) if row.api_key in work.api_keys]
    for hook in hooks[:ENDED_PER_PIECE]:
        delete_rows(apply, work.owner, hook)
    return work if len(hooks) > ENDED_PER_PIECE else None


def webhooks_of(rows: Reader, owner: int) -> list[tuple[int, Webhook]]:
    """Return the oldest first."""
    return [(key.hook, row) for key, row in WEBHOOKS.scan(rows, partition_of(owner), owner)]
