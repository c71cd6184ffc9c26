"""What the running request has read and written, so that its response promises no more than is true.

The footprint belongs to the task's context, so all tasks and threads that the request starts share it. Every
command is noted. Reads are noted only while `is_watched`, because that makes them slower.
"""

from collections.abc import Callable, Iterator
from contextlib import contextmanager
from contextvars import ContextVar
from typing import Final

import msgspec

from cluster.partition.commands import Refused
from cluster.replication.waiters import Overloaded, StorageFull
from cluster.routing.forwarding import Unavailable
from cluster.routing.parking import Turn


class Footprint(msgspec.Struct):
    is_write: bool = False  # by its method
    has_written: bool = False  # a command has taken effect, or may have
    is_watched: bool = False
    partitions: set[int] | None = None  # that were read; None if they are not known, and may be all
    # Reads that the response needs whatever its handler finds. They share the handler's rounds of fetches.
    side_reads: Callable[[], object] | None = None
    turn: Turn = msgspec.field(default_factory=Turn)

    def watch(self) -> None:
        """Begin to note the partitions that are read."""
        self.is_watched, self.partitions = True, set()

    def note_read(self, partition: int) -> None:
        if self.partitions is not None:
            self.partitions.add(partition)


FOOTPRINT: Final = ContextVar[Footprint | None]("footprint", default=None)


def parked() -> Turn:
    """Return a context manager for a wait during which other requests may run in place of this one."""
    footprint = FOOTPRINT.get()
    return Turn() if footprint is None else footprint.turn


def note_read_of_all() -> None:
    """Note a read of something that was made from all partitions, such as the search index."""
    if (footprint := FOOTPRINT.get()) is not None:
        footprint.is_watched, footprint.partitions = False, None


def note_command(error: BaseException | None = None) -> None:
    """Note that a command has ended, with its result or with this error."""
    is_rejected = isinstance(error, (Refused, Overloaded, StorageFull))
    has_no_effect = is_rejected or (isinstance(error, Unavailable) and error.settled)
    if not has_no_effect and (footprint := FOOTPRINT.get()) is not None:
        footprint.has_written = True


@contextmanager
def own_footprint() -> Iterator[Footprint]:
    """Keep what the block does apart from the request's footprint. That suits commands which only prepare a
    write, and whose effect nobody sees and which expires, such as the reservation of a blob."""
    footprint = Footprint(turn=parked())
    token = FOOTPRINT.set(footprint)
    try:
        yield footprint
    finally:
        FOOTPRINT.reset(token)
