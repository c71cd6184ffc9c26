"""The cluster for admins: its status, its members, and operations on all of them."""

from typing import Annotated, Final

import msgspec
from msgspec import Meta

from cluster.partition.keys import META_PARTITION
from cluster.raft.messages import MEMBERS_MAX
from cluster.status import Picture
from node.http.admin_routes import AdminRoutes
from node.http.problems import Body
from node.http.request import Response, empty, render
from node.membership.member import ClusterMember
from node.operations.admin.cluster_admin import (
    ClusterAdmin,
    ClusterSetting,
    Member,
    PartitionView,
    StartResult,
    TransferResult,
)
from node.operations.admin.cluster_standby import store_sealed_secret
from node.operations.admin.cluster_view import ClusterView
from node.operations.admin.inputs import Ordered, member_errors, node_id_of
from node.operations.admin.letter_views import view_cluster
from node.operations.admin.majority_recovery import MajorityRecovery, SurvivorsPlan, SurvivorsResult
from node.operations.admin.post_tracer import PostTrace, PostTracer, UnknownPost
from node.operations.admin.replica_digests import ComparisonResult
from node.operations.backups.seal import PASSPHRASE_MIN
from node.runtime.node import Node
from node.runtime.problems import Problem
from node.social.people import rfc3339

META: Final = "meta"  # the name of the meta group's partition

routes = AdminRoutes("admin_cluster")


class Members(msgspec.Struct, frozen=True):
    members: tuple[Member, ...]


class Partitions(msgspec.Struct, frozen=True):
    meta: int  # the number under which the meta group is listed
    partitions: tuple[PartitionView, ...]


class ClusterSettings(msgspec.Struct, frozen=True):
    settings: tuple[ClusterSetting, ...]


class Founded(msgspec.Struct, frozen=True):
    cluster_id: str
    node_id: str
    address: str  # where other nodes reach this one


class NewInvitation(Body, frozen=True):
    hours: Annotated[float, Meta(gt=0, le=24 * 30)] = 24.0


class Invited(msgspec.Struct, frozen=True):
    token: str
    expires_at: str
    free_places: int  # how many nodes can still join, including this one


class StandbyPassphrase(Body, frozen=True):
    passphrase: str


class RevokedNode(msgspec.Struct, frozen=True):
    node_id: str


class Revocation(Body, frozen=True):
    accept_data_loss: bool = False  # also if the node has the only reachable copy of a file


class Recovery(Body, frozen=True):
    lost: Annotated[list[str], Meta(max_length=MEMBERS_MAX)]  # ids of the unreachable nodes in the plan


class Transfer(Body, frozen=True):
    node: str
    partition: str | None = None  # a number or `meta`; None: all partitions in which the node is a voter


class ChangedSetting(Body, frozen=True):
    name: str
    value: str  # empty to restore the default


# --- status --------------------------------------------------------------------------------------------
@routes.add("GET", "/v1/admin/cluster/overview", "The data of the cluster page", answers={200: ClusterView})
async def cluster_overview(node: Node) -> Response:
    return render(view_cluster(node, await node.get(ClusterAdmin).overview()))


@routes.add("GET", "/v1/admin/cluster/status", "The cluster's status", answers={200: Picture})
async def cluster_status(node: Node) -> Response:
    return render(await node.get(ClusterAdmin).picture())


@routes.add("GET", "/v1/admin/cluster/members", "The nodes of the cluster", answers={200: Members})
def cluster_members(node: Node) -> Response:
    return render(Members(node.get(ClusterAdmin).members()))


@routes.add(
    "GET",
    "/v1/admin/cluster/partitions",
    "The leader, voters and learners of each partition",
    answers={200: Partitions},
)
async def cluster_partitions(node: Node) -> Response:
    return render(Partitions(META_PARTITION, await node.get(ClusterAdmin).partitions()))


@routes.add(
    "GET", "/v1/admin/cluster/settings", "Settings of the whole cluster", answers={200: ClusterSettings}
)
def cluster_settings(node: Node) -> Response:
    return render(ClusterSettings(node.get(ClusterAdmin).settings()))


@routes.add(
    "GET", "/v1/admin/posts/<id:post_id>/trace", "Which nodes have a post, and since when",
    answers={200: PostTrace}, problems=("not_found",),
)  # fmt: skip
async def trace_post(node: Node, post_id: int) -> Response:
    try:
        return render(await node.get(PostTracer).trace(post_id))
    except UnknownPost as error:
        raise Problem("not_found", str(error)) from None


# --- members -------------------------------------------------------------------------------------------
@routes.add(
    "POST", "/v1/admin/cluster/init", "Turn this node into a cluster", body=Ordered,
    answers={200: Founded}, problems=("conflict",),
)  # fmt: skip
async def cluster_init(node: Node) -> Response:
    with member_errors():
        founded = await node.get(ClusterMember).create_cluster()
    return render(Founded(founded.cluster.hex(), node.get(ClusterMember).me.hex(), founded.address))


