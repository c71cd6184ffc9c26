"""Keeps the results of commands, so that a command takes effect only once, even if it is retried; pure.

For each user (the scope of the command), the latest 1,000 results of the last 24 hours are kept, by the times
in the commands. Each new result evicts only a few old ones, which keeps applies short. `ForgetRemembered`
deletes the results of inactive users.
"""

from typing import Final

import msgspec

from cluster.partition.commands import Declined, Execute, Outcome
from cluster.partition.keys import (
    DEDUP_DUE,
    DEDUP_ORDER,
    DEDUP_RESULTS,
    DEDUP_SCOPES,
    DedupDueKey,
    DedupOrder,
    DedupOrderKey,
    DedupResult,
    DedupResultKey,
    DedupScope,
    DedupScopeKey,
)
from storage.ids import partition_of
from storage.rows import PRESENT, Reader, Writer

RETENTION_MS: Final = 24 * 3600 * 1000
PER_SCOPE_MAX: Final = 1000
EVICTIONS_MAX: Final = 4  # more than one, so that a scope above its limit shrinks
EXPIRED_RESULTS_MAX: Final = 200  # each has up to four rows, so this is less than ROWS_PER_APPLY_MAX

_encode = msgspec.msgpack.Encoder().encode
_decode = msgspec.msgpack.Decoder(Outcome).decode


def find_outcome(rows: Reader, command: Execute) -> Outcome | None:
    """Return the outcome of the same command, if it was applied before.

    The same id with another fingerprint is a different request with a used Idempotency-Key, which is
    declined.
    """
    known = DEDUP_RESULTS.get(rows, DedupResultKey(command.scope, command.id))
    if known is None or known.at_ms < command.now - RETENTION_MS:
        return None
    if known.fingerprint != command.fingerprint:
        return Declined("idempotency_key_reused", "this Idempotency-Key came with another body before")
    outcome: Outcome = _decode(known.outcome)
    return outcome


def store_outcome(rows: Writer, command: Execute, outcome: Outcome) -> None:
    """Keep the outcome of a command."""
    if isinstance(outcome, Declined) and outcome.code == "unavailable":
        return  # a temporary condition: a retry may succeed
    known = DEDUP_SCOPES.get(rows, DedupScopeKey(command.scope))
    scope = known or DedupScope(1, command.now, 1)
    for _ in range(EVICTIONS_MAX):
        full = scope.next - scope.oldest >= PER_SCOPE_MAX
        if not full and not _is_old(scope, command.now):
            break
        scope = _evict(rows, command.scope, scope, command.now)
    key = DedupResultKey(command.scope, command.id)
    DEDUP_RESULTS.put(rows, key, DedupResult(command.now, command.fingerprint, _encode(outcome)))
    order = DedupOrderKey(command.scope, scope.next)
    DEDUP_ORDER.put(rows, order, DedupOrder(command.id, command.now))
    _put(rows, command.scope, known, DedupScope(scope.oldest, scope.oldest_ms, scope.next + 1))


def _is_old(scope: DedupScope, now: int) -> bool:
    return scope.oldest < scope.next and scope.oldest_ms < now - RETENTION_MS


def _evict(rows: Writer, number: int, scope: DedupScope, now: int) -> DedupScope:
    """Delete the oldest result of the scope. The caller writes the scope's row."""
    order_key = DedupOrderKey(number, scope.oldest)
    order = DEDUP_ORDER.get(rows, order_key)
    if order is not None:
        key = DedupResultKey(number, order.id)
        known = DEDUP_RESULTS.get(rows, key)
        # The same id may have been used again after a day: then the newer result has its own place in the
        # order.
        if known is not None and known.at_ms == order.at_ms:
            DEDUP_RESULTS.delete(rows, key)
        DEDUP_ORDER.delete(rows, order_key)
    following = DEDUP_ORDER.get(rows, DedupOrderKey(number, scope.oldest + 1))
    return DedupScope(scope.oldest + 1, following.at_ms if following else now, scope.next)


def _put(rows: Writer, number: int, before: DedupScope | None, after: DedupScope | None) -> None:
    """Write the row of the scope and its entry in the list of due scopes. None: the scope has no results
    left."""
    home, key = partition_of(number), DedupScopeKey(number)
    if before is not None and (after is None or after.oldest_ms != before.oldest_ms):
        DEDUP_DUE.delete(rows, DedupDueKey(home, before.oldest_ms, number))
    if after is None:
        DEDUP_SCOPES.delete(rows, key)
        return
    if before is None or after.oldest_ms != before.oldest_ms:
        DEDUP_DUE.put(rows, DedupDueKey(home, after.oldest_ms, number), PRESENT)
    DEDUP_SCOPES.put(rows, key, after)


def has_expired(rows: Reader, partition: int, now: int) -> bool:
    """Return whether `delete_expired` would delete something, with one read."""
    first = next(DEDUP_DUE.scan(rows, partition), None)
    return first is not None and first[0].oldest_ms < now - RETENTION_MS


def delete_expired(rows: Writer, partition: int, now: int) -> None:
    """Delete results that are older than a day, from any scope, up to EXPIRED_RESULTS_MAX."""
    remaining = EXPIRED_RESULTS_MAX
    while remaining and has_expired(rows, partition, now):
        due, _ = next(DEDUP_DUE.scan(rows, partition))
        before = scope = DEDUP_SCOPES.get(rows, DedupScopeKey(due.scope))
        if before is None or scope is None or before.oldest_ms != due.oldest_ms:
            raise AssertionError(f"scope {due.scope} is listed as due at another time than in its row")
        while remaining and _is_old(scope, now):
            scope = _evict(rows, due.scope, scope, now)
            remaining -= 1
        _put(rows, due.scope, before, scope if scope.oldest < scope.next else None)


def delete_scope(rows: Writer, scope: int, limit: int) -> bool:
    """Delete up to `limit` results of a scope that no longer exists. Returns whether none are left."""
    for key, order in _first(rows, scope, limit):
        DEDUP_RESULTS.delete(rows, DedupResultKey(scope, order.id))
        DEDUP_ORDER.delete(rows, key)
    if next(DEDUP_ORDER.scan(rows, scope), None) is not None:
        return False
    _put(rows, scope, DEDUP_SCOPES.get(rows, DedupScopeKey(scope)), None)
    return True


def _first(rows: Reader, scope: int, limit: int) -> list[tuple[DedupOrderKey, DedupOrder]]:
    scan = DEDUP_ORDER.scan(rows, scope)
    return [row for _, row in zip(range(limit), scan, strict=False)]
