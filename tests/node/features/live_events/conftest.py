"""Nodes that follow the same change streams, and clients that move between them."""

import re
from contextlib import nullcontext
from copy import deepcopy

import msgspec
import pytest
import trio

from cluster.replication.holdings import partition_of_key
from cluster.row_cache.fetcher import NoHolder
from node.features.accounts import commands as accounts
from node.features.live_events import social_events
from node.features.live_events.service import LiveEvents
from node.features.messages import events as message_events
from node.features.notifications import events as notification_events
from node.runtime.database import CURRENT_TIMEOUT_S, Behind
from node.server.event_streams import EventStream
from tests.node.social.media_fixture import MediaNetwork

PARTITIONS = 256
BLOCK = re.compile(rb"(?:id: (?P<id>\S+)\n)?(?:event: (?P<name>\w+)\ndata: (?P<data>.*)\n)?\n")


class Client(EventStream):
    """A client that reads everything at once, as browsers do: it remembers the last id."""

    def __init__(self, user, session, last_id=""):
        super().__init__(user, session)
        self.last_id = last_id
        self.events = []

    def write(self, data):
        if not self.is_open:
            return
        for found in BLOCK.finditer(data):
            if found["id"]:
                self.last_id = found["id"].decode()
            if found["name"]:
                self.events.append((found["name"].decode(), msgspec.json.decode(found["data"])))

    @property
    def names(self):
        return [name for name, _ in self.events]


class HeldRows:
    """The rows of a network, without the partitions that are `unreachable`, and with old `lagging` ones."""

    def __init__(self, site):
        self._site = site

    def _rows(self, key):
        if (partition := partition_of_key(key)) in self._site.unreachable:
            raise NoHolder(partition)
        return self._site.lagging.get(partition, self._site.network.rows)

    def get(self, key):
        return self._rows(key).get(key)

    def get_many(self, keys):
        return {key: value for key in keys if (value := self.get(key)) is not None}

    def scan(self, start, stop, *, reverse=False):
        return self._rows(start).scan(start, stop, reverse=reverse)


class Site:
    """The people and posts, and the nodes that show them."""

    def __init__(self, network, nursery):
        self.network = network
        self.nursery = nursery
        self.sessions = {}
        self.unreachable = set()
        self.lagging = {}  # partition → the rows from which nodes read it
        self.stopping = trio.Event()

    def sign_up(self, name):
        expires = self.network.now + 10**12
        command = accounts.SignUp(name, name, "$argon2id$", bytes(32), expires)
        made = self.network.run_in(sum(name.encode()) % PARTITIONS, command, accounts.SignedUp)
        self.sessions[made.user] = made.session
        return made.user

    def lag(self, partition):
        """Let nodes see no further changes of the partition's rows."""
        self.lagging[partition] = deepcopy(self.network.rows)

    async def require_current(self, *partitions):
        with trio.move_on_after(CURRENT_TIMEOUT_S):
            while self.lagging.keys() & set(partitions):
                await trio.sleep(0.01)
            return
        raise Behind(min(partitions))

    async def node(self, *, lags=False):
        """Start a node. One that `lags` gets records only through `changed`."""
        node = LiveEvents(
            lambda: nullcontext(HeldRows(self)),
            lambda *_: None,
            bytes(32),
            PARTITIONS,
            streams_max=100,
            is_reachable=lambda partition: partition not in self.unreachable | self.lagging.keys(),
            file_url=lambda *_: "/file?",
            require_current=self.require_current,
        )
        node.add_types(
            *social_events.EVENT_TYPES, *message_events.EVENT_TYPES, *notification_events.EVENT_TYPES
        )
        if not lags:
            before = self.network.on_changes
            self.network.on_changes = lambda records: (before(records), node.changed(records))
        self.nursery.start_soon(node.run, self.stopping, 0.0)
        await node.opened()
        return node

    async def listen(self, node, user, last_id=""):
        client = Client(user, self.sessions[user], last_id)
        node.begin(client, last_id)
        await trio.testing.wait_all_tasks_blocked()
        return client

    async def run(self, home, command):
        """Run a command, and deliver what follows from it."""
        self.network.run(home, command)
        self.network.settle()
        await trio.testing.wait_all_tasks_blocked()


@pytest.fixture
async def site(nursery):
    # With real time, a slow machine adds periodic events. pytest-trio ignores the clocks of fixtures.
    assert isinstance(trio.lowlevel.current_clock(), trio.testing.MockClock), "add autojump_clock to the test"
    return Site(MediaNetwork(), nursery)
