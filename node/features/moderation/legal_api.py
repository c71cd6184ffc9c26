"""Legal holds and evidence packages, for admins only.

Content under a hold is kept when its author changes or deletes it. Everybody else, also its author and the
moderators, sees no difference.
"""

from functools import partial
from io import FileIO
from typing import Annotated, Final

import msgspec
import trio
from msgspec import Meta

from node.blobs.opening import open_blob
from node.blobs.services import BlobServices
from node.features.archives.builder import FileMissing
from node.features.archives.downloads import ZIP
from node.features.moderation import evidence, legal_actions
from node.features.moderation.evidence import EvidenceSecret
from node.features.moderation.legal_hold_commands import REASON_MAX
from node.features.moderation.reads import username
from node.features.moderation.views import HoldView, view_holds
from node.http.admin_routes import AdminRoutes
from node.http.media_files import FILE_POLICY, PRIVATE
from node.http.problems import Body, checked_id
from node.http.request import Response, empty, render
from node.http.routes import Routes
from node.runtime.caller import Caller
from node.runtime.node import Node
from node.runtime.problems import Problem
from storage.rows import Reader
from storage.shared_files import SharedFile

DAYS_MAX: Final = 3650

routes = AdminRoutes("legal_holds")
key_routes = Routes("site")
key_routes.is_for_operator = True


class NewHold(Body, frozen=True):
    kind: Annotated[str, Meta(pattern="^(post|comment|user)$")]
    id: str
    reason: Annotated[str, Meta(min_length=1, max_length=REASON_MAX)]  # other admins read it
    days: Annotated[float, Meta(gt=0, le=DAYS_MAX)] | None = None  # None: until an admin ends it


class Holds(msgspec.Struct, frozen=True):
    holds: tuple[HoldView, ...]  # the newest first


class EvidenceKey(msgspec.Struct, frozen=True):
    public_key: str  # PEM
    fingerprint: str  # SHA-256 of its DER form


@routes.add("GET", "/v1/admin/holds", "All legal holds", answers={200: Holds})
def list_holds(rows: Reader) -> Response:
    return render(Holds(tuple(view_holds(rows))))


@routes.add(
    "POST", "/v1/admin/holds", "Keep a post, a comment or an account, whatever its author does",
    body=NewHold, answers={201: HoldView}, problems=("not_found", "invalid_field", "conflict"),
)  # fmt: skip
async def hold_content(caller: Caller, body: NewHold) -> Response:
    subject = checked_id("id", body.id)
    hold_id = await legal_actions.hold_content(caller, body.kind, subject, body.reason, body.days)
    with caller.node.database.read() as rows:
        return render(next(hold for hold in view_holds(rows) if hold.id == str(hold_id)), 201)


@routes.add(
    "POST", "/v1/admin/holds/<id:hold_id>/end",
    "End a legal hold; what was deleted meanwhile is deleted for good", answers={204: None},
    problems=("not_found",),
)  # fmt: skip
async def end_hold(caller: Caller, hold_id: int) -> Response:
    await legal_actions.end_hold(caller, hold_id)
    return empty()


@routes.add(
    "GET", "/v1/admin/holds/<id:hold_id>/evidence", "A signed ZIP file with everything that a hold keeps",
    answers={200: ZIP}, problems=("not_found", "conflict"), is_logged=True,
)  # fmt: skip
async def download_evidence(node: Node, caller: Caller, hold_id: int) -> Response:
    key = evidence_key(node)
    with node.database.read() as rows:
        admin = username(rows, caller.user)
    site = evidence.Site(node.site.view().name, node.urls.own, admin)
    package = await trio.to_thread.run_sync(evidence.read_package, node.database, hold_id, site)
    await caller.audit("download_evidence", package.username, f"hold {hold_id}")
    headers = [
        ("Content-Type", ZIP),
        ("Content-Disposition", f'attachment; filename="evidence-{hold_id}.zip"'),
        ("Cache-Control", PRIVATE),
        ("Content-Security-Policy", FILE_POLICY),
    ]
    open_file = partial(_open_file, node)
    return Response(200, evidence.send_package(package, site, key, open_file), headers)


@key_routes.add(
    "GET", "/v1/site/evidence-key", "The public key of the signatures of evidence packages",
    answers={200: EvidenceKey}, sign_in="ignored", problems=("conflict",),
)  # fmt: skip
def show_key(node: Node) -> Response:
    key = evidence_key(node)
    return render(EvidenceKey(evidence.public_pem(key), evidence.fingerprint(key)))


def evidence_key(node: Node) -> bytes:
    """Raises Problem conflict on an edge node."""
    if node.get(BlobServices).cache_upkeep.is_edge:
        raise Problem("conflict", "an edge node cannot sign evidence; use another node")
    return node.get(EvidenceSecret)


async def _open_file(node: Node, digest: bytes) -> FileIO | SharedFile:
    try:
        return await open_blob(node, digest)
    except Problem as problem:
        raise FileMissing(problem.detail) from None
