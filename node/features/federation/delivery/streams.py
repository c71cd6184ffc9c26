"""Follows the change streams of the partitions that this node leads, and saves how far they were sent.

    change stream → `activities.py` → `parcels.py` → a lane per server (`schedule.py`) → `sending.py`

A new leader begins at the saved positions, so a server may get an activity twice, but misses none.
"""

from bisect import bisect_left
from collections.abc import AsyncIterator, Iterable
from contextlib import asynccontextmanager
from dataclasses import dataclass, field
from functools import partial
from itertools import islice
from math import inf
from typing import Final

import trio
from prometheus_client import Gauge

from cluster.clock import now_ms
from cluster.partition import change_stream
from cluster.partition.change_stream import StreamRecord
from cluster.partition.commands import Refused
from cluster.partition.keys import META_PARTITION, STREAMS, StreamKey
from node.features.federation.actor_keys import ActorKeys
from node.features.federation.contacts import Contacts
from node.features.federation.delivery.acquaintances import acquaint, acquaint_all
from node.features.federation.delivery.activities import parties
from node.features.federation.delivery.parcels import Parcel, Parcels
from node.features.federation.delivery.schedule import LAGGING_MS, Entry
from node.features.federation.delivery.sending import POSTPONED_S, RECORDS_PER_READ, Sender
from node.features.federation.delivery.statuses import Statuses
from node.features.federation.delivery_commands import (
    CHANGES_MAX,
    POSITIONS,
    STREAM,
    DoChores,
    ForgetLater,
    Position,
    SavePositions,
    ServerStatus,
    ServerStatusKey,
    next_chore_ms,
)
from node.features.federation.note_actions import is_temporary
from node.features.federation.rows import SITE_ACTOR, remote_account
from node.features.follows.commands import Reject, RemoveFollower
from node.features.jobs.runner import POSTPONED, Jobs
from node.features.mastodon.attachments import FULL
from node.features.media.derived_files import DerivedFiles
from node.features.media.derived_queue import Photo
from node.runtime.leader_tasks import DueTimes, propose_when_due
from node.runtime.logs import get_logger
from node.runtime.node import Node
from node.runtime.site_settings import federation_on_ms
from node.runtime.supervision import report, supervised
from node.social import changes, photo_sizes
from node.social.keys import PostKey
from node.social.records import FOLLOWING, POSTS
from storage.ids import partition_of, time_of
from storage.rows import Reader

SAVE_S: Final = 1.0  # after something was sent
IDLE_SAVE_S: Final = 60.0  # after records that no server gets
CHORES_S: Final = 1.0
OUTCOMES: Final = ("delivered", "postponed", "refused")

log = get_logger("federation")


@dataclass(slots=True)
class _Stream:
    """A partition that this node leads."""

    saved: dict[str, Position] = field(default_factory=dict)  # its rows
    save_s: float = inf
    woken: trio.Event = field(default_factory=trio.Event)

    def save_within(self, delay_s: float) -> None:
        if (at_s := trio.current_time() + delay_s) < self.save_s:
            self.save_s = at_s
            self.woken.set()