@routes.add(
    "POST", "/v1/admin/cluster/invitations", "Create a token with which one node can join",
    body=NewInvitation, answers={201: Invited}, problems=("conflict",),
)  # fmt: skip
async def cluster_invite(node: Node, body: NewInvitation) -> Response:
    with member_errors():
        token, expires = await node.get(ClusterMember).invite(body.hours)
    return render(Invited(token, rfc3339(expires), node.get(ClusterMember).free_places), 201)


@routes.add(
    "POST", "/v1/admin/cluster/standby-passphrase", "Set the passphrase with which a standby can be promoted",
    body=StandbyPassphrase, answers={204: None}, problems=("conflict", "invalid_field"),
)  # fmt: skip
async def set_standby_passphrase(node: Node, body: StandbyPassphrase) -> Response:
    if len(body.passphrase) < PASSPHRASE_MIN:
        raise Problem("invalid_field", f"a passphrase has at least {PASSPHRASE_MIN} characters")
    with member_errors():
        await store_sealed_secret(node, body.passphrase)
    return empty()


@routes.add(
    "POST", "/v1/admin/cluster/members/<node>/revoke", "Remove a node permanently", body=Revocation,
    answers={200: RevokedNode}, problems=("conflict", "not_found"),
)  # fmt: skip
async def cluster_revoke(this_node: Node, node: str, body: Revocation) -> Response:
    with member_errors():
        if not body.accept_data_loss:
            await this_node.get(MajorityRecovery).check_revocation(node_id_of(node))
        await this_node.get(ClusterMember).revoke(node_id_of(node))
    return render(RevokedNode(node))


@routes.add(
    "GET", "/v1/admin/cluster/recovery", "What a recovery from the loss of a majority would do and lose",
    answers={200: SurvivorsPlan}, problems=("conflict",),
)  # fmt: skip
async def cluster_recovery_plan(node: Node) -> Response:
    with member_errors():
        return render(await node.get(MajorityRecovery).plan())


@routes.add(
    "POST", "/v1/admin/cluster/recovery", "Continue with the reachable nodes, and revoke all others",
    body=Recovery, answers={200: SurvivorsResult}, problems=("conflict", "not_found"),
    works_without_majority=True,
)  # fmt: skip
async def cluster_recover(node: Node, body: Recovery) -> Response:
    with member_errors():
        return render(await node.get(MajorityRecovery).recover([node_id_of(lost) for lost in body.lost]))


# --- operations ----------------------------------------------------------------------------------------
@routes.add(
    "POST", "/v1/admin/cluster/transfer", "Move leaders to a node", body=Transfer,
    answers={200: TransferResult}, problems=("conflict", "not_found"),
)  # fmt: skip
async def cluster_transfer(node: Node, body: Transfer) -> Response:
    with member_errors():
        partitions = None if body.partition is None else [partition_named(body.partition)]
        return render(await node.get(ClusterAdmin).transfer(node_id_of(body.node), partitions))


@routes.add(
    "POST", "/v1/admin/cluster/settings", "Change a setting of the whole cluster", body=ChangedSetting,
    answers={204: None}, problems=("not_found", "invalid_field"),
)  # fmt: skip
async def change_cluster_setting(node: Node, body: ChangedSetting) -> Response:
    await node.get(ClusterAdmin).change_setting(body.name, body.value)
    return empty()


@routes.add(
    "POST", "/v1/admin/cluster/repair", "Search for missing files on all nodes", body=Ordered,
    answers={200: StartResult},
    works_without_majority=True,
)  # fmt: skip
async def cluster_repair(node: Node) -> Response:
    return render(await node.get(ClusterAdmin).order("repair"))


@routes.add(
    "POST", "/v1/admin/cluster/scrub", "Check all files on all nodes", body=Ordered,
    answers={200: StartResult},
    works_without_majority=True,
)  # fmt: skip
async def cluster_scrub(node: Node) -> Response:
    return render(await node.get(ClusterAdmin).order("scrub"))


@routes.add(
    "POST", "/v1/admin/cluster/digest", "Compare all replicas byte for byte", body=Ordered,
    answers={200: ComparisonResult},
)  # fmt: skip
async def cluster_digest(node: Node) -> Response:
    return render(await node.get(ClusterAdmin).digest())


def partition_named(text: str) -> int:
    """Raises Problem not_found."""
    if text == META:
        return META_PARTITION
    if not (text.isascii() and text.isdecimal() and len(text) < 6):
        raise Problem("not_found", f"{text[:40]!r} is not a partition")
    return int(text)
