"""What the parts of a simulation know of each other.

The world owns its nodes, and a node its threads, but each of them also calls its owner. They do so through
these views, so that no module imports one that imports it. The implementations document the methods.
"""

from __future__ import annotations

from collections import deque
from collections.abc import Callable, Iterable, Iterator, Sequence
from typing import Any, Protocol

from cluster.blob_replication.copies import Owners
from cluster.members import meta
from cluster.members.layout import Layout
from cluster.partition.apply import Applied, Partition, StateMachine
from cluster.partition.commands import Declined, Execute, Outcome
from cluster.raft.messages import Configuration
from cluster.raft.ready import LeaderStatus
from cluster.replication.applier import ApplyReport, Installation
from cluster.replication.holdings import Holdings
from cluster.replication.leader_tasks import LeaderTasks
from cluster.replication.multiraft import Committed, LeaderChange, MultiRaft
from cluster.replication.replicator import RaftReport, Replicator, Request
from cluster.replication.waiters import OutcomeTracker
from cluster.routing.forwarding_state import State
from cluster.simulation.blob_files import BlobFile
from cluster.simulation.cores import Cores
from cluster.simulation.disk import Disk
from cluster.simulation.history import History
from cluster.simulation.network import Network
from cluster.simulation.options import Options
from cluster.simulation.rows import MemoryStore
from cluster.simulation.scheduler import Scheduler
from cluster.simulation.traffic import Application, BlobOwners, BlobRules, Traffic
from storage.entries import Record
from storage.memory_rows import MemoryRows
from storage.rows import Reader

Done = Callable[[Any], None]
Failed = Callable[[Exception], None]
Answer = Callable[[bool, Any], None]
Ended = Callable[[State, Applied | None], None]
Decided = Callable[[Outcome], None]


class WorldView(Protocol):
    """Implemented in `cluster.simulation.world`."""

    options: Options
    build: NodeParts
    application: Application
    traffic: Traffic
    scheduler: Scheduler
    network: Network
    history: History
    invariants: InvariantsView
    blob_invariants: BlobInvariantsView
    operators: OperatorsView
    layout_operations: LayoutOperationsView
    sessions: Sequence[SessionView]
    partitions: tuple[int, ...]
    is_ending: bool
    upgraded_at: int
    cluster_id: bytes
    founders: Configuration
    nodes: list[NodeView]
    joining: list[NodeView]
    lost: list[NodeView]

    def new_node(self, *, founder: bool = ...) -> NodeView: ...
    def copy_of(self, node: NodeView, disk: Any) -> NodeView: ...
    def add(self, node: NodeView) -> None: ...
    def lose(self, node: NodeView) -> None: ...
    def node(self, id_: bytes) -> NodeView | None: ...
    def gossip_reaches(self, node: NodeView) -> Callable[[bytes], bool]: ...
    def name(self, id_: bytes) -> str: ...
    def machine(self, node: NodeView, partition: int) -> StateMachine: ...
    def layout(self, rows: Reader) -> Layout: ...
    def applied_on_disk(self, node: NodeView, partition: int) -> int: ...
    def kill(self, node: NodeView) -> None: ...
    def killed(self, node: NodeView) -> None: ...
    def refused(self, node: NodeView, sender: NodeView, why: Declined) -> None: ...


class NodeView(Protocol):
    """Implemented in `cluster.simulation.node`."""

    world: WorldView
    scheduler: Scheduler
    service: ServiceView
    shards: list[ShardView]
    groups: MultiRaft
    replicator: Replicator
    holdings: Holdings
    applied_indexes: deque[dict[int, int]]
    disk: Disk
    id: bytes
    number: int
    boot: int
    start_id: bytes
    life: int
    first_peers: tuple[bytes, ...]
    alive: bool
    is_copy: bool
    clock_rate: float
    clock_off_ms: int
    disk_is_slow: bool
    stalled_until: int

    def clock_ms(self) -> int: ...
    def start(self) -> None: ...
    def configuration(self, number: int) -> Configuration: ...
    def kill(self) -> None: ...
    def expel(self, code: str) -> None: ...
    def after(self, delay: int, call: Callable[..., None], *arguments: Any) -> None: ...
    def wakes_in(self) -> int: ...
    def partition(self, number: int) -> Partition: ...
    def shard(self, number: int) -> ShardView: ...
    def put(self, request: Request) -> None: ...
    def frame(self, sender: NodeView, life: int, data: bytes) -> None: ...
    def sync_delay(self) -> int: ...
    def post(self, report: ApplyReport) -> None: ...


class ShardView(Protocol):
    """Implemented in `cluster.simulation.shard`."""

    rows: MemoryRows
    partitions: dict[int, Partition]
    committed: dict[int, int]
    tracked: set[bytes]
    store: MemoryStore

    def install(self, installation: Installation) -> None: ...
    def submit(self, runs: list[Committed]) -> None: ...
    def track_all(self, tracks_all: bool) -> dict[int, int]: ...


