"""The admin routes of both listeners, and the node's own status among them."""

from typing import Annotated, Final

import msgspec

from cluster.clock import now_s
from cluster.members.meta import KEYS_PER_MEMBER_MAX
from node.auth.purpose_keys import PURPOSES
from node.http import (
    account_import,
    account_origins,
    admin_accounts,
    admin_checks,
    admin_cluster,
    admin_layout,
    admin_letters,
    admin_media,
    admin_sign_in,
    admin_site,
    admin_topics,
    admin_videos,
    applications,
    archives,
    diagnosis,
    guest_photos,
    legal_holds,
    moderation,
    moderation_groups,
    site_logo,
    site_texts,
    tags,
)
from node.http.admin_routes import AdminRoutes
from node.http.problems import Body, Problem
from node.http.request import Request, Response, empty, render
from node.http.routes import Routes
from node.services import Services

routes = AdminRoutes("admin")


class Status(msgspec.Struct, frozen=True):
    """The node's status."""

    node_id: str
    boots: int
    partitions: int
    shards: int
    ready: bool
    full: str  # why writes are rejected; empty if they are accepted
    used_bytes: int
    disk_free_bytes: int
    blobs: int
    commands_under_way: int
    messages_under_way: int
    work_under_way: int  # partitions with unfinished work, such as the deletion of an account
    partitions_working: int  # with a long change in progress, such as the deletion of an account
    dead_letters: int
    media_jobs_running: int
    media_jobs_waiting: int  # partitions with waiting jobs
    disk_warning: str  # which resource is nearly used up; empty if none is
    shard_damage: str  # what is wrong with the stored rows; requests that need them fail
    shards_repaired: int  # since the start
    processes: int  # that serve requests now
    edge: bool  # the node only serves readers
    cached_bytes: int  # of photographs that other nodes store
    cache_hit_percent: int  # of the reads of such photographs, since the start
    search_index: str  # "current", or how far it is


class Rotated(msgspec.Struct, frozen=True):
    kid: str  # the key that signs from now on
    keys: int  # that may still have valid tokens, including the new one
    purposes: tuple[str, ...] = ()  # whose keys were replaced, too


class RotateQuery(msgspec.Struct, frozen=True):
    purposes: str = ""  # separated by commas; empty: all


class EndedKeys(Body, frozen=True):
    purposes: Annotated[tuple[str, ...], msgspec.Meta(min_length=1, max_length=len(PURPOSES))]


@routes.add("GET", "/v1/admin/status", "The node's status", answers={200: Status})
def status(services: Services) -> Response:
    statistics, jobs = services.engine.statistics(), services.job_runner.statistics()
    shards, cache = services.shard_watch.statistics(), services.blob_cache.statistics()
    found = Status(
        node_id=services.directory.identity.node_id,
        boots=services.directory.boots,
        partitions=services.partitions,
        shards=services.directory.identity.shard_count,
        ready=not services.stopping.is_set(),
        full=services.disk_space.reason,
        used_bytes=services.disk_space.used_bytes,
        disk_free_bytes=services.disk_space.disk.free_bytes,
        blobs=services.blobs.statistics().blobs,
        commands_under_way=statistics.proposals,
        messages_under_way=statistics.messages_queued,
        work_under_way=statistics.work,
        partitions_working=statistics.work,
        dead_letters=statistics.dead_letters,
        media_jobs_running=jobs.running,
        media_jobs_waiting=jobs.waiting,
        disk_warning=services.disk_space.warning,
        shard_damage=shards.description,
        shards_repaired=len(shards.repairs),
        processes=1 + len(services.readers.statistics().processes),
        edge=services.blob_services.cache_upkeep.is_edge,
        cached_bytes=cache.bytes,
        cache_hit_percent=100 * cache.hits // max(1, cache.hits + cache.misses),
        search_index=services.discovery.statistics().describe(),
    )
    return render(found)


@routes.add(
    "POST", "/v1/admin/search/reindex", "Build the search index of this node again", answers={204: None}
)
def reindex(services: Services) -> Response:
    services.discovery.rebuild()
    return empty()


@routes.add(
    "POST", "/v1/admin/keys/rotate", "Replace the signing keys; what the old ones signed stays valid",
    query=RotateQuery, answers={200: Rotated}, problems=("conflict", "invalid_field"),
)  # fmt: skip
async def rotate(services: Services, query: RotateQuery) -> Response:
    keyring = services.keyring
    keyring.forget_expired(now_s())
    if len(keyring.public_keys()) >= KEYS_PER_MEMBER_MAX:
        detail = f"{KEYS_PER_MEMBER_MAX} keys may still have valid tokens: wait until some have expired"
        raise Problem("conflict", detail)
    purposes = await services.keys.replace(query.purposes.split(",") if query.purposes else ())
    kid = keyring.rotate(now_s())
    await services.cluster.publish_keys()
    return render(Rotated(kid, len(keyring.public_keys()), purposes))


@routes.add(
    "POST", "/v1/admin/keys/end", "End everything that replaced keys of these purposes have signed",
    body=EndedKeys, answers={204: None}, problems=("conflict", "invalid_field"),
)  # fmt: skip
async def end_keys(services: Services, request: Request, body: EndedKeys) -> Response:
    await services.keys.end(body.purposes)
    request.note.detail = ", ".join(body.purposes)
    return empty()


ADMIN_ROUTES: Final[tuple[Routes, ...]] = (
    routes,
    admin_accounts.routes,
    admin_checks.routes,
    admin_letters.routes,
    admin_media.routes,
    admin_cluster.routes,
    admin_layout.routes,
    account_import.routes,
    account_origins.routes,
    applications.routes,
    moderation.routes,
    tags.admin_routes,
    guest_photos.admin_routes,
    moderation_groups.routes,
    legal_holds.routes,
    legal_holds.key_routes,
    admin_site.routes,
    admin_sign_in.routes,
    admin_site.site_routes,
    site_texts.admin_routes,
    site_logo.admin_routes,
    admin_topics.routes,
    admin_videos.routes,
    archives.admin_routes,
    diagnosis.admin_routes,
)
