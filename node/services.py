"""The services of a running node, which `app.py` creates and route handlers receive."""

from dataclasses import dataclass

import trio

from cluster.partition.commands import Refused
from cluster.replication.engine import Engine
from node.audit import AuditLog
from node.auth.cluster_secret import partition_of_name
from node.auth.key_service import KeyService
from node.auth.passwords import Passwords
from node.auth.tokens import Keyring, Signer, TokenVerifier
from node.blob_services import BlobServices
from node.booking.service import BookingService
from node.checks.site_checks import SiteChecks
from node.database import Database, Reads
from node.discovery.explorer import Explorer
from node.discovery.index import DiscoveryIndex
from node.events.live_events import LiveEvents
from node.feeds.reader import Feeds
from node.guarded_client import GuardedClient
from node.http.attempts import Attempts
from node.http.cursors import Cursors
from node.http.limits import Limits, Proxies
from node.http.metrics import Metrics
from node.mail.forgotten_passwords import ForgottenPasswords
from node.mail.mailer import Mailer
from node.mail.sender import Sender
from node.maintenance.disk_space import DiskSpaceMonitor
from node.maintenance.replica_comparison import ReplicaComparison
from node.maintenance.shard_watch import ShardWatch
from node.media.derived_files import DerivedFiles
from node.media.job_runner import JobRunner
from node.media.part_receiver import PartReceiver
from node.media.pool import Pool
from node.media.remaker import Remaker
from node.media.uploads import UploadReceiver
from node.membership.cluster_admin import ClusterAdmin
from node.membership.copy_restorer import CopyRestorer
from node.membership.departure import Departure
from node.membership.layout_admin import LayoutAdmin
from node.membership.majority_recovery import MajorityRecovery
from node.membership.member import ClusterMember
from node.membership.move_admin import MoveAdmin
from node.membership.post_tracer import PostTracer
from node.membership.reachability import Reachability
from node.membership.rebalancer import Rebalancer
from node.membership.snapshot_sender import SnapshotSender
from node.push.sender import PushSender
from node.readers.supervisor import Readers
from node.settings import Settings
from node.site import Site, SiteReader
from node.social import people, validation
from node.social.people import AvatarUrl
from node.topics.appends import BackgroundAppends
from node.topics.service import Topics
from node.topics.streams import TopicStreams
from node.video.early_copies import EarlyCopies
from node.video.index_cache import IndexCache
from node.video.runner import VideoRunner
from node.webhooks.runner import WebhookRunner
from storage.blob_cache import BlobCache, CacheReader
from storage.blobs import Blobs
from storage.directory import DataDirectory
from storage.rows import Reader


@dataclass(frozen=True)
class ReadServices:
    """The services for handlers that only read rows and blobs. Reader processes have only these."""

    settings: Settings
    database: Reads
    blobs: Blobs
    blob_cache: BlobCache | CacheReader  # blobs that other nodes store
    feeds: Feeds
    site: SiteReader
    keyring: TokenVerifier
    signer: Signer  # for upload URLs and the URLs of private media
    cursors: Cursors
    limits: Limits
    proxies: Proxies
    name_key: bytes  # for the hash that assigns usernames to partitions; the same on all nodes
    partitions: int

    def partition_of_name(self, name: str) -> int:
        """The partition that stores the username. Names that differ only in case are the same name."""
        return partition_of_name(name, self.name_key, self.partitions)

    def find_user(self, rows: Reader, username: str) -> int | None:
        """The id of the user with this name; None if there is none, or if the name is not valid."""
        try:
            validation.check_username(username)
        except Refused:
            return None
        return people.user_named(rows, self.partition_of_name(username), username)

    @property
    def avatar_url(self) -> AvatarUrl:
        return self.feeds.renderer.avatar_url


@dataclass(frozen=True)
class Services(ReadServices):
    """All services of a node. Handlers use those that they need."""

    database: Database
    site: Site
    keyring: Keyring
    directory: DataDirectory
    blob_cache: BlobCache
    engine: Engine
    blob_services: BlobServices
    discovery: DiscoveryIndex
    explorer: Explorer
    cluster: ClusterMember
    rebalancer: Rebalancer
    copy_restorer: CopyRestorer  # after the loss of a node
    reachability: Reachability
    snapshot_sender: SnapshotSender
    cluster_admin: ClusterAdmin
    layout_admin: LayoutAdmin
    move_admin: MoveAdmin
    majority_recovery: MajorityRecovery
    post_tracer: PostTracer
    keys: KeyService
    departure: Departure  # of this node, if the layout removes it
    upload_receiver: UploadReceiver
    part_receiver: PartReceiver  # for uploads that can be continued
    pool: Pool
    job_runner: JobRunner
    videos: VideoRunner
    early_copies: EarlyCopies  # segments of videos that are still being copied
    video_indexes: IndexCache
    derived_files: DerivedFiles  # larger sizes of photos, and other formats
    remaker: Remaker  # of old photos, with new settings
    checks: SiteChecks  # of pictures and texts before they are published
    disk_space: DiskSpaceMonitor
    audit: AuditLog
    shard_watch: ShardWatch
    replica_comparison: ReplicaComparison
    passwords: Passwords
    attempts: Attempts  # to sign in
    mail: Mailer
    mail_sender: Sender
    forgotten_passwords: ForgottenPasswords
    push: PushSender
    guarded_client: GuardedClient  # calls URLs that users supplied
    metrics: Metrics
    live_events: LiveEvents  # the streams of clients
    topics: Topics
    topic_appends: BackgroundAppends  # of writers that do not wait
    booking: BookingService
    topic_streams: TopicStreams  # of clients that read events
    webhooks: WebhookRunner
    readers: Readers  # other processes that answer reads
    evidence_key: bytes  # of the signatures of evidence packages; the same on all nodes except edge nodes
    retry_key: bytes  # for the digests of `Idempotency-Key`; the same on all nodes
    admin_token: str
    stopping: trio.Event  # set when the node starts to stop: it still serves requests, but is not ready
