"""Pauses the collection of unused blobs in the whole cluster while a node makes a backup.

A backup first reads all rows, and then copies the blobs that they refer to, for hours if there are many. In
this time, users may delete photos. So the node writes a *pause* into the meta group: a setting with its own
id, whose value changes every minute while the backup makes progress. As long as there is one, no node
collects blobs.

Clocks may differ, so a pause contains no time. Each node measures by its own clock for how long the value has
not changed. After LIMIT_S, the pause has expired, and the node removes it. So a backup that crashed or hangs
does not block deletions for long, and two backups at once do not disturb each other.

Nodes that do not support feature level 4 store pauses, but do not obey them. In a cluster with such nodes,
only the blobs on the backup's own node are certain to stay.
"""

import secrets
from collections.abc import Mapping
from typing import Final

import trio

from cluster.members import meta
from cluster.members.meta_rows import settings
from cluster.partition.commands import Refused
from cluster.partition.keys import META_PARTITION
from cluster.replication.waiters import Postponed
from cluster.routing.router import Router
from node.blobs.expiring_pauses import ExpiringPauses
from node.runtime.logs import get_logger

log = get_logger("media")

PREFIX: Final = "collection_pause/"  # of the setting's name, before the node's id
RENEWAL_INTERVAL_S: Final = 60.0
LIMIT_S: Final = 600.0  # ten renewals: elections and short failures of the network do not end a pause
WRITE_TIMEOUT_S: Final = 5.0  # without a majority, nothing is collected either, and the backup continues


class CollectionPause:
    """The pauses of all nodes, as one node sees them, and its own one. Start `run` in the node's nursery."""

    def __init__(self, me: bytes, router: Router) -> None:
        self._name = PREFIX + me.hex()
        self._router = router
        self._backups = 0  # that this node is making
        self._has_progress = False
        self._changed = trio.Event()
        self._others = ExpiringPauses(LIMIT_S)

    @property
    def is_local(self) -> bool:
        """Whether this node is making a backup."""
        return self._backups > 0

    async def begin(self) -> None:
        """Pause the collection for a backup. Afterwards, this node's rows show everything that was collected
        before. Call `end` later, even if this is cancelled."""
        self._backups += 1
        if self._router.is_single_node:
            return
        with trio.move_on_after(WRITE_TIMEOUT_S):
            await self._write(secrets.token_hex(4))
            async with trio.open_nursery() as nursery:
                for partition in self._router.engine.partitions:
                    nursery.start_soon(self._router.confirm, partition)

    def progressed(self) -> None:
        """Note that a backup has made progress, so that its pause is renewed. Any thread may call this."""
        self._has_progress = True

    def end(self) -> None:
        self._backups -= 1
        self._changed.set()

    async def run(self) -> None:
        """Renew and remove this node's pause, until cancelled. An earlier process may have left one."""
        while True:
            if not self._backups:
                if self._name in self._stored():
                    await self._write("")
            elif self._has_progress and not self._router.is_single_node:
                self._has_progress = False
                await self._write(secrets.token_hex(4))
            with trio.move_on_after(RENEWAL_INTERVAL_S):
                await self._changed.wait()
            self._changed = trio.Event()

    async def is_active(self) -> bool:
        """Return whether any node pauses the collection. If this node cannot find out, that counts as a
        pause."""
        if self._backups or self._router.is_single_node:
            return self._backups > 0
        if not await self._router.confirm(META_PARTITION):
            return True
        expired = self._others.observe(self._stored(), trio.current_time())
        for name in expired:
            log.warning("collection_pause_expired", node=name.removeprefix(PREFIX))
            await self._write("", name)
        return self._others.is_any_valid

    def _stored(self) -> Mapping[str, str]:
        with self._router.read() as rows:
            return {name: row.value for name, row in settings(rows).items() if name.startswith(PREFIX)}

    async def _write(self, value: str, name: str = "") -> None:
        command = meta.encode(meta.SetSetting(name or self._name, value))
        try:
            await self._router.execute(META_PARTITION, command, grows=False)
        except (Postponed, Refused) as error:
            log.warning("collection_pause_not_written", reason=str(error))
