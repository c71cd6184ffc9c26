"""Finds the inboxes for an activity. All servers that get a record within a moment share the result."""

from collections import OrderedDict
from collections.abc import AsyncIterator, Collection
from functools import partial
from itertools import islice
from typing import Final, NamedTuple

import trio

from cluster.partition.keys import STREAMS, StreamKey
from node.features.federation import policy
from node.features.federation.addresses import host_of, origin_of
from node.features.federation.delivery.activities import (
    ACQUAINTED,
    FOLLOWING,
    FORMER,
    HOLDERS,
    READERS,
    Activity,
    Circle,
    Translation,
    parties,
)
from node.features.federation.documents import encoded
from node.features.federation.follower_sync import digest_of
from node.features.federation.rows import (
    REMOTE_FOLLOWERS,
    SITE_ACTOR,
    RemoteAccount,
    RemoteFollower,
    RemoteFollowerKey,
    remote_account,
)
from node.runtime.database import Database
from node.runtime.node import Node
from node.runtime.site_settings import OFF, federation_on_ms
from node.social import changes, people
from node.social.keys import BlockKey, FollowerKey, UserKey
from node.social.records import BLOCKS, FOLLOWER_LIST, FOLLOWERS, USERS
from storage.ids import partition_of
from storage.rows import Reader

FRESH_S: Final = 1.0  # afterwards a record is translated again
PARCELS_KEPT: Final = 64
CIRCLE_FRESH_S: Final = 60.0  # for changes that its stamp does not show, such as a suspension
CIRCLES_KEPT: Final = 64
FOLLOWERS_PER_READ: Final = 250


class Parcel(NamedTuple):
    activity: Activity
    body: bytes
    inboxes: dict[str, list[str]]  # by host
    recipients: dict[int, RemoteAccount]  # those of `activity.people` that get it
    is_signer_known: bool  # False: a server that lacks the key cannot fetch it any more
    digests: dict[str, int]  # by inbox: of the signer's followers on its server, if only they may read this
    contacts: dict[int, dict[int, RemoteFollower]]  # by the user of each circle


class _Inboxes(NamedTuple):
    stamp: tuple[int, ...]
    read_s: float
    urls: dict[str, str]  # with their hosts
    digests: dict[str, int]
    contacts: dict[int, RemoteFollower]  # one account for each inbox


