"""Sends to each server with a task of its own, which exists while the server has something to get."""

import ssl
from collections import Counter
from collections.abc import Callable, Iterable
from contextlib import AsyncExitStack
from functools import cache
from itertools import islice
from typing import Final
from urllib.parse import quote

import trio

from cluster.clock import now_ms, now_s
from cluster.partition.keys import STREAMS, StreamKey
from node.features.federation import follower_sync, policy
from node.features.federation.actor_keys import ActorKeys
from node.features.federation.client import ACTIVITY_JSON, user_agent
from node.features.federation.delivery.activities import parties
from node.features.federation.delivery.parcels import Parcel, Parcels
from node.features.federation.delivery.schedule import Entry, Lane, Outcome, Schedule, Server, outcome_of
from node.features.federation.delivery.statuses import Statuses
from node.features.federation.signatures import sign
from node.features.jobs.runner import POSTPONED
from node.runtime.guarded_client import (
    IDLE_CONNECTIONS_PART,
    GuardedClient,
    RequestFailed,
    UrlNotAllowed,
    default_tls,
    retry_after_s,
)
from node.runtime.logs import get_logger
from node.runtime.node import Node
from node.runtime.supervision import report
from node.social import changes

TIMEOUT_S: Final = 30.0  # our own inbox may take 25 s, if it has to fetch
CONNECTIONS_MAX: Final = 512
RETRIES_MAX: Final = 128  # of them, to servers whose last attempt has failed
TURN_S: Final = 5.0  # after which a server's connection goes to the next one that waits
RECORDS_PER_READ: Final = 200
POSTPONED_S: Final = 1.0

log = get_logger("federation")


