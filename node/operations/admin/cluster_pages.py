"""The cluster page for admins: status, leaders, the layout, and dead letters that wait for a decision.

It shows what `/v1/admin/cluster/overview` returns; its script keeps that current. The layout is changed with
plain forms, which work without scripts: a change is staged, then the plan is shown, then it can be applied.
"""

from collections.abc import Mapping
from types import MappingProxyType
from typing import Final

from cluster.members import meta_rows
from cluster.members.layout_commands import WEIGHT_MAX, ZONE_BYTES_MAX
from cluster.members.layout_rows import REMOVE, StagedRole
from cluster.members.move_settings import RANGES, RATE
from cluster.partition.commands import Refused
from cluster.status import NAME_LETTERS
from node.http.request import Request, Response
from node.http.request_checks import WEB
from node.http.routes import Routes
from node.membership.member import NotAllowed, UnknownNode
from node.operations.admin import layout_admin, ring
from node.operations.admin.cluster_admin import ClusterAdmin
from node.operations.admin.cluster_view import LANES_MAX
from node.operations.admin.inputs import node_id_of
from node.operations.admin.layout_admin import LayoutAdmin
from node.operations.admin.layout_view import PastRow, layout_part, past_rows, plan_part
from node.operations.admin.letter_views import view_cluster
from node.operations.admin.move_admin import MoveAdmin
from node.runtime.caller import Caller
from node.runtime.database import NOT_UPGRADED
from node.runtime.node import Node
from node.web.i18n import Words
from node.web.mistakes import Mistake
from node.web.numbers import read_number
from node.web.shell import Web

PATH: Final = "/admin/cluster"
PLAN, APPLIED = "plan", "applied"  # in the query
STALE: Final = (PATH, "cluster")  # where a stale form leads
# Why a change of the layout is not possible, by the reason of NotAllowed.
WHY: Final = {
    layout_admin.OUTDATED: "cluster_why_outdated",
    layout_admin.PROBLEMS: "cluster_why_problems",
    layout_admin.NOBODY_STAYS: "cluster_why_nobody_stays",
    "nothing": "cluster_why_nothing",
    "weight": "cluster_why_weight",
    "zone": "cluster_why_zone",
    "successor": "cluster_why_successor",
    "rate": "cluster_why_rate",
}

routes = Routes(WEB)


@routes.add("GET", PATH, "The cluster, for admins", admins_only=True)
async def cluster_page(node: Node, web: Web, request: Request) -> Response:
    return await _page(node, web, request, is_planned=PLAN in request.query)


async def _page(
    node: Node,
    web: Web,
    request: Request,
    refusal: Exception | None = None,
    fields: Mapping[str, str] = MappingProxyType({}),
    *,
    is_planned: bool = False,
) -> Response:
    """`refusal`: why the last change of the layout was not possible. `is_planned`: show what the next layout
    would move, for which this node reads the rows of all photographs."""
    overview = await node.get(ClusterAdmin).overview()
    view = view_cluster(node, overview)
    layout = plan = None
    past: tuple[PastRow, ...] = ()
    if not view.alone:
        try:
            with node.database.read() as rows:
                factor = meta_rows.replication_factor(rows)
            members = node.get(ClusterAdmin).members()
            layout = layout_part(await node.get(LayoutAdmin).show(), members, overview, factor)
            past = past_rows(node.get(LayoutAdmin).history(), overview)
            if is_planned:
                plan = plan_part(await node.get(LayoutAdmin).plan(), overview)
        except NotAllowed as error:
            refusal = refusal or error
    count = len(view.ring)
    lanes = len(view.nodes) if len(view.nodes) <= LANES_MAX else 1
    return web.page(
        request, "cluster.html", 422 if refusal else 200, view=view, shapes=ring.shapes(lanes, count),
        tracks=ring.tracks(lanes), edge=ring.EDGE,
        turns=[ring.turn(number, count) for number in range(count)],
        shape=lambda lane, is_behind: ring.name(min(lane, lanes - 1), is_behind), lanes=lanes, layout=layout,
        plan=plan, past=past, error=_why(web.words(request), refusal), applied=APPLIED in request.query,
        zone_max=ZONE_BYTES_MAX, fields=fields,
    )  # fmt: skip


