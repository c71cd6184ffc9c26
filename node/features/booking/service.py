"""The booking of a node, as routes and actions see it."""

from collections.abc import Iterable
from typing import Final

import trio

from node.features.booking.due import run_due
from node.features.booking.open_events import OpenEvents
from node.features.booking.place_tokens import PlaceTokens
from node.features.booking.reads import find_event
from node.features.booking.rows import BOOKING_ROWS
from node.features.booking.seat_requests import SeatRequests
from node.features.booking.window import RequestWindow
from node.runtime.database import Database
from node.runtime.tokens import Signer
from storage.ids import partition_of

FAMILY_AT: Final = 2  # the position of the family in a key


class BookingService:
    def __init__(self, database: Database, signer: Signer, partitions: Iterable[int]) -> None:
        self.requests = SeatRequests(database)
        self.tokens = PlaceTokens(signer)
        self.open_events = OpenEvents(database.version)
        self._partitions = tuple(partitions)
        self._window = RequestWindow(database, self._partitions)
        self._database = database
        self._signer = signer

    async def run(self) -> None:
        """Run until cancelled."""
        async with trio.open_nursery() as nursery:
            nursery.start_soon(self._window.run)
            nursery.start_soon(run_due, self._database, self._signer, self._partitions)

    async def look_for(self, event_id: int) -> None:
        """If this node does not know the event, wait for the newest data: another node may just have created
        it."""
        if self.requests.knows(event_id):
            return
        with self._database.read() as rows:
            is_known = find_event(rows, event_id) is not None
        if not is_known and partition_of(event_id) in self._partitions:
            await self._database.require_current(partition_of(event_id))

    def rows_changed(self, keys: Iterable[bytes]) -> None:
        """Called by the engine after each commit."""
        own = [key for key in keys if key[FAMILY_AT] == BOOKING_ROWS]
        if own:
            self.requests.rows_changed(own)
            self._window.rows_changed(own)

    def installed(self, partition: int) -> None:
        """Called by the engine when a snapshot has replaced the rows of a partition."""
        self.requests.installed()
        if partition in self._partitions:
            self._window.find_waiting(partition)
