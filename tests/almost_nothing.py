"""The mode `ALMOST_NOTHING=1` of the tests: requests are answered by a node that holds only partition 0.

It fetches all other rows with the production code, from itself. Background tasks read its shards, as the
leaders of the partitions would. So a handler or a cache that does not work with distributed rows fails its
usual tests.
"""

import os
from contextvars import ContextVar

import greenback
import trio

from cluster.peers.messages import FetchRows, decode_request, decode_response, encode
from cluster.replication.holdings import Holdings
from cluster.routing.router import Router
from cluster.row_cache.cache import RowCache
from node.http.request_checks import RequestChecks
from node.runtime import database
from node.runtime.database import Database

IS_ON = bool(os.environ.get("ALMOST_NOTHING"))
HOLDER = b"the other node.."
ALL_ROWS = "x-test-holds-all-rows"  # with "1", a request is answered from the shards
in_request = ContextVar("in_request", default=False)


class _OfRequests:
    """The holdings as the running task sees them."""

    def __init__(self, real, pretended):
        self._real, self._pretended = real, pretended

    def __getattr__(self, name):
        return getattr(self._pretended if name != "absent" or in_request.get() else self._real, name)


class _Loopback:
    def __init__(self, holder):
        self._holder = holder

    def reachable(self, _node):
        return True

    async def call(self, _node, request: FetchRows, *, deadline_s):
        return decode_response(encode(await self._holder.serve(HOLDER, decode_request(encode(request)))))


async def _deliver_notices(of):
    """Bring the copies up to date, as waiting for a write does in a cluster."""
    if isinstance(getattr(of, "holdings", None), _OfRequests):
        cache, engine = of.row_cache, of.router.engine
        for partition, copy in cache.fetcher.copies.items():
            if copy.index < (index := engine.committed_index(partition)):
                await cache.fetcher.reached(partition, index)


def install(patch=setattr):
    """`patch` is `monkeypatch.setattr` for a single test."""
    initialise, check, visible = Database.__init__, RequestChecks.check, Router.visible

    def initialise_with_little(self, router, shard_count, cache_bytes=0):
        initialise(self, router, shard_count, cache_bytes)
        if not cache_bytes:
            return  # it belongs to no node
        engine, pretended = router.engine, Holdings()
        absent = [number for number in engine.partitions if 0 < number < 0xFFFF]
        holders = dict.fromkeys(absent, (HOLDER,))
        self.row_cache = cache = RowCache(router, pretended, cache_bytes, database._is_timeline_head)
        cache.attach = lambda links: None
        cache.fetcher.links = _Loopback(cache.holder)
        engine.holdings.update((), holders)
        pretended.update(absent, holders)
        self.holdings, router.database = _OfRequests(engine.holdings, pretended), self
        # The engine reports the changes already.
        pretended.change_listeners = type("Unused", (list,), {"append": lambda *_: None})()

    def read_current(self):
        """The engine has woken this task before a notice could."""
        cache = self.row_cache
        may_wait = in_request.get() and trio.lowlevel.in_trio_task() and greenback.has_portal()
        if may_wait and not (cache._open or cache._guessing):
            greenback.await_(_deliver_notices(self))
        return read(self)

    read = Database.read

    async def check_in_request(self, route, request):
        in_request.set(request.header(ALL_ROWS) != "1")
        await _deliver_notices(self._node.database)
        await check(self, route, request)

    async def visible_in_copies(self, *partitions):
        await visible(self, *partitions)
        await _deliver_notices(getattr(self, "database", None))

    patch(Database, "__init__", initialise_with_little)
    patch(Database, "read", read_current)
    patch(Database, "version", lambda self, partition: self.router.engine.committed_index(partition))
    patch(RequestChecks, "check", check_in_request)
    patch(Router, "visible", visible_in_copies)
    patch(Router, "readable", lambda self, *partitions: False)