class Deliveries:
    def __init__(self, node: Node, keys: ActorKeys, contacts: Contacts) -> None:
        self._node, self._keys = node, keys
        self._parcels, self._statuses = Parcels(node), Statuses(node)
        self.sender = Sender(node, keys, self._parcels, self._statuses, self._progressed)
        self._streams: dict[int, _Stream] = {}
        self.jobs = Jobs(
            node,
            "delivery",
            due=lambda _rows, partition: {partition: 0},
            work=self._follow,
            lasting=True,
            context=self._sending,
        )
        node.engine.on_changes(self._changed)
        node.engine.on_rows(self._statuses_changed, ServerStatusKey.KIND)
        contacts.listeners.append(self._received)
        self._add_metrics()

    def _add_metrics(self) -> None:
        gauge, sender = partial(Gauge, registry=self._node.metrics.registry), self.sender
        attempts = gauge(
            "heliograph_federation_deliveries",
            "Attempts to deliver an activity since the start",
            ("outcome",),
        )
        for outcome in OUTCOMES:
            attempts.labels(outcome).set_function(partial(sender.counts.__getitem__, outcome))
        waiting = gauge("heliograph_federation_waiting_servers", "Servers for which this node has activities")
        waiting.set_function(lambda: len(sender.schedule.servers))
        lag = gauge(
            "heliograph_federation_delivery_lag_seconds",
            "Age of the oldest activity that waits for a server which does not fail",
        )
        lag.set_function(lambda: sender.schedule.lag_ms(now_ms()) / 1000)

    # --- events ----------------------------------------------------------------------------------------
    def _changed(self, records: list[StreamRecord]) -> None:
        for record in records:
            if stream := self._streams.get(record.partition):
                stream.woken.set()

    def _progressed(self, partition: int) -> None:
        if stream := self._streams.get(partition):
            stream.save_within(SAVE_S)

    def _statuses_changed(self, keys: Iterable[bytes]) -> None:
        if self.sender.schedule.servers:
            self.sender.reconsider(ServerStatusKey.decode(key).host for key in keys)

    def _received(self, host: str) -> None:
        ((_, status),) = self._statuses.of((host,))
        if status.failing_ms:
            self._statuses.note(host, ServerStatus(received_ms=max(now_ms(), status.failed_ms)))
            self.sender.reconsider((host,))

    # --- tasks -----------------------------------------------------------------------------------------
    @asynccontextmanager
    async def _sending(self) -> AsyncIterator[None]:
        """Open the nursery for the tasks that all partitions share, such as those of the servers."""
        node = self._node
        due = DueTimes(node.database, range(node.partitions), next_chore_ms)
        chores = partial(propose_when_due, interval_s=CHORES_S, done="federation_chores_done")
        await self.sender.start()
        async with trio.open_nursery() as self._nursery:
            self._nursery.start_soon(supervised, self._statuses.run)
            self._nursery.start_soon(chores, node.database, [(due, DoChores())])
            yield

    async def _follow(self, partition: int) -> None:
        """Return when another node has saved positions."""
        stream = self._streams[partition] = _Stream()
        try:
            self._load(partition, stream)
            while True:
                stream.woken = trio.Event()
                try:
                    if stream.save_s <= trio.current_time() and not await self._save(partition, stream):
                        return
                    if await self._read(partition, stream):
                        continue
                except POSTPONED as error:
                    log.info("deliveries_postponed", partition=partition, reason=str(error))
                    await trio.sleep(POSTPONED_S)
                    continue
                with trio.move_on_at(stream.save_s):
                    await stream.woken.wait()
        finally:
            del self._streams[partition]
            self.sender.schedule.drop(partition)
            self.sender.ends.pop(partition, None)

    def _load(self, partition: int, stream: _Stream) -> None:
        with self._node.database.read() as rows:
            stream.saved = {key.host: position for key, position in POSITIONS.scan(rows, partition)}
            if STREAM not in stream.saved:
                stream.saved[STREAM] = Position(_first_offset(rows, partition))
        self.sender.ends[partition] = stream.saved[STREAM].offset
        for host, position in stream.saved.items():
            if host != STREAM:
                self.sender.add(
                    self._nursery, (host,), partition, Entry(position.offset, position.at_ms), is_read=False
                )
                stream.save_within(IDLE_SAVE_S)

    async def _read(self, partition: int, stream: _Stream) -> bool:
        """Hand the next records to their servers. Returns whether there were any."""
        ends = self.sender.ends
        with self._node.database.read() as rows:
            scan = STREAMS.scan(rows, partition, beyond=StreamKey(partition, ends[partition] - 1))
            page = [(key, row.at_ms, changes.decode(row.body)) for key, row in islice(scan, RECORDS_PER_READ)]
            records = [
                (Entry(key.offset, at_ms), change, parties(rows, change)) for key, at_ms, change in page
            ]
        for entry, change, ids in records:
            try:
                hosts = await self._prepare(partition, entry, change, ids) if ids else ()
            except POSTPONED:
                raise
            except Exception as error:  # noqa: BLE001  # one record must not stop all others
                report("delivery", error, partition=partition, offset=entry.offset)
                hosts = ()
            if hosts:
                self.sender.add(self._nursery, hosts, partition, entry)
            ends[partition] = entry.offset + 1
            stream.save_within(SAVE_S if hosts else IDLE_SAVE_S)
        await trio.lowlevel.checkpoint()
        return bool(records)

    async def _prepare(
        self, partition: int, entry: Entry, change: object, ids: tuple[int, ...]
    ) -> tuple[str, ...]:
        """Write what must exist before a record is sent, and return the hosts that get it."""
        database, offset = self._node.database, entry.offset
        await database.require_current(META_PARTITION, *{partition_of(id) for id in ids} - {partition})
        if isinstance(change, changes.AccountDeleted):  # also while federation is off
            await database.do(partition, ForgetLater(change.user), grows=False)
        elif isinstance(change, changes.Unfollowed):
            await self._note_former_follower(change, entry.at_ms)
        elif isinstance(change, changes.Restricted):
            await self._dismiss(change.author)
        self._parcels.forget(partition, offset)
        parcel = await self._parcels.get(partition, offset)
        if parcel is None:
            return ()
        if parcel.activity.note is not None:
            await database.do(partition, parcel.activity.note, grows=False)
            await database.require_visible(partition)
        if parcel.inboxes:
            await self._keys.private_key(parcel.activity.signer)
            await self._note_recipients(parcel)
            if isinstance(change, changes.Published):
                self._request_photos(change)
            self._parcels.forget(partition, offset)  # making a key takes time
        return tuple(parcel.inboxes)

    async def _note_recipients(self, parcel: Parcel) -> None:
        user, item = parcel.activity.signer, parcel.activity.item
        for recipient, account in parcel.recipients.items() if user != SITE_ACTOR else ():
            await acquaint(self._node.database, user, recipient, account, item and time_of(item))
        for author, item_ms in parcel.activity.introduced:
            for owner in parcel.contacts.keys() - {author}:
                if parcel.contacts[owner]:
                    await self._keys.public_key(author)
                    await acquaint_all(self._node.database, author, parcel.contacts[owner], item_ms)

    async def _note_former_follower(self, ended: changes.Unfollowed, at_ms: int) -> None:
        with self._node.database.read() as rows:
            account = remote_account(rows, ended.viewer)
        if account is not None:
            await acquaint(self._node.database, ended.author, ended.viewer, account, at_ms)

    async def _dismiss(self, viewer: int) -> None:
        """End the follows of a remote account that moderators have suspended. Otherwise its server would
        go on showing it the posts for followers."""
        database = self._node.database
        with database.read() as rows:
            edges = list(FOLLOWING.scan(rows, viewer))
        for key, edge in edges:
            command = (RemoveFollower if edge.granted else Reject)(key.author, viewer)
            try:
                await database.do(partition_of(key.author), command, grows=False)
            except Refused as refusal:  # the author is suspended, too
                if is_temporary(refusal):
                    raise
                log.info("follow_not_ended", user=viewer, reason=str(refusal))

    def _request_photos(self, published: changes.Published) -> None:
        """Begin to make the large JPEGs of a new post. A request for one waits until it is there."""
        with self._node.database.read() as rows:
            post = POSTS.get(rows, PostKey(published.post))
        for entry in post.media if post else ():
            size = photo_sizes.exact_size(FULL, entry.width, entry.height)
            if entry.type.startswith("image/") and size == FULL:
                self._node.get(DerivedFiles).request(Photo(published.author, entry.media), f"{FULL}.jpeg")

    async def _save(self, partition: int, stream: _Stream) -> bool:
        """Returns False if another node has saved."""
        end, saved = self.sender.ends[partition], stream.saved
        offset, lagging = self.sender.schedule.positions(partition, end, now_ms())
        hosts = sorted({*saved, *lagging} - {STREAM})
        changed = [(host, lagging.get(host)) for host in hosts if lagging.get(host) != saved.get(host)]
        due_s, stream.save_s = stream.save_s, inf
        try:
            while changed or offset != saved[STREAM].offset:
                piece, changed = tuple(changed[:CHANGES_MAX]), changed[CHANGES_MAX:]
                # The common position passes a server only after its own one is saved.
                common = min(offset, saved[STREAM].offset) if changed else offset
                command = SavePositions(saved[STREAM].saves, common, piece)
                if not (await self._node.database.do(partition, command, bool, grows=False)).result:
                    return False
                saved[STREAM] = Position(common, saves=command.saves + 1)
                for host, position in piece:
                    if position is None:
                        del saved[host]
                    else:
                        saved[host] = position
        except POSTPONED:
            stream.save_s = max(due_s, trio.current_time() + POSTPONED_S + SAVE_S)
            raise
        if offset < end:
            stream.save_within(LAGGING_MS / 1000)
        return True


def _first_offset(rows: Reader, partition: int) -> int:
    """Return the first record since federation was turned on."""
    on_ms, (first, end) = federation_on_ms(rows), change_stream.bounds(rows, partition)

    def is_later(offset: int) -> bool:
        record = STREAMS.get(rows, StreamKey(partition, offset))
        return record is None or record.at_ms >= on_ms

    return first + bisect_left(range(first, end), True, key=is_later)