class Parcels:
    def __init__(self, node: Node) -> None:
        self._node = node
        self._parcels: OrderedDict[tuple[int, int], tuple[float, Parcel | None]] = OrderedDict()
        self._circles: OrderedDict[Circle, _Inboxes] = OrderedDict()

    def forget(self, partition: int, offset: int) -> None:
        self._parcels.pop((partition, offset), None)

    async def get(self, partition: int, offset: int) -> Parcel | None:
        """Return what a record becomes now. Raises the errors of reads."""
        made_s, parcel = self._parcels.get((partition, offset), (-FRESH_S, None))
        if parcel is None or made_s + FRESH_S <= trio.current_time():
            if parcel is not None:  # other tasks use the old one meanwhile, and do not all make it again
                self._parcels[partition, offset] = trio.current_time(), parcel
            parcel = await self._make(partition, offset)
            _keep(self._parcels, (partition, offset), (trio.current_time(), parcel), PARCELS_KEPT)
        return parcel

    async def _make(self, partition: int, offset: int) -> Parcel | None:
        parcel = await self._node.database.with_rows(partial(self._translate, partition, offset))
        if parcel is None:
            return None
        urls: dict[str, str] = {}
        for circle in parcel.activity.circles:
            inboxes = await self._inboxes(circle, (partition, offset))
            urls.update(inboxes.urls)
            parcel.contacts[circle.user] = inboxes.contacts
            if circle.user == parcel.activity.signer:
                parcel.digests.update(inboxes.digests)
        for account in parcel.recipients.values():
            url = (parcel.activity.circles and account.shared_inbox) or account.inbox
            urls[url] = host_of(url)
        for circle in parcel.activity.served:
            for url in (await self._inboxes(circle, (partition, offset))).urls:
                urls.pop(url, None)
        for url, host in urls.items():
            parcel.inboxes.setdefault(host, []).append(url)
        return parcel

    def _translate(self, partition: int, offset: int, rows: Reader) -> Parcel | None:
        site, record = self._node.site.view(), STREAMS.get(rows, StreamKey(partition, offset))
        if record is None or site.federation == OFF or record.at_ms < federation_on_ms(rows):
            return None
        change = changes.decode(record.body)
        if not parties(rows, change):
            return None
        activity = Translation(self._node, rows, partition, offset, record.at_ms).activity(change)
        if activity is None:
            return None
        accounts = ((user, remote_account(rows, user)) for user in activity.people)
        recipients = {
            user: account
            for user, account in accounts
            if account and policy.rule_for_account(rows, site, account).level != policy.BLOCK
        }
        signer = policy.federating(rows, site, activity.signer) or policy.suspended(
            rows, site, activity.signer
        )
        is_known = activity.signer == SITE_ACTOR or signer is not None
        return Parcel(activity, encoded(activity.json), {}, recipients, is_known, {}, {})

    def _may_get(self, rows: Reader, url: str) -> bool:
        return policy.rule_for(rows, self._node.site.view(), url).level != policy.BLOCK

    async def _inboxes(self, circle: Circle, record: tuple[int, int]) -> _Inboxes:
        database = self._node.database
        stamp: tuple[int, ...] = record
        if circle.kind in (READERS, FOLLOWING):
            stamp = await database.with_rows(partial(_stamp, circle.user))
        kept = self._circles.get(circle)
        if kept and kept.stamp == stamp and kept.read_s + CIRCLE_FRESH_S > trio.current_time():
            return kept
        urls: dict[str, str] = {}
        contacts: dict[int, RemoteFollower] = {}
        origins: dict[str, str] = {}  # by inbox
        digests: dict[str, int] = {}  # by origin
        async for page in members_of(database, circle):
            allowed = await database.with_rows(partial(self._allowed, page.values()))
            for viewer, follower in page.items():
                if follower.inbox in allowed and follower.inbox not in urls:
                    urls[follower.inbox], contacts[viewer] = allowed[follower.inbox], follower
            for follower in page.values() if circle.kind == READERS else ():
                origin = origins[follower.inbox] = origin_of(follower.actor)
                digests[origin] = digests.get(origin, 0) ^ digest_of([follower.actor])
        by_inbox = {inbox: digests[origin] for inbox, origin in origins.items()}
        inboxes = _Inboxes(stamp, trio.current_time(), urls, by_inbox, contacts)
        _keep(self._circles, circle, inboxes, CIRCLES_KEPT)
        return inboxes

    def _allowed(self, followers: Collection[RemoteFollower], rows: Reader) -> dict[str, str]:
        """Return inboxes with their hosts, whose rule is checked before each attempt."""
        hosts = ((follower, host_of(follower.inbox)) for follower in followers)
        return {
            follower.inbox: host
            for follower, host in hosts
            if host_of(follower.actor) == host or self._may_get(rows, follower.actor)
        }


async def members_of(database: Database, circle: Circle) -> AsyncIterator[dict[int, RemoteFollower]]:
    """Yield the remote accounts of a circle, in pages."""
    after = 0
    while True:
        page, after = await database.with_rows(partial(_page, circle, after))
        yield page
        if not after:
            return
        await trio.lowlevel.checkpoint()


def _page(circle: Circle, after: int, rows: Reader) -> tuple[dict[int, RemoteFollower], int]:
    """Return some members, and the account after which more follow, or 0."""
    user, home = circle.user, partition_of(circle.user)
    scan = REMOTE_FOLLOWERS.scan(rows, home, user, beyond=RemoteFollowerKey(home, user, after))
    page = {key.viewer: follower for key, follower in islice(scan, FOLLOWERS_PER_READ)}
    members = [viewer for viewer, follower in page.items() if follower.at_ms >= circle.since_ms]
    if circle.kind == FORMER:
        members = [viewer for viewer in members if page[viewer].follow]
    elif circle.kind == HOLDERS:
        members = [viewer for viewer in members if not BLOCKS.has(rows, BlockKey(user, viewer))]
    elif circle.kind != ACQUAINTED:
        members = [key.viewer for key in FOLLOWERS.get_many(rows, [FollowerKey(user, v) for v in members])]
    if circle.kind in (READERS, FOLLOWING):
        states = ("active",) if circle.kind == READERS else ("active", "suspended")
        accounts = USERS.get_many(rows, map(UserKey, members))
        members = [key.user for key, account in accounts.items() if account.state in states]
    return {viewer: page[viewer] for viewer in members}, max(page) if len(page) == FOLLOWERS_PER_READ else 0


def _stamp(user: int, rows: Reader) -> tuple[int, ...]:
    """Return numbers that change with every new or lost follower."""
    ends = (next(FOLLOWER_LIST.scan(rows, user, reverse=reverse), None) for reverse in (False, True))
    return people.counts(rows, user).followers, *(end[0].version for end in ends if end)


def _keep[K, V](cache: OrderedDict[K, V], key: K, value: V, size_max: int) -> None:
    cache[key] = value
    cache.move_to_end(key)
    if len(cache) > size_max:
        cache.popitem(last=False)
