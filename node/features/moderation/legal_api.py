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

from cluster.clock import now_ms
from node.blobs.opening import open_blob
from node.blobs.services import BlobServices
from node.features.archives.builder import FileMissing
from node.features.archives.downloads import ZIP
from node.features.moderation import evidence
from node.features.moderation import legal_hold_commands as legal_holds
from node.features.moderation.api import checked_id, require_level
from node.features.moderation.evidence import EvidenceSecret
from node.features.moderation.legal_hold_commands import REASON_MAX, EndHold, HoldContent
from node.features.moderation.views import find_comment
from node.http.admin_routes import AdminRoutes
from node.http.consistency import add_token
from node.http.media_files import FILE_POLICY, PRIVATE
from node.http.problems import Body
from node.http.request import Request, Response, empty, render
from node.http.routes import Routes
from node.runtime.caller import AuditNote
from node.runtime.database import ALL_DESTINATIONS
from node.runtime.node import Node
from node.runtime.problems import Problem
from node.social.findings import COMMENT, POST
from node.social.keys import SITE_PARTITION, PostKey, UserKey
from node.social.legal_rows import Hold
from node.social.people import rfc3339
from node.social.records import POSTS, USERS
from storage.rows import Reader
from storage.shared_files import SharedFile

DAY_MS: Final = 24 * 3600 * 1000
DAYS_MAX: Final = 3650

routes = AdminRoutes("legal_holds")
key_routes = Routes("site")
key_routes.is_for_operator = True


class NewHold(Body, frozen=True):
    kind: Annotated[str, Meta(pattern="^(post|comment|user)$")]
    id: str
    reason: Annotated[str, Meta(min_length=1, max_length=REASON_MAX)]  # other admins read it
    days: Annotated[float, Meta(gt=0, le=DAYS_MAX)] | None = None  # None: until an admin ends it


class HoldView(msgspec.Struct, frozen=True):
    id: str
    kind: str  # "post" | "comment" | "user"
    subject_id: str
    username: str  # of the author, when the hold began
    reason: str
    by: str  # a username; empty for the operator
    since: str
    until: str | None


class Holds(msgspec.Struct, frozen=True):
    holds: tuple[HoldView, ...]  # the newest first


class EvidenceKey(msgspec.Struct, frozen=True):
    public_key: str  # PEM
    fingerprint: str  # SHA-256 of its DER form


@routes.add("GET", "/v1/admin/holds", "All legal holds", answers={200: Holds})
def list_holds(rows: Reader) -> Response:
    return render(Holds(tuple(views(rows))))


@routes.add(
    "POST", "/v1/admin/holds", "Keep a post, a comment or an account, whatever its author does",
    body=NewHold, answers={201: HoldView}, problems=("not_found", "invalid_field", "conflict"),
)  # fmt: skip
async def hold_content(node: Node, request: Request, body: NewHold) -> Response:
    return render(await hold(node, request, body), 201)


@routes.add(
    "POST", "/v1/admin/holds/<id:hold_id>/end",
    "End a legal hold; what was deleted meanwhile is deleted for good", answers={204: None},
    problems=("not_found",),
)  # fmt: skip
async def end_hold(node: Node, request: Request, hold_id: int) -> Response:
    await end(node, request, hold_id)
    return empty()


@routes.add(
    "GET", "/v1/admin/holds/<id:hold_id>/evidence", "A signed ZIP file with everything that a hold keeps",
    answers={200: ZIP}, problems=("not_found", "conflict"), is_logged=True,
)  # fmt: skip
async def download_evidence(node: Node, request: Request, hold_id: int) -> Response:
    key = evidence_key(node)
    with node.database.read() as rows:
        admin = _name(rows, request.viewer)
    site = evidence.Site(node.site.view().name, node.urls.own, admin)
    package = await trio.to_thread.run_sync(evidence.read_package, node.database, hold_id, site)
    request.note = AuditNote(package.username, f"hold {hold_id}")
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


# --- shared with the web app ---------------------------------------------------------------------------
async def hold(node: Node, request: Request, wanted: NewHold) -> HoldView:
    """Raises Problem not_found, invalid_field; Refused conflict."""
    require_level(node)
    subject = checked_id("id", wanted.id)
    with node.database.read() as rows:
        author = _author(rows, wanted.kind, subject)
        username = _name(rows, author)
    until_ms = now_ms() + int(wanted.days * DAY_MS) if wanted.days else 0
    command = HoldContent(
        wanted.kind, subject, author, username, wanted.reason.strip(), request.viewer, until_ms,
        node.partitions,
    )  # fmt: skip
    # When the response arrives, nothing can be lost any more.
    done = await node.database.do(SITE_PARTITION, command, int, delivered_to=ALL_DESTINATIONS)
    add_token(request, done)
    request.note = AuditNote(username, f"{wanted.kind} {subject}: {wanted.reason}")
    await node.database.require_visible(SITE_PARTITION)
    with node.database.read() as rows:
        return next(one for one in views(rows) if one.id == str(done.result))


async def end(node: Node, request: Request, hold_id: int) -> None:
    """Raises Refused not_found."""
    require_level(node)
    with node.database.read() as rows:
        found = legal_holds.find(rows, hold_id)
    request.note = AuditNote(found.username if found else "", f"hold {hold_id}")
    done = await node.database.do(SITE_PARTITION, EndHold(hold_id), grows=False)
    add_token(request, done)
    await node.database.visible(SITE_PARTITION)


def views(rows: Reader, author: int = 0) -> list[HoldView]:
    """All holds, or those of the content of one account."""
    found = [one for one in legal_holds.list_all(rows) if author in (0, one[1].author)]
    return [_view(rows, hold_id, hold) for hold_id, hold in found]


def evidence_key(node: Node) -> bytes:
    """Raises Problem conflict on an edge node."""
    if node.get(BlobServices).cache_upkeep.is_edge:
        raise Problem("conflict", "an edge node cannot sign evidence; use another node")
    return node.get(EvidenceSecret)


def _view(rows: Reader, hold_id: int, hold: Hold) -> HoldView:
    return HoldView(
        id=str(hold_id),
        kind=hold.kind,
        subject_id=str(hold.subject),
        username=hold.username,
        reason=hold.reason,
        by=_name(rows, hold.by),
        since=rfc3339(hold.since_ms),
        until=rfc3339(hold.until_ms) if hold.until_ms else None,
    )


def _name(rows: Reader, user: int) -> str:
    account = USERS.get(rows, UserKey(user)) if user else None
    return account.username if account else ""


def _author(rows: Reader, kind: str, subject: int) -> int:
    """The author of something that exists, even if moderators have hidden it. Raises Problem not_found."""
    author = 0
    if kind == POST:
        post = POSTS.get(rows, PostKey(subject))
        author = post.author if post is not None and not post.deleting else 0
    elif kind == COMMENT:
        _, comment = find_comment(rows, subject)
        author = comment.author if comment else 0
    else:
        account = USERS.get(rows, UserKey(subject))
        author = subject if account is not None and account.state != "deleted" else 0
    if not author:
        raise Problem("not_found", f"there is no {kind} {subject}")
    return author


async def _open_file(node: Node, digest: bytes) -> FileIO | SharedFile:
    try:
        return await open_blob(node, digest)
    except Problem as problem:
        raise FileMissing(problem.detail) from None
