"""Determines when a node that a layout drains or removes has given away all its data, and lets a removed one
leave the cluster.

The node decides this itself, because only it knows its files. It is drained when it has no vote, and when the
owners of all its blobs have confirmed that they have them (`cluster.blob_replication.surplus`).
"""

from collections.abc import Awaitable, Callable
from typing import Final

from cluster.blob_replication.surplus import Surplus
from cluster.members.layout_rows import REMOVE
from cluster.partition.commands import Refused
from cluster.replication.engine import Engine
from cluster.replication.waiters import Postponed
from node.membership.blob_owners import BlobOwners
from node.membership.member import NotAllowed, UnknownNode
from node.runtime.activity import sleep_until_next
from node.runtime.logs import get_logger

log = get_logger("cluster")

CHECK_INTERVAL_S: Final = 2.0


class Departure:
    """The departure of the node `me`. Start `run` in its nursery."""

    def __init__(self, me: bytes, engine: Engine, owners: BlobOwners, surplus: Surplus) -> None:
        self._me = me
        self._engine = engine
        self._owners = owners
        self._surplus = surplus

    def is_drained(self) -> bool:
        """Return whether this node should give its data away and has done so."""
        if not self._owners.leaving(self._me):
            return False
        blobs = self._surplus.statistics()
        return (
            blobs.version == self._owners.version
            and not blobs.left
            and not any(
                self._me in self._engine.configuration(number).voters for number in self._engine.partitions
            )
        )

    async def has_left(self, catch_up: Callable[[], Awaitable[bool]]) -> bool:
        """Return whether the cluster needs nothing of this node any more. `catch_up` brings its rows up to
        date and returns whether the leaders confirm that, because one of them may have given it a vote of
        which it does not know yet."""
        if not (self.is_drained() and await catch_up()):
            return False
        await self._engine.holdings.renew_reports()
        # An upload that counted its copy here may have got its reference since the last round.
        await self._surplus.run_round()
        return self.is_drained()

    async def run(
        self, leave: Callable[[], Awaitable[None]], catch_up: Callable[[], Awaitable[bool]]
    ) -> None:
        """Run until cancelled. `leave` removes this member; after that, the node stops by itself."""
        while True:
            await sleep_until_next(CHECK_INTERVAL_S)
            if self._owners.leaving(self._me) == REMOVE and await self.has_left(catch_up):
                try:
                    await leave()
                    log.info("left_cluster", node=self._me.hex())
                except (
                    *(NotAllowed, UnknownNode, Refused),
                    Postponed,
                ) as error:
                    log.warning("not_left", reason=str(error))
