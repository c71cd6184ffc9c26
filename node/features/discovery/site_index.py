"""Runs queries on the index of the whole site, of which each node has only the partitions that it holds.

    @index_query("tag_count")
    def tag_count(tables, tag: str, scope: Scope = ALL) -> int: …

    count = sum(await site_index.gather(partial(tag_count, tag=tag)))

Each partition is in the scope of exactly one answer. A node answers only for partitions that it has indexed
completely, so the answers together lack nothing. A node that has indexed all of them asks nobody.
"""

import inspect
from collections.abc import Awaitable, Callable, Hashable, Iterable
from functools import cache, partial
from typing import Any, Final, get_type_hints

import msgspec
import trio

from cluster.peers.links import Links, PeerRefused, PeerSilent, PeerUnreachable
from cluster.peers.messages import IndexAnswer, QueryIndex
from cluster.replication.waiters import Postponed
from cluster.routing.footprint import note_read_of_all
from cluster.row_cache.fetcher import NoHolder
from node.features.discovery.index import DiscoveryIndex, NotReady
from node.features.discovery.scope import ALL, Scope
from node.runtime.logs import get_logger
from node.runtime.node import Node
from node.social.feature_levels import Level

log = get_logger("discovery")

FIRST_TIMEOUT_S: Final = 0.5  # for each holder, before the next one is asked
SLOW_TIMEOUT_S: Final = 60.0  # the same for queries that read many rows
TURNS: Final = 3  # through all holders; the timeout doubles with each
RETRY_DELAY_S: Final = 0.1  # between two turns
AVOIDED_S: Final = 5.0  # so long a node that did not answer is asked last
SHARED_S: Final = 1.0  # so long a result from the indexes of other nodes is used again
SHARED_MAX: Final = 1000  # results, each of a few KB at most

_QUERIES: Final[dict[str, Callable[..., Any]]] = {}
_NAMES: Final[dict[Callable[..., Any], str]] = {}
_hints: Final = cache(get_type_hints)


def index_query[F: Callable[..., Any]](name: str) -> Callable[[F], F]:
    """Let other nodes call a function. Its name, keywords and result are part of the peer protocol.

    A plain function gets the index's tables first, and runs in a thread. An async one gets the node."""

    def register(function: F) -> F:
        _QUERIES[name], _NAMES[function] = function, name
        return function

    return register


