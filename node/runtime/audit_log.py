"""Writes the audit log. Events are queued in memory and written in batches.

Requests do not wait for the log, so sign-in works even if the log cannot be written. The queue is bounded;
events that do not fit are dropped and counted. Equal events of a batch become one entry with a count. Only
the responses to admins' actions wait until the action is logged, for at most WRITE_TIMEOUT_S.
"""

from typing import Final, Literal

import msgspec
import trio

from cluster.clock import now_ms
from cluster.partition.commands import Refused
from cluster.replication.engine import Stopped
from cluster.replication.waiters import Postponed
from node.runtime.database import Database
from node.runtime.logs import get_logger
from node.social.audit import (
    ALL_STREAMS,
    ENTRIES_PER_COMMAND_MAX,
    SUBJECT_MAX,
    AuditEntry,
    Recorded,
    RecordEvents,
)
from node.social.feature_levels import Level
from node.social.keys import SITE_PARTITION

Stream = Literal["sign_ups", "failures", "admin", "reports"]

QUEUE_MAX: Final = 2000  # different events
# Actions of admins, and looks at private content. Their responses wait for the log, so they are few, and a
# flood of failed sign-ins must not displace them.
ADMIN_QUEUE_MAX: Final = 20_000
BATCH_INTERVAL_S: Final = 1.0
RETRY_DELAY_S: Final = 5.0
WRITE_TIMEOUT_S: Final = 1.0

log = get_logger("audit")


class Event(msgspec.Struct, frozen=True):
    stream: Stream
    event: str
    actor: int
    subject: str
    detail: str
    address: str


class AuditLog:
    """The queue of events, and the task `run` that writes them. `note` may be called by all tasks."""

    def __init__(self, database: Database) -> None:
        self._database = database
        self._queue: dict[Event, tuple[int, int]] = {}  # event → (time of the first one in ms, count)
        self._changed = trio.Event()
        self._flush_requested = trio.Event()
        self._written = trio.Event()
        self._dropped = 0

    def note(
        self,
        stream: Stream,
        event: str,
        *,
        actor: int = 0,
        subject: str = "",
        detail: str = "",
        address: str = "",
    ) -> None:
        """Queue an event. Never waits."""
        subject, detail = subject[:SUBJECT_MAX], detail[:SUBJECT_MAX]
        queued = Event(stream, event, actor, subject, detail, address)
        at, count = self._queue.get(queued, (now_ms(), 0))
        if count == 0 and len(self._queue) >= (ADMIN_QUEUE_MAX if stream == "admin" else QUEUE_MAX):
            self._dropped += 1
            return
        self._queue[queued] = (at, count + 1)
        self._changed.set()

    def note_report(self, event: Literal["report", "appeal"], username: str, detail: str = "") -> None:
        """Queue a report about an account, or its appeal. The reporter stays unnamed, because an admin reads
        also the entries about their own account."""
        if self._database.level >= Level.VERSION_1_4:
            self.note("reports", event, subject=username, detail=detail)

    async def flush(self) -> None:
        """Wait until all queued events are written, for at most WRITE_TIMEOUT_S."""
        if self._queue:
            self._flush_requested.set()
            with trio.move_on_after(WRITE_TIMEOUT_S):
                await self._written.wait()

    async def run(self) -> None:
        """Write batches until cancelled, and then the events that are left, for at most WRITE_TIMEOUT_S."""
        try:
            while True:
                await self._changed.wait()
                with trio.move_on_after(BATCH_INTERVAL_S):
                    await self._flush_requested.wait()
                if not await self._write():
                    await trio.sleep(RETRY_DELAY_S)
        finally:
            with trio.move_on_after(WRITE_TIMEOUT_S, shield=True):
                await self._write()

    async def _write(self) -> bool:
        """Write all queued events. Returns False if that failed; the events then stay in the queue."""
        self._changed, self._flush_requested = trio.Event(), trio.Event()
        written, self._written = self._written, trio.Event()
        if self._dropped:
            log.warning("audit_entries_dropped", count=self._dropped)
            self._dropped = 0
        while self._queue:
            batch = dict(list(self._queue.items())[:ENTRIES_PER_COMMAND_MAX])
            for event in batch:
                del self._queue[event]
            try:
                await self._database.do(SITE_PARTITION, RecordEvents(tuple(_to_records(batch))), grows=False)
            except (Postponed, Stopped, Refused) as error:
                log.info("audit_postponed", why=str(error))
                self._queue = {**batch, **self._queue}
                self._changed.set()
                self._written = written
                return False
        written.set()
        return True


def _to_records(batch: dict[Event, tuple[int, int]]) -> list[Recorded]:
    return [
        Recorded(
            ALL_STREAMS[note.stream],
            AuditEntry(note.event, at_ms, note.actor, note.subject, note.detail, note.address, count),
        )
        for note, (at_ms, count) in batch.items()
    ]
