"""The node's status and its keys, for admins."""

from typing import Annotated

import msgspec

from cluster.clock import now_s
from cluster.members.meta import KEYS_PER_MEMBER_MAX
from node.blobs.services import BlobServices
from node.features.discovery.index import DiscoveryIndex
from node.features.media.job_runner import JobRunner
from node.http.admin_routes import AdminRoutes
from node.http.problems import Body
from node.http.request import Response, empty, render
from node.membership.member import ClusterMember
from node.operations.maintenance.shard_watch import ShardWatch
from node.operations.readers.supervisor import Readers
from node.runtime.caller import Caller
from node.runtime.node import Node
from node.runtime.problems import Problem
from node.runtime.purpose_keys import PURPOSES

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
def status(node: Node) -> Response:
    statistics, jobs = node.engine.statistics(), node.get(JobRunner).statistics()
    shards, cache = node.get(ShardWatch).statistics(), node.blob_cache.statistics()
    node_status = Status(
        node_id=node.directory.identity.node_id,
        boots=node.directory.boots,
        partitions=node.partitions,
        shards=node.directory.identity.shard_count,
        ready=not node.stopping.is_set(),
        full=node.disk_space.reason,
        used_bytes=node.disk_space.used_bytes,
        disk_free_bytes=node.disk_space.disk.free_bytes,
        blobs=node.blobs.statistics().blobs,
        commands_under_way=statistics.proposals,
        messages_under_way=statistics.messages_queued,
        work_under_way=statistics.work,
        partitions_working=statistics.work,
        dead_letters=statistics.dead_letters,
        media_jobs_running=jobs.running,
        media_jobs_waiting=jobs.waiting,
        disk_warning=node.disk_space.warning,
        shard_damage=shards.description,
        shards_repaired=len(shards.repairs),
        processes=1 + len(node.get(Readers).statistics().processes),
        edge=node.get(BlobServices).cache_upkeep.is_edge,
        cached_bytes=cache.bytes,
        cache_hit_percent=100 * cache.hits // max(1, cache.hits + cache.misses),
        search_index=node.get(DiscoveryIndex).statistics().describe(),
    )
    return render(node_status)


@routes.add(
    "POST", "/v1/admin/search/reindex", "Build the search index of this node again", answers={204: None},
    works_without_majority=True,
)  # fmt: skip
def reindex(node: Node) -> Response:
    node.get(DiscoveryIndex).rebuild()
    return empty()


@routes.add(
    "POST", "/v1/admin/keys/rotate", "Replace the signing keys; what the old ones signed stays valid",
    query=RotateQuery, answers={200: Rotated}, problems=("conflict", "invalid_field"),
)  # fmt: skip
async def rotate(node: Node, query: RotateQuery) -> Response:
    keyring = node.keyring
    keyring.forget_expired(now_s())
    if len(keyring.public_keys()) >= KEYS_PER_MEMBER_MAX:
        detail = f"{KEYS_PER_MEMBER_MAX} keys may still have valid tokens: wait until some have expired"
        raise Problem("conflict", detail)
    purposes = await node.keys.replace(query.purposes.split(",") if query.purposes else ())
    async with node.keys.rotating:
        kid = keyring.add(now_s())
        await node.get(ClusterMember).publish_keys()  # other nodes must know the key before its first token
        keyring.rotate(now_s(), kid)
        await node.get(ClusterMember).publish_keys()
    return render(Rotated(kid, len(keyring.public_keys()), purposes))


@routes.add(
    "POST", "/v1/admin/keys/end", "End everything that replaced keys of these purposes have signed",
    body=EndedKeys, answers={204: None}, problems=("conflict", "invalid_field"),
)  # fmt: skip
async def end_keys(node: Node, caller: Caller, body: EndedKeys) -> Response:
    await node.keys.end(body.purposes)
    await caller.audit("end_keys", detail=", ".join(body.purposes))
    return empty()