# --- the layout ----------------------------------------------------------------------------------------
@routes.add("POST", f"{PATH}/layout/stage", "Stage a change of a node's role", admins_only=True)
async def stage_change(node: Node, caller: Caller, web: Web, request: Request) -> Response:
    fields = await web.session_form(request, *STALE)
    try:
        node_id, change = read_change(fields)
        await node.get(LayoutAdmin).stage(node_id, change)
    except (NotAllowed, UnknownNode, Refused) as refusal:
        return await _page(node, web, request, refusal, fields)
    await caller.audit("stage_role", node_id.hex()[:NAME_LETTERS])
    return web.redirect(f"{PATH}?{PLAN}#{PLAN}")


@routes.add("POST", f"{PATH}/layout/apply", "Apply the plan that the page has shown", admins_only=True)
async def apply_plan(node: Node, caller: Caller, web: Web, request: Request) -> Response:
    fields = await web.session_form(request, *STALE)
    try:
        version = await node.get(LayoutAdmin).apply(fields.get("version", ""))
    except (NotAllowed, Refused) as refusal:
        return await _page(node, web, request, refusal, is_planned=True)
    await caller.audit("apply_layout", str(version))
    return web.redirect(f"{PATH}?{APPLIED}#layout")


@routes.add("POST", f"{PATH}/layout/revert", "Discard the staged changes", admins_only=True)
async def discard_changes(node: Node, caller: Caller, web: Web, request: Request) -> Response:
    await web.session_form(request, *STALE)
    try:
        await node.get(LayoutAdmin).revert()
    except (NotAllowed, Refused) as refusal:
        return await _page(node, web, request, refusal)
    await caller.audit("revert_layout")
    return web.redirect(f"{PATH}#layout")


@routes.add("POST", f"{PATH}/layout/moves", "Pause, resume or limit the moves of photos", admins_only=True)
async def change_moves(node: Node, caller: Caller, web: Web, request: Request) -> Response:
    fields = await web.session_form(request, *STALE)
    paused = fields.get("paused")
    try:
        await node.get(MoveAdmin).change(
            is_paused=None if paused is None else paused == "1",
            rate_mb_s=_number(fields, "rate", *RANGES[RATE]),
        )
    except (NotAllowed, Refused) as refusal:
        return await _page(node, web, request, refusal, fields)
    await caller.audit("change_moves")
    return web.redirect(f"{PATH}#layout")


def read_change(fields: Mapping[str, str]) -> tuple[bytes, StagedRole]:
    """Return the node and its change in the form. Empty fields change nothing. Raises UnknownNode,
    NotAllowed."""
    zone, role = (fields.get(name, "").strip() for name in ("zone", "role"))
    if len(zone.encode()) > ZONE_BYTES_MAX:
        raise NotAllowed(f"a zone's name has at most {ZONE_BYTES_MAX} bytes", "zone")
    successor = fields.get("successor", "") if role == REMOVE else ""
    if successor and successor == fields.get("node"):
        raise NotAllowed("only another node can succeed a node that is removed", "successor")
    change = StagedRole(
        zone or None,
        _number(fields, "weight", 1, WEIGHT_MAX),
        {"": None, "stay": ""}.get(role, role),
        node_id_of(successor) if successor else b"",
        "own" in fields,
    )
    if change == StagedRole():
        raise NotAllowed("nothing was chosen", "nothing")
    return node_id_of(fields.get("node", "")), change


def _number(fields: Mapping[str, str], name: str, lowest: int, highest: int) -> int | None:
    """Return the number in this field; None if it is empty. Raises NotAllowed."""
    text = fields.get(name, "").strip()
    if not text:
        return None
    if (number := read_number(text)) is not None and lowest <= number <= highest:
        return int(number)
    raise NotAllowed(f"{text[:40]!r} is not a number from {lowest} to {highest}", name)


def _why(words: Words, refusal: Exception | None) -> Mistake | None:
    """Say in the reader's language why a change was not possible."""
    key, field = "cluster_why_other", ""
    match refusal:
        case None:
            return None
        case NotAllowed(reason=reason) if reason in WHY:
            key, field = WHY[reason], reason
        case UnknownNode():
            key, field = "cluster_why_unknown_node", "node"
        case Refused(detail=detail) if detail == NOT_UPGRADED:
            return Mistake(words("problem_upgrade"))
    why = words(key, weight_max=WEIGHT_MAX, rate_max=RANGES[RATE][1])
    return Mistake(words("cluster_refused_change", why=why), field)