class ServiceView(Protocol):
    """Implemented in `cluster.simulation.service`."""

    node: NodeView
    world: WorldView
    calls: CallsView
    membership: MembershipView
    blobs: BlobsView
    leader_tasks: LeaderTasks
    outcomes: OutcomeTracker

    def start(self) -> None: ...
    def status(self, partition: int) -> LeaderStatus: ...
    def leader(self, partition: int) -> bytes | None: ...
    def leads(self, partition: int) -> bool: ...
    def take_raft_report(self, report: RaftReport) -> None: ...
    def take_apply_report(self, report: ApplyReport) -> None: ...
    def propose(
        self,
        partition: int,
        data: bytes,
        done: Callable[[Applied], None],
        failed: Failed,
        *,
        term: int = ...,
        waits: bool = ...,
    ) -> None: ...
    def accept(
        self, partition: int, term: int, data: bytes, done: Callable[[Applied], None], failed: Failed
    ) -> None: ...
    def execute(self, partition: int, command: Execute, ended: Ended) -> None: ...
    def execute_meta(self, body: bytes, ended: Ended) -> None: ...
    def read(
        self, partition: int, look: Callable[[Reader], Any], saw: Done, failed: Callable[[], None]
    ) -> None: ...
    def reached(self, partition: int, index: int, call: Callable[[], None]) -> None: ...
    def send_frame(self, to: bytes, data: bytes) -> None: ...


class CallsView(Protocol):
    """Implemented in `cluster.simulation.calls`."""

    def call(self, to: bytes, what: str, arguments: tuple[Any, ...], done: Done, failed: Failed) -> None: ...
    def peer_lost(self, peer: int) -> None: ...


class MembershipView(Protocol):
    """Implemented in `cluster.simulation.membership`."""

    registered: bool

    @property
    def layout(self) -> Layout: ...
    def start(self) -> None: ...
    def read(self) -> None: ...
    def admits(self, sender: NodeView) -> bool: ...
    def frame_received(self, sender: bytes, frame: bytes) -> None: ...
    def link_broke(self, peer: bytes) -> None: ...
    def leader_changed(self, partition: int, *, is_me: bool) -> None: ...
    def announced(self, node: bytes) -> None: ...
    def is_handing_over(self, partition: int) -> bool: ...
    def hurry(self) -> None: ...


class BlobsView(Protocol):
    """Implemented in `cluster.simulation.blobs`."""

    rules: BlobRules
    owners: BlobOwners

    @property
    def engine(self) -> Any: ...  # `EngineView` or one of its subclasses
    def start(self) -> None: ...
    def committed(self, report: ApplyReport) -> None: ...
    def upload(self, digest: bytes, size: int, index: int, done: Any, failed: Any) -> None: ...
    def download(self, digest: bytes, done: Any, failed: Any) -> None: ...
    def serve(self, sender: bytes, request: Any, answer: Answer) -> None: ...


class InvariantsView(Protocol):
    """Implemented in `cluster.simulation.invariants`."""

    applied_by_all: dict[int, list[tuple[int, bytes, Applied | None]]]

    def applied(
        self, node: NodeView, partition: int, index: int, term: int, entry: bytes, applied: Applied | None
    ) -> None: ...
    def leader_changed(self, node: NodeView, change: LeaderChange) -> None: ...
    def synced(self, node: NodeView, records: list[Record]) -> None: ...
    def recovered(self, node: NodeView, records: list[Record]) -> None: ...
    def heard(self, node: NodeView, sender: NodeView) -> None: ...
    def committed(self, node: NodeView, runs: Iterable[Committed]) -> None: ...
    def answered(self, partition: int, index: int) -> None: ...


class BlobInvariantsView(Protocol):
    """Implemented in `cluster.simulation.blob_invariants`."""

    def layout_used(self, owners: Any, partitions: Iterable[int]) -> None: ...
    def stored(self, node: NodeView, digest: bytes) -> None: ...
    def acknowledged(self, node: NodeView, digest: bytes, owners: Owners) -> None: ...
    def deleted(self, node: NodeView, digest: bytes, version: int) -> None: ...
    def left(self, node: NodeView) -> None: ...
    def check_all(self) -> None: ...
    def served(self, node: NodeView, digest: bytes, file: BlobFile) -> None: ...
    def damage(self, node: NodeView, digest: bytes) -> None: ...
    def lost(self, node: NodeView) -> None: ...
    def is_complete(self, digest: bytes) -> bool: ...
    def misplaced(self, *, is_strict: bool = ...) -> Iterator[str]: ...


class OperatorsView(Protocol):
    """Implemented in `cluster.simulation.operators`."""

    def decide(self, command: meta.Command, decided: Decided) -> None: ...
    def admit(self, node: NodeView) -> None: ...
    def may_lose(self) -> bool: ...
    def may_copy(self) -> bool: ...
    def replace(self, node: NodeView, *, kill: bool) -> None: ...
    def copy(self, node: NodeView) -> None: ...


class LayoutOperationsView(Protocol):
    """Implemented in `cluster.simulation.layout_operations`."""

    paused_until: int

    def dismiss(self, node: NodeView) -> None: ...


class SessionView(Protocol):
    """Implemented in `cluster.simulation.sessions`."""

    idle: bool


class NodeParts(Cores, frozen=True, kw_only=True):
    """Implemented in `cluster.simulation.build`."""

    service: Callable[[NodeView, tuple[bytes, ...]], ServiceView]
    membership: Callable[[NodeView, tuple[bytes, ...]], MembershipView]
    blobs: Callable[[NodeView], BlobsView]
    forwarded_command: Callable[[ServiceView, int, Execute, Ended], object]
