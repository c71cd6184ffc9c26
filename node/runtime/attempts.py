"""Attempts to sign in, counted once for the whole cluster.

Otherwise, somebody who guesses passwords would have as many attempts as there are nodes. Each key, such as a
username or an address, belongs to a partition, and the node that leads it counts the key's attempts. While it
cannot be reached, this node counts them.
"""

from typing import Any, Final

import msgspec
from blake3 import blake3

from cluster.clock import now_s
from cluster.peers.errors import PeerRefused, PeerSilent, PeerUnreachable
from cluster.peers.links import Links
from cluster.peers.messages import AttemptCounted, CountAttempt
from cluster.replication.engine import Engine
from node.runtime.caller import Caller
from node.runtime.rate_limits import Limits, Verdict, refused

TIMEOUT_S: Final = 0.5
COUNTED: Final = ("sign_in", "sign_in_wide")  # limits that other nodes may ask for


class Attempts:
    def __init__(self, limits: Limits, engine: Engine, partitions: int) -> None:
        self._limits = limits
        self._engine = engine
        self._partitions = partitions
        self._links: Links | None = None
        self.counted_alone = 0  # because the responsible node did not respond

    def attach(self, links: Any) -> None:
        """Connect to the peers."""
        self._links = links
        links.serve(CountAttempt, self._serve)

    async def take(self, limit: str, key: str) -> Verdict:
        """Count one attempt of `key`, unless it exceeds the limit. Does not raise if it does."""
        counter = self._counter(key)
        if self._links is not None and counter is not None:
            try:
                answer = await self._links.call(counter, CountAttempt(limit, key), deadline_s=TIMEOUT_S)
            except (PeerUnreachable, PeerSilent, PeerRefused):
                self.counted_alone += 1
            else:
                return Verdict(*msgspec.structs.astuple(answer))
        return self._limits.count(limit, key, now_s())

    async def require(self, caller: Caller, limit: str, key: str) -> None:
        """Count one attempt, and tell the caller how many are left. Raises Problem rate_limited."""
        verdict = await self.take(limit, key)
        if not verdict.allowed:
            raise refused(limit, verdict)
        caller.on_limit(verdict)

    def _counter(self, key: str) -> bytes | None:
        """Return the other node that counts this key; None if it is this one."""
        partition = int.from_bytes(blake3(key.encode()).digest(4), "big") % self._partitions
        leader = self._engine.leader_status(partition).leader
        return None if leader == self._engine.me else leader

    async def _serve(self, _sender: bytes, attempt: CountAttempt) -> AttemptCounted:
        if attempt.limit not in COUNTED:
            raise PeerRefused("unknown", f"no limit {attempt.limit}")
        verdict = self._limits.count(attempt.limit, attempt.key, now_s())
        return AttemptCounted(*msgspec.structs.astuple(verdict))
