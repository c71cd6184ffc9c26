"""Collects views of stories, so that many people who look at the same time cost few commands."""

from typing import Final

import trio

from cluster.partition.commands import Refused
from cluster.replication.engine import Overloaded
from cluster.routing.router import StorageFull, Unavailable
from node.features.stories.commands import VIEWS_MAX, SeeStories
from node.runtime.database import CommandResult, Database
from storage.ids import partition_of

COLLECT_S: Final = 0.05  # clients do not wait for the response


class _Batch:
    """Views in one partition that are not written yet."""

    def __init__(self) -> None:
        self.views: dict[tuple[int, int], None] = {}
        self.done = trio.Event()
        self.result: CommandResult[None] | None = None
        self.error: Exception | None = None


class SeenStories:
    """Used by the route that notes a view. The first request of a batch writes it."""

    def __init__(self, database: Database) -> None:
        self._database = database
        self._batches: dict[int, _Batch] = {}

    async def add(self, story: int, viewer: int) -> CommandResult[None]:
        """Note that somebody has seen a story. Raises the errors of `Database.do`."""
        home = partition_of(story)
        batch = self._batches.get(home)
        if batch is None or len(batch.views) >= VIEWS_MAX:
            batch = self._batches[home] = _Batch()
            batch.views[story, viewer] = None
            with trio.CancelScope(shield=True):  # others wait for it
                await self._write(home, batch)
        else:
            batch.views[story, viewer] = None
            await batch.done.wait()
        if batch.error is not None:
            raise batch.error
        assert batch.result is not None
        return batch.result

    async def _write(self, home: int, batch: _Batch) -> None:
        await trio.sleep(COLLECT_S)
        if self._batches.get(home) is batch:
            del self._batches[home]
        try:
            batch.result = await self._database.do(home, SeeStories(tuple(batch.views)))
        except (
            Refused,
            Overloaded,
            StorageFull,
            Unavailable,
        ) as error:  # each request of the batch raises it
            batch.error = error
        finally:
            batch.done.set()