class Sender:
    def __init__(
        self,
        node: Node,
        keys: ActorKeys,
        parcels: Parcels,
        statuses: Statuses,
        progressed: Callable[[int], None],
    ) -> None:
        """`progressed` gets each partition whose positions may have changed."""
        self.schedule = Schedule()
        self.ends: dict[int, int] = {}  # by partition: the first record that `add` has not seen
        self.counts: Counter[str] = Counter()  # of attempts, by outcome
        self._node, self._keys, self._parcels, self._statuses = node, keys, parcels, statuses
        self._progressed = progressed
        self._tasks: dict[str, trio.Event] = {}  # by host; the event ends a pause
        self._connections = trio.CapacityLimiter(CONNECTIONS_MAX)
        self._retries = trio.CapacityLimiter(RETRIES_MAX)
        self._signing = trio.Lock()
        self._allowed = frozenset(map(str.lower, node.settings.outgoing.allowed_hosts))
        self._tls: Callable[[], ssl.SSLContext] = cache(default_tls)

    async def start(self) -> None:
        """Load the certificates, once for all servers."""
        await trio.to_thread.run_sync(self._tls)

    def add(
        self,
        nursery: trio.Nursery,
        hosts: Iterable[str],
        partition: int,
        entry: Entry,
        *,
        is_read: bool = True,
    ) -> None:
        for host, status in self._statuses.of(hosts):
            self.schedule.add(host, status, partition, entry, is_read=is_read)
            if host in self.schedule.servers and host not in self._tasks:
                self._tasks[host] = trio.Event()
                nursery.start_soon(self._serve, host, self.schedule.servers[host])

    def reconsider(self, hosts: Iterable[str]) -> None:
        """Wake the tasks of servers whose status has changed."""
        servers = self.schedule.servers
        for host, status in self._statuses.of(host for host in hosts if host in servers):
            self.schedule.learn(host, status)
            self._tasks[host].set()

    async def _serve(self, host: str, server: Server) -> None:
        try:
            while server.lanes:
                if server.retry_ms > now_ms():
                    self._tasks[host] = woken = trio.Event()
                    with trio.move_on_after(max(server.retry_ms - now_ms(), 0) / 1000):
                        await woken.wait()
                    continue
                try:
                    await self._take_turn(host, server)
                except POSTPONED as error:
                    log.info("delivery_postponed", server=host, reason=str(error))
                    await trio.sleep(POSTPONED_S)
        finally:
            self.schedule.remove(host)
            del self._tasks[host]

    async def _take_turn(self, host: str, server: Server) -> None:
        """Each server has its own client, because the cost of a pool is quadratic in its connections."""
        async with AsyncExitStack() as stack:
            if server.failures:
                await stack.enter_async_context(self._retries)
            await stack.enter_async_context(self._connections)
            allowed = self._allowed & {host, f"{host}:80", f"{host}:443", host.partition(":")[0]}
            client = GuardedClient(allowed, create_tls=self._tls, connections_max=IDLE_CONNECTIONS_PART)
            stack.push_async_callback(client.aclose)
            end_s = trio.current_time() + TURN_S
            postponed: dict[Lane, Exception] = {}  # these need a partition that is unreachable
            while (
                (lane := server.next_lane(postponed))
                and server.retry_ms <= now_ms()
                and trio.current_time() < end_s
            ):
                try:
                    await (
                        self._send_first(client, host, lane) if lane.queue else self._read_again(host, lane)
                    )
                except POSTPONED as error:
                    postponed[lane] = error
                except Exception as error:  # noqa: BLE001  # one record must not stop all others
                    report("delivery", error, server=host, partition=lane.partition, offset=lane.first.offset)
                    self.schedule.skip(host, lane)
                self._progressed(lane.partition)
        if postponed:
            raise postponed.popitem()[1]

    async def _read_again(self, host: str, lane: Lane) -> None:
        """Look for the server's next record in the part of the stream that its lane could not hold."""
        partition, first = lane.partition, lane.first
        end = self.ends.get(partition, 0)
        with self._node.database.read() as rows:
            scan = STREAMS.scan(rows, partition, beyond=StreamKey(partition, first.offset - 1))
            records = [(key.offset, row) for key, row in islice(scan, RECORDS_PER_READ) if key.offset < end]
            entries = [Entry(at, row.at_ms) for at, row in records if parties(rows, changes.decode(row.body))]
        match, last = (
            None,
            Entry(records[-1][0], records[-1][1].at_ms) if records else Entry(end - 1, first.at_ms),
        )
        await trio.lowlevel.checkpoint()
        for entry in entries:
            lane.unread = entry
            parcel = await self._parcels.get(partition, entry.offset)
            if parcel is not None and host in parcel.inboxes:
                match = last = entry
                break
            await trio.lowlevel.checkpoint()
        is_at_end = last.offset + 1 >= self.ends.get(partition, 0)
        self.schedule.have_read(host, lane, match, None if is_at_end else Entry(last.offset + 1, last.at_ms))

    async def _send_first(self, client: GuardedClient, host: str, lane: Lane) -> None:
        server = self.schedule.servers[host]
        # A signature takes a millisecond. One for each pass of the event loop leaves time for requests.
        async with self._signing:
            await trio.lowlevel.checkpoint()
        if server.failures:
            self._parcels.forget(lane.partition, lane.first.offset)
        parcel = await self._parcels.get(lane.partition, lane.first.offset)
        inboxes = [url for url in (parcel.inboxes.get(host, ()) if parcel else ()) if url not in lane.served]
        if parcel is None or not inboxes or not self._may_send(lane, inboxes[0]):
            self.schedule.finish(host, lane)
            return
        outcome = await self._post(client, inboxes[0], parcel)
        if outcome.reason:
            kind = parcel.activity.json["type"]
            outcome = outcome._replace(reason=f"{kind}: {outcome.reason}")
            log.info("delivery_failed", server=host, reason=outcome.reason)
        is_done = self.schedule.answered(host, lane, inboxes[0], outcome, now_ms())
        self.counts["delivered" if not outcome.reason else "refused" if is_done else "postponed"] += 1
        self._statuses.note(host, server.status)
        if is_done and len(inboxes) == 1:
            self.schedule.finish(host, lane)

    def _may_send(self, lane: Lane, inbox: str) -> bool:
        with self._node.database.read() as rows:
            rule = policy.rule_for(rows, self._node.site.view(), inbox)
        return rule.level != policy.BLOCK and lane.partition in self.ends

    async def _post(self, client: GuardedClient, inbox: str, parcel: Parcel) -> Outcome:
        signer = parcel.activity.signer
        addresses = policy.addresses_of(self._node.site.view())
        key_id, key = addresses.key(signer), await self._keys.private_key(signer)
        signed = {"Content-Type": ACTIVITY_JSON}
        if inbox in parcel.digests:
            signed |= follower_sync.header_of(addresses, signer, parcel.digests[inbox])
        url = quote(inbox.partition("#")[0], safe="%/:?=&@!$'()*+,;[]~")
        for with_query in (True, False):  # older servers verify without the query
            headers = sign(key_id, key, url, parcel.body, now_s(), signed, with_query=with_query)
            headers["User-Agent"] = user_agent(self._node)
            try:
                answer = await client.notify(url, headers=headers, content=parcel.body, timeout_s=TIMEOUT_S)
            except (RequestFailed, UrlNotAllowed) as error:
                return Outcome(0, str(error), is_temporary=isinstance(error, RequestFailed))
            if answer.status != 401 or "?" not in url:
                break
        outcome = outcome_of(answer.status, int(1000 * retry_after_s(answer.headers, now_ms() / 1000)))
        is_hopeless = answer.status == 401 and not parcel.is_signer_known
        return outcome._replace(is_temporary=False) if is_hopeless else outcome
