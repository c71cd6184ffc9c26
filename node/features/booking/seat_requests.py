"""Collects requests for seats into commands, and waits for their outcomes.

All requests that reach this node within some milliseconds are one command. Their outcomes are entries in the
log of the event, which this node applies like every other one, whichever node leads the event's partition.
"""

from collections.abc import Collection, Iterable
from itertools import groupby
from operator import itemgetter
from typing import Final

import msgspec
import trio

from cluster.partition.commands import Refused
from cluster.replication.waiters import Postponed
from cluster.routing.footprint import note_command
from cluster.routing.router import Unavailable
from cluster.row_cache.exactness import exactness
from node.features.booking.booking_commands import REQUESTS_MAX, AskForSeats
from node.features.booking.rows import (
    BOOKING_EVENTS,
    ROUNDS,
    SALES,
    Event,
    EventKey,
    Outcome,
    Request,
    RoundKey,
    Sale,
    SaleKey,
    event_not_found,
)
from node.runtime.database import Database
from node.runtime.supervision import Skipped
from storage.ids import partition_of
from storage.rows import Reader

COLLECT_S: Final = 0.01
OUTCOME_TIMEOUT_S: Final = 8.0  # longer than the election of a new leader
EVENTS_KEPT_MAX: Final = 1000  # decoded rows of events in memory
_OWNER: Final = slice(3, 11)  # positions in a key of a family: partition | family | owner | kind
_KIND_AT: Final = 11


class _Asked(msgspec.Struct, eq=False):
    """A request that waits for its outcome."""

    done: trio.Event
    outcome: Outcome | None = None
    error: Exception | None = None


class _Batch(msgspec.Struct, eq=False):
    requests: list[Request]
    waiting: list[_Asked]


class SeatRequests:
    def __init__(self, database: Database) -> None:
        self._database = database
        self._batches: dict[int, _Batch] = {}  # by event: not sent yet
        self._waiting: dict[int, dict[tuple[int, int], list[_Asked]]] = {}  # by event, entry and mark
        self._events: dict[int, tuple[Event, Sale]] = {}
        self._unread: set[tuple[int, int, bytes]] = set()
        self._has_unread = trio.Event()

    def find(self, rows: Reader, event_id: int) -> tuple[Event, Sale]:
        """Return an event and the state of its sale. Raises Refused `not_found`."""
        known = self._events.get(event_id)
        if known is None:
            event = BOOKING_EVENTS.get(rows, EventKey(event_id))
            sale = SALES.get(rows, SaleKey(event_id)) if event else None
            if event is None or sale is None:
                raise event_not_found(event_id)
            if len(self._events) >= EVENTS_KEPT_MAX:
                self._events.clear()
            known = event, sale
            if exactness.is_exact:
                self._events[event_id] = known
        return known

    def knows(self, event_id: int) -> bool:
        """Return whether `find` needs no rows for this event."""
        return event_id in self._events

    async def ask(self, event: int, request: Request) -> Outcome:
        """Return when the request was served. Raises the errors of `Database.do`."""
        waiter, key = _Asked(trio.Event()), (request.entry, request.mark)
        waiting = self._waiting.setdefault(event, {})
        waiting.setdefault(key, []).append(waiter)
        try:
            with trio.move_on_after(OUTCOME_TIMEOUT_S):
                await self._send(event, request, waiter)
                await waiter.done.wait()
        finally:
            self._forget(event, key, waiter)
        note_command(waiter.error)  # another request may have sent it
        if waiter.error is not None:
            raise waiter.error
        if waiter.outcome is None:
            raise Unavailable(partition_of(event), int(OUTCOME_TIMEOUT_S * 1000), settled=False)
        return waiter.outcome

    async def _send(self, event: int, request: Request, waiter: _Asked) -> None:
        batch = self._batches.get(event)
        if batch is not None and len(batch.requests) < REQUESTS_MAX:
            batch.requests.append(request)
            batch.waiting.append(waiter)
            return
        batch = self._batches[event] = _Batch([request], [waiter])
        with trio.CancelScope(shield=True):  # others wait for it
            await trio.sleep(COLLECT_S)
            if self._batches.get(event) is batch:
                del self._batches[event]
            try:
                await self._database.do(partition_of(event), AskForSeats(event, tuple(batch.requests)), int)
            except (Refused, Postponed) as error:
                for sharer in batch.waiting:  # each request of the batch raises it
                    sharer.error = error
                    sharer.done.set()

    def _forget(self, event: int, key: tuple[int, int], waiter: _Asked) -> None:
        waiting = self._waiting.get(event, {})
        left = [other for other in waiting.get(key, ()) if other is not waiter]
        if left:
            waiting[key] = left
        else:
            waiting.pop(key, None)
        if not waiting:
            self._waiting.pop(event, None)

    # --- commits ---------------------------------------------------------------------------------------
    def rows_changed(self, keys: Iterable[bytes]) -> None:
        """Take the keys of the rows of events that a commit has written."""
        if changes := self._note(keys):
            self._read_outcomes(changes)

    def others_changed(self, keys: Iterable[bytes]) -> None:
        """Like `rows_changed`, for rows of other nodes. `follow_others` reads them, because that may wait."""
        if changes := self._note(keys):
            self._unread.update(changes)
            self._has_unread.set()

    async def follow_others(self) -> None:
        while True:
            await self._has_unread.wait()
            self._has_unread, changes, self._unread = trio.Event(), self._unread, set()
            skipped = Skipped("booking")
            for event, some in groupby(sorted(changes), itemgetter(0)):
                with skipped.if_unavailable(partition_of(event)):  # its requests time out, and say so
                    self._read_outcomes(list(some))

    def _note(self, keys: Iterable[bytes]) -> list[tuple[int, int, bytes]]:
        """Forget cached events, and return the changes for which requests wait."""
        if not (self._events or self._waiting):
            return []
        changes = []
        for key in keys:
            event, kind = int.from_bytes(key[_OWNER], "big"), key[_KIND_AT]
            if kind in (EventKey.KIND, SaleKey.KIND):
                self._events.pop(event, None)
            if event in self._waiting and kind in (RoundKey.KIND, EventKey.KIND):
                changes.append((event, kind, key))
        return changes

    def _read_outcomes(self, changes: Collection[tuple[int, int, bytes]]) -> None:
        with self._database.read() as rows:
            values = rows.get_many([key for _, _, key in changes])
        for event, kind, key in sorted(changes):
            if kind == RoundKey.KIND and key in values:
                self._served(event, ROUNDS.codec.decode(key, values[key]).outcomes)
            elif kind == EventKey.KIND and key not in values:
                self._ended(event)

    def _served(self, event: int, outcomes: Iterable[Outcome]) -> None:
        waiting = self._waiting.get(event, {})
        for outcome in outcomes:
            for waiter in waiting.get((outcome.entry, outcome.mark), ()):
                waiter.outcome = outcome
                waiter.done.set()

    def _ended(self, event: int) -> None:
        for several in self._waiting.get(event, {}).values():
            for waiter in several:
                waiter.error = event_not_found(event)
                waiter.done.set()

    def installed(self) -> None:
        """A snapshot has replaced the rows of a partition."""
        self._events.clear()
