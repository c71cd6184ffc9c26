"""The services that all features share. Those of one feature are found by their type, with `get`."""

from collections.abc import Callable
from dataclasses import dataclass
from functools import cached_property, partial
from pathlib import Path
from typing import Any
from urllib.parse import urlsplit

import trio

from cluster.partition.commands import Refused
from cluster.replication.engine import Engine
from node.runtime.audit_log import AuditLog
from node.runtime.cluster_secret import partition_of_name
from node.runtime.cursors import Cursors
from node.runtime.database import Database, Reads
from node.runtime.disk_space import DiskSpaceMonitor
from node.runtime.guarded_client import GuardedClient
from node.runtime.hot_rows import HotRows
from node.runtime.key_service import KeyService
from node.runtime.metrics import Metrics
from node.runtime.public_urls import SiteUrls
from node.runtime.rate_limits import Limits, Proxies
from node.runtime.settings import Settings
from node.runtime.site_settings import Site, SiteReader
from node.runtime.tokens import Keyring, Signer, TokenVerifier
from node.social import avatars, people, validation
from node.social.people import AvatarUrl
from storage.blob_cache import BlobCache, CacheReader
from storage.blobs import Blobs
from storage.directory import DataDirectory
from storage.rows import Reader


@dataclass(frozen=True)
class ReadNode:
    """What handlers need that only read rows and blobs. Reader processes have only this."""

    settings: Settings
    data: Path  # the data directory
    database: Reads
    hot: HotRows  # rows that were read recently
    blobs: Blobs
    blob_cache: BlobCache | CacheReader  # blobs that other nodes store
    site: SiteReader
    keyring: TokenVerifier
    signer: Signer  # for upload URLs and the URLs of private media
    cursors: Cursors
    limits: Limits
    proxies: Proxies
    name_key: bytes  # for the hash that assigns usernames to partitions; the same on all nodes
    partitions: int
    services: dict[type, Any]  # that features have added, by their types

    def get[T](self, kind: Callable[..., T]) -> T:
        """Return the service of this type. In a reader process, raises ForMainProcess if it has none."""
        service: T = self.services[kind]  # type: ignore[index]  # `type[T]` excludes abstract classes
        return service

    def partition_of_name(self, name: str) -> int:
        """Return the partition that stores the username. Names that differ only in case are the same name."""
        return partition_of_name(name, self.name_key, self.partitions)

    def find_user(self, rows: Reader, username: str) -> int | None:
        """Return the id of the user with this name or handle; None if there is none, or if it is not
        valid."""
        if "@" in username and validation.HANDLE.fullmatch(username):
            name, _, host = username.partition("@")
            if host.lower() != urlsplit(self.settings.http.public_url).netloc.lower():
                return people.user_with_handle(rows, self.partition_of_name(username), username)
            username = name
        try:
            validation.check_username(username)
        except Refused:
            return None
        return people.user_named(rows, self.partition_of_name(username), username)

    @cached_property
    def avatar_url(self) -> AvatarUrl:
        http = self.settings.http
        return partial(avatars.avatar_url, http.public_url.rstrip("/") + "/media/", http.files_url)


@dataclass(frozen=True)
class Node(ReadNode):
    """A running node, as its main process sees it."""

    database: Database
    site: Site
    keyring: Keyring
    blob_cache: BlobCache
    directory: DataDirectory
    engine: Engine
    keys: KeyService
    disk_space: DiskSpaceMonitor
    audit: AuditLog
    guarded_client: GuardedClient  # calls URLs that users supplied
    metrics: Metrics
    urls: SiteUrls
    retry_key: bytes  # for the digests of `Idempotency-Key`; the same on all nodes
    stopping: trio.Event  # set when the node starts to stop: it still serves requests, but is not ready


class ForMainProcess(Exception):
    """Raised in a reader process for a request that only the main process can answer."""
