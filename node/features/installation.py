"""What a feature's `install` gets: the places for its services, routes and background tasks.

A `feature.py` has `install(app: App)`. If reader processes can answer some of its routes, it also has
`install_reads(app: ReadApp)`, which they call too.
"""

from collections.abc import Callable
from functools import partial
from typing import Any, Final, Protocol

import msgspec

from cluster.peers.links import Links
from cluster.raft.ready import LeaderStatus
from node.blobs.gc import IsDue
from node.blobs.services import BlobServices
from node.features.finding import modules_named
from node.http.cookies import Cookies
from node.http.routes import Routes
from node.images.worker_pool import Pool, PoolSettings
from node.runtime.leader_tasks import DueTimes, NextTime, propose_when_due
from node.runtime.logs import get_logger
from node.runtime.node import Node, ReadNode
from node.runtime.supervision import Task, supervised
from node.social.index_fills import CHECK_INTERVAL_S
from node.web.assets import Assets
from node.web.i18n import Catalogue
from node.web.rendering import Pages
from node.web.shell import Web
from storage.shard import Shard

FAULTS_LOGGED_MAX: Final = 50  # of languages; `heliograph language export` names all

log = get_logger("web")


class Attached(Protocol):
    """A service that talks to the peers."""

    def attach(self, links: Links) -> None: ...


class Leading(Protocol):
    """A service that works for the partitions that this node leads."""

    @property
    def row_kinds(self) -> tuple[int, ...]:
        """The kinds of keys that `rows_changed` gets."""

    def rows_changed(self, keys: Any, /) -> None: ...

    def leader_changed(self, partition: int, status: LeaderStatus, /) -> None: ...

    async def run(self, partitions: range, /) -> None: ...


class ReadApp:
    """The services and routes that exist in every process."""

    def __init__(self, node: ReadNode) -> None:
        self.node = node
        self.routes: list[Routes] = []
        catalogue = Catalogue(node.settings.web.languages_folder)
        self.web = Web(node, Cookies(node), Pages(Assets(catalogue), catalogue, node.settings.http.path))
        self.add(node, self.web, self.web.cookies, catalogue)

    def add(self, *services: object) -> None:
        """Let handlers and `node.get` find each service by its class and its base classes."""
        for service in services:
            self.node.services.update(dict.fromkeys(type(service).__mro__[:-1], service))

    def serve(self, *routes: Routes) -> None:
        self.routes += routes


class App(ReadApp):
    """The main process while features are installed. Nothing runs before the last one is."""

    node: Node

    def __init__(
        self, node: Node, secret: bytes, shards: list[Shard], open_pool: Callable[[PoolSettings], Pool]
    ) -> None:
        super().__init__(node)
        self.secret = secret  # of the cluster; `derive` makes a key for one purpose from it
        self.shards = shards
        self.open_pool = open_pool  # of worker processes, which end with the node
        self.partitions = range(node.partitions)
        self.peers: list[Attached] = []
        self.starts: list[Task] = []  # tasks that report to `task_status` before clients are served
        self.tasks: list[Task] = []
        self.closers: list[Task] = []  # called when the node stops
        self._fills: list[tuple[NextTime, msgspec.Struct]] = []
        faults = node.get(Catalogue).faults
        for fault in faults[:FAULTS_LOGGED_MAX]:
            log.warning("translation_broken", fault=fault, faults=len(faults))

    def run(self, task: Task, *arguments: object) -> None:
        """Run a task in the background, and start it again if it fails."""
        self.tasks.append(partial(supervised, task, *arguments))

    def lead(self, service: Leading) -> None:
        """Run a service that follows the rows and the leaders of partitions."""
        self.node.engine.on_rows(service.rows_changed, *service.row_kinds)
        self.node.engine.on_leader_status(service.leader_changed)
        self.run(service.run, self.partitions)

    def when_due(
        self, next_ms: NextTime, command: msgspec.Struct, *, every_s: float, event: str, grows: bool = False,
        is_migration: bool = False,
    ) -> None:  # fmt: skip
        """Let the leader of each partition send the command when the time has come that `next_ms` reads from
        its rows. `event` is for the log."""
        self._propose([(next_ms, command)], every_s, event, grows=grows, is_migration=is_migration)

    def fill(self, next_ms: NextTime, command: msgspec.Struct) -> None:
        """Let the leader of each partition with earlier rows begin to fill an index. All fills share a task,
        because each task wakes an idle node."""
        if not self._fills:
            self._propose(self._fills, CHECK_INTERVAL_S, "index_fill_begun", grows=True, is_migration=True)
        self._fills.append((next_ms, command))

    def _propose(
        self, commands: list[tuple[NextTime, msgspec.Struct]], every_s: float, event: str, *, grows: bool,
        is_migration: bool,
    ) -> None:  # fmt: skip
        database = self.node.database

        async def propose() -> None:
            timed = [(DueTimes(database, self.partitions, next_ms), command) for next_ms, command in commands]
            await propose_when_due(
                database, timed, interval_s=every_s, grows=grows, is_migration=is_migration, done=event
            )

        self.run(propose)

    def expire(self, is_due: IsDue, command: msgspec.Struct) -> None:
        """Like `when_due`, for work that can wait for the garbage collector's next round."""
        self.node.get(BlobServices).garbage_collector.expire(is_due, command)


def install_all(app: ReadApp) -> None:
    """Install all features, as far as the process can run them."""
    for feature in modules_named("feature"):
        if hasattr(feature, "install_reads"):
            feature.install_reads(app)
        if isinstance(app, App) and hasattr(feature, "install"):
            feature.install(app)
