"""Ends reservations, holds draws and starts reminders at their time, as the leader of their partition."""

from collections.abc import Iterable
from typing import Final

import msgspec

from cluster.clock import now_ms
from cluster.partition.commands import Refused
from cluster.replication.waiters import Postponed
from node.features.booking.booking_commands import EndReservations, next_expiry_ms
from node.features.booking.draw_commands import HoldDraw, due_draws, next_draw_ms
from node.features.booking.reminder_commands import StartReminders, next_reminder_ms
from node.features.booking.rows import BOOKING_EVENTS, EventKey
from node.runtime.database import Database
from node.runtime.leader_tasks import DueTimes, sleep_until_check
from node.runtime.logs import get_logger
from node.runtime.tokens import Signer
from node.social.feature_levels import Level
from storage.ids import partition_of

log = get_logger("booking")

CHECK_INTERVAL_S: Final = 1.0
_PURPOSE: Final = "booking draw"


def draw_secret(signer: Signer, nonce: bytes) -> bytes:
    """Return the secret of a draw. It is in no row before the draw, and every node can compute it."""
    return signer.secret(_PURPOSE, nonce.hex())


async def run_due(database: Database, signer: Signer, partitions: Iterable[int]) -> None:
    """Run until cancelled."""
    reservations = DueTimes(database, partitions, next_expiry_ms)
    draws = DueTimes(database, partitions, next_draw_ms)
    reminders = DueTimes(database, partitions, lambda rows, home: next_reminder_ms(rows, home, now_ms()))
    while True:
        idle_s = min(reservations.idle_s, draws.idle_s, reminders.idle_s)
        await sleep_until_check(database, CHECK_INTERVAL_S, idle_s)
        for partition in reservations.due():
            await _do(database, partition, EndReservations(notifies=True))
        for partition in draws.due():
            with database.read() as rows:
                due = due_draws(rows, partition, now_ms())
                events = [(event, BOOKING_EVENTS.get(rows, EventKey(event))) for event in due]
            for event_id, event in events:
                if event is not None:
                    command = HoldDraw(event_id, draw_secret(signer, event.nonce))
                    await _do(database, partition_of(event_id), command)
        for partition in reminders.due():
            if database.level >= Level.VERSION_1_2:
                await _do(database, partition, StartReminders())


async def _do(database: Database, partition: int, command: msgspec.Struct) -> None:
    try:
        await database.do(partition, command, int | None, grows=False)
        await database.visible(partition)
    except (Refused, Postponed) as error:
        log.info("booking_not_updated", partition=partition, reason=str(error))  # until the next check
