"""Routes for load balancers and other services: health, readiness and the public keys of access tokens."""

from collections.abc import Collection, Sequence
from math import inf
from typing import Annotated, Final

import msgspec
import trio

from cluster.members import meta_rows
from cluster.raft.messages import Configuration
from cluster.routing.read_index import is_majority
from cluster.routing.router import StorageFull
from node.http.request import Response, render
from node.http.request_checks import OPERATIONS, joining
from node.http.routes import Routes
from node.membership.clock_check import clock_problem
from node.membership.member import ClusterMember
from node.runtime.node import Node
from node.runtime.problems import Problem
from node.runtime.tokens import jwk_set
from storage.rows import Reader

STOPPING_RETRY_AFTER_S: Final = "5"  # by then another node serves, or this one has restarted
RECONNECT_TIMEOUT_S: Final = 10.0  # every peer dials twice in this time

routes = Routes(OPERATIONS)
routes.is_for_operator = True


class KeySet(msgspec.Struct, frozen=True):
    keys: list[dict[str, str]]


class Health(msgspec.Struct, frozen=True):
    status: str


class ReadyQuery(msgspec.Struct, frozen=True):
    """Other arguments are ignored, because some monitors add their own."""

    writes: Annotated[bool, msgspec.Meta(description="Also require that the node can accept writes.")] = False


@routes.add(
    "GET", "/healthz", "Whether the process is running", answers={200: Health}, sign_in="ignored",
    limit="none",
)  # fmt: skip
def healthz() -> Response:
    return render(Health("ok"))


@routes.add(
    "GET", "/readyz", "Whether the node can serve requests", answers={200: Health}, sign_in="ignored",
    limit="none", query=ReadyQuery, problems=("unavailable", "invalid_field"),
)  # fmt: skip
def readyz(node: Node, query: ReadyQuery) -> Response:
    if node.stopping.is_set():
        raise Problem("unavailable", "this node is stopping", {"Retry-After": STOPPING_RETRY_AFTER_S})
    if not node.database.ready:
        raise joining()
    if trouble := clock_problem(node) or (query.writes and _write_problem(node)):
        raise Problem("unavailable", trouble)
    return render(Health("full" if node.disk_space.full() else "ok"))


def _write_problem(node: Node) -> str | None:
    """Describe why this node cannot accept writes; None if it can. Sends no request to other nodes."""
    engine, links = node.engine, node.get(ClusterMember).links
    try:
        node.database.router.require_space()
    except StorageFull as error:
        return str(error)
    if engine.lack:
        return f"writes are waiting for disk space: {engine.lack}"
    if links is None:
        return None
    problem = majority_problem(
        [engine.configuration(partition) for partition in engine.partitions],
        engine.me,
        reachable={peer for peer in engine.peers if links.reachable(peer)},
        has_callers=bool(links.statistics().callers),
    )
    is_reconnecting = node.get(Reconnection).observe(
        trio.current_time(), has_majority=not problem, has_leaders=node.database.router.is_current()
    )
    return problem or ("this node is still connecting to the leaders" if is_reconnecting else None)


class Reconnection:
    """Keeps a node unready after its start or a lost majority, until it reaches all leaders.

    Its links return one by one. The first may give it a majority, while writes still fail in the groups that
    other nodes lead. The wait is limited, because a group may have no leader at all.
    """

    def __init__(self, now: float) -> None:
        self._deadline = now + RECONNECT_TIMEOUT_S

    def observe(self, now: float, *, has_majority: bool, has_leaders: bool) -> bool:
        """Record the state of the node, and return whether it is still reconnecting."""
        if not has_majority:
            self._deadline = inf
        else:
            self._deadline = min(self._deadline, now if has_leaders else now + RECONNECT_TIMEOUT_S)
        return now < self._deadline


def majority_problem(
    groups: Sequence[Configuration], me: bytes, *, reachable: Collection[bytes], has_callers: bool
) -> str | None:
    """Describe why the node `me` lacks a majority in most groups; None if it does not.

    Voters count and leaders do not, so an election changes nothing. A few groups without a majority are no
    reason to avoid this node, because they usually lack it everywhere. `has_callers`: whether any peer has a
    link to this node. Raft's messages arrive only on such links.
    """
    others = {voter for group in groups for voter in group.voters} - {me}
    unreachable = others.difference(reachable) if has_callers else others
    lost = sum(not is_majority(group, unreachable) for group in groups)
    if 2 * lost <= len(groups):
        return None
    if reachable and not has_callers:
        return "no other node can connect to this one, so it accepts no writes: open its cluster port to them"
    return f"this node reaches no majority in {lost} of {len(groups)} groups, so it accepts no writes there"


@routes.add(
    "GET", "/.well-known/jwks.json", "The public keys of access tokens", answers={200: KeySet},
    sign_in="ignored",
)  # fmt: skip
def jwks(rows: Reader) -> Response:
    keys = meta_rows.public_keys(rows)
    return render(jwk_set({kid: key.public for kid, key in keys.items()}))