class SiteIndex:
    def __init__(self, node: Node, local: DiscoveryIndex) -> None:
        self.local = local
        self._node = node
        self._holdings = node.engine.holdings
        self._me = node.engine.me
        self._links: Links | None = None
        self._avoided_until: dict[bytes, float] = {}
        self._shared: dict[Hashable, tuple[Hashable, Any]] = {}  # by name: `_state`, and the result

    def attach(self, links: Links) -> None:
        self._links = links
        links.serve(QueryIndex, self._serve)

    @property
    def is_local(self) -> bool:
        """Whether this node's index answers alone."""
        return not self._holdings.is_distributed or len(self.local.complete()) == self._node.partitions

    def answers_from(self, level: int) -> bool:
        """Return whether a query that is new in this level can be used."""
        return self.is_local or self._node.database.level >= level

    async def gather[T](self, query: partial[T], *, for_visitors: bool = False) -> list[T]:
        """Return the results of a query with keyword arguments, for scopes that cover all partitions. Raises
        NotReady, NoHolder. `for_visitors` is passed on only once accounts can be for members only, because
        older nodes reject that keyword."""
        if for_visitors and self._node.database.level >= Level.VERSION_1_2:
            query = partial(query, for_visitors=True)
        if self.is_local:
            return [await self._run(query, ALL)]
        return await self._from_holders(query, FIRST_TIMEOUT_S)

    async def gather_slowly(self, query: partial[Any]) -> list[Any]:
        """The same for an async query that may work for seconds."""
        if self.is_local:
            return [await self._run(query, ALL)]
        return await self._from_holders(query, SLOW_TIMEOUT_S)

    def gather_now[T](self, query: partial[T]) -> list[T]:
        """The same for plain functions of the event loop, and queries that take at most a millisecond."""
        if self.is_local:
            return [self.local.read_now(query)]
        key = _NAMES[query.func], msgspec.msgpack.encode(query.keywords)
        return self._node.database.row_cache.awaited(key, partial(self.gather, query), [])

    async def shared[T](self, name: Hashable, compute: Callable[[], Awaitable[T]]) -> T:
        """Return the result of queries that are the same for all viewers, which nobody may change. It is kept
        until the local index changes, or for up to SHARED_S if other nodes answer."""
        state, known = self._state(), self._shared.get(name)
        if known is not None and known[0] == state:
            note_read_of_all()
            result: T = known[1]
            return result
        result = await compute()
        if state is not None:
            if len(self._shared) >= SHARED_MAX:
                self._shared.clear()
            self._shared[name] = state, result
        return result

    def _state(self) -> Hashable:
        """Return a value that never comes again after a change; None while the local index is written."""
        return self.local.version if self.is_local else ("time", trio.current_time() // SHARED_S)

    async def _run(self, query: partial[Any], scope: Scope) -> Any:
        if inspect.iscoroutinefunction(query.func):
            return await query(self._node, scope=scope)
        return await self.local.read(partial(query, scope=scope))

    # --- asking ----------------------------------------------------------------------------------------
    async def _from_holders[T](self, query: partial[T], timeout_s: float) -> list[T]:
        note_read_of_all()
        pending = set(range(self._node.partitions))
        results: list[T] = []

        async def ask(node: bytes, partitions: set[int], timeout_s: float) -> None:
            if node == self._me:
                answered, result = await self._answer(query, partitions)
            else:
                answered, result = await self._ask(node, query, partitions, timeout_s)
            if answered:
                pending.difference_update(answered)
                results.append(result)
            untried[node] = untried[node] - partitions if answered else set()

        for turn in range(TURNS):
            await trio.sleep(RETRY_DELAY_S if turn else 0)
            untried = self._offers()
            while plan := self._cover(pending, untried):
                async with trio.open_nursery() as nursery:
                    for node, partitions in plan.items():
                        nursery.start_soon(ask, node, partitions, timeout_s * 2**turn)
            if not pending:
                return results
        raise NoHolder(min(pending))

    def _offers(self) -> dict[bytes, set[int]]:
        """Return the partitions for which each reachable node may answer."""
        offers: dict[bytes, set[int]] = {}
        for partition, nodes in self._holdings.holders.items():
            for node in nodes:
                offers.setdefault(node, set()).add(partition)
        offers.pop(self._me, None)
        reachable = {
            node: held for node, held in offers.items() if self._links and self._links.reachable(node)
        }
        return {**reachable, self._me: set(self.local.complete())}

    def _cover(self, partitions: set[int], offers: dict[bytes, set[int]]) -> dict[bytes, set[int]]:
        """Divide the partitions among few nodes, this one first. Empty if one of them has no node."""
        left, now = set(partitions), trio.current_time()
        plan: dict[bytes, set[int]] = {}
        while left:
            useful = [
                (node == self._me, self._avoided_until.get(node, now) <= now, len(held & left), node)
                for node, held in offers.items()
                if not held.isdisjoint(left)
            ]
            if not useful:
                return {}
            # The order of equal nodes differs from asker to asker, which spreads the load.
            node = max(useful, key=lambda offer: (offer[:3], hash(self._me + offer[3])))[3]
            plan[node] = offers[node] & left
            left -= plan[node]
        return plan

    async def _ask(
        self, node: bytes, query: partial[Any], partitions: set[int], timeout_s: float
    ) -> tuple[list[int], Any]:
        assert self._links is not None
        request = QueryIndex(_NAMES[query.func], msgspec.msgpack.encode(query.keywords), sorted(partitions))
        try:
            answer = await self._links.call(node, request, deadline_s=timeout_s)
        except (PeerUnreachable, PeerSilent, PeerRefused) as error:
            log.debug("index_not_queried", peer=node.hex(), reason=str(error))
            self._avoided_until[node] = trio.current_time() + AVOIDED_S
            return [], None
        assert isinstance(answer, IndexAnswer)
        if not answer.partitions:
            return [], None
        return answer.partitions, msgspec.msgpack.decode(answer.result, type=_hints(query.func)["return"])

    # --- answering -------------------------------------------------------------------------------------
    async def _serve(self, _sender: bytes, request: QueryIndex) -> IndexAnswer:
        try:
            function = _QUERIES[request.name]
            keywords = msgspec.msgpack.decode(request.keywords, type=dict[str, msgspec.Raw])
            hints = _hints(function)
            values = {name: msgspec.msgpack.decode(raw, type=hints[name]) for name, raw in keywords.items()}
        except (KeyError, msgspec.DecodeError) as error:
            raise PeerRefused("unknown_query", f"{request.name[:40]}: {error}") from None
        answered, result = await self._answer(partial(function, **values), request.partitions)
        return IndexAnswer(answered, msgspec.msgpack.encode(result))

    async def _answer(self, query: partial[Any], partitions: Iterable[int]) -> tuple[list[int], Any]:
        """Return those of the partitions for which this node can answer, and the result for them."""
        complete = self.local.complete().intersection(partitions)
        try:
            result = await self._run(query, Scope(complete)) if complete else None
        except (NotReady, Postponed) as error:
            log.debug("index_query_postponed", reason=str(error))
            return [], None
        # A partition may have left this node meanwhile.
        return (sorted(complete), result) if complete <= self.local.complete() else ([], None)
