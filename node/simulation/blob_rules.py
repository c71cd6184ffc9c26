"""The production rules for the blobs of a node, over the rows of a simulated one."""

from collections.abc import Awaitable, Callable
from typing import Any

from node.blobs.blob_index import BlobIndex
from node.membership.blob_owners import BlobOwners
from node.membership.departure import Departure


class SocialBlobRules:
    """`cluster.simulation.traffic.BlobRules`."""

    def __init__(self, node: bytes, engine: Any) -> None:
        self._node = node
        self._engine = engine
        self.references = BlobIndex(engine)
        self.owners = BlobOwners(engine, engine.snapshot)

    async def has_left(self, surplus: Any, catch_up: Callable[[], Awaitable[bool]]) -> bool:
        return await Departure(self._node, self._engine, self.owners, surplus).has_left(catch_up)
