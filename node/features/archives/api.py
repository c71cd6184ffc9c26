"""Archives of accounts: everybody can have their own made, and admins one that answers a person's request for
their data.

An archive is sent from its plan and the originals (`plan.py`), by any node and from any byte
on, so an interrupted download can continue.
"""

from functools import partial
from typing import Annotated, Final, Literal

import msgspec

from node.blobs.opening import open_blob
from node.features.archives import commands as archives
from node.features.archives.commands import Archive, DeleteArchive, Kind, RequestArchive
from node.features.archives.downloads import ZIP
from node.features.archives.plan import Plan
from node.http.admin_routes import AdminRoutes, log_action
from node.http.consistency import add_token
from node.http.idempotency import IdempotencyKeys
from node.http.media_files import FILE_POLICY, PRIVATE
from node.http.part_files import answer_parts
from node.http.problems import Body
from node.http.request import Request, Response, empty, render
from node.http.routes import Routes
from node.http.sendfile import read_at
from node.runtime.caller import AuditNote
from node.runtime.node import Node
from node.runtime.problems import Problem
from node.social import blob_references as blobs
from node.social.feature_levels import Level
from node.social.keys import UserKey
from node.social.people import rfc3339
from node.social.records import USERS
from storage.blobs import READ_BYTES
from storage.ids import partition_of
from storage.part_list import Part, PartList

PLANS_KEPT_MAX: Final = 4  # each takes up to 100 bytes per original; downloads come in several requests
LANGUAGE_MAX: Final = 20

routes = Routes("archives")
admin_routes = AdminRoutes("admin_archives")


class NewArchive(Body, frozen=True):
    language: Annotated[str, msgspec.Meta(max_length=LANGUAGE_MAX)] = "en"  # of the archive's pages


class ArchiveView(msgspec.Struct, frozen=True):
    id: str
    state: Literal["waiting", "ready", "failed"]
    created_at: str
    checked: int  # originals that are prepared
    size: int | None  # bytes of the ZIP file; null until it is ready
    posts: int | None
    files: int | None
    url: str | None  # where to download it, as the signed-in user
    expires_at: str | None
    failure: str | None


class Archives(msgspec.Struct, frozen=True):
    archives: tuple[ArchiveView, ...]  # the newest first


class Plans:
    """The plans of the archives that are being downloaded. One per listener."""

    def __init__(self) -> None:
        self._kept: dict[bytes, Plan] = {}

    async def load(self, node: Node, archive: Archive) -> Plan:
        """Raises Problem unavailable."""
        found = self._kept.pop(archive.plan, None) or await _read_plan(node, archive)
        self._kept[archive.plan] = found
        if len(self._kept) > PLANS_KEPT_MAX:
            del self._kept[next(iter(self._kept))]
        return found


# --- one's own archives --------------------------------------------------------------------------------
@routes.add(
    "POST", "/v1/archives", "Have an archive of your account made", body=NewArchive,
    answers={202: ArchiveView}, limit="uploads", idempotent_by_key=True,
)  # fmt: skip
async def request_own(
    node: Node, request: Request, idempotency: IdempotencyKeys, viewer: int, body: NewArchive
) -> Response:
    check_level(node)
    async with idempotency.once(request, msgspec.json.encode(body)) as retry:
        command = RequestArchive(viewer, "own", body.language)
        done = await node.database.do(partition_of(viewer), command, int, by=viewer, retry=retry)
    add_token(request, done)
    return await show(node, viewer, done.result, "own", 202)


@routes.add("GET", "/v1/archives", "Your archives", answers={200: Archives})
def list_own(node: Node, viewer: int) -> Response:
    return render(Archives(tuple(own_archives(node, viewer))))


@routes.add(
    "GET", "/v1/archives/<id:archive_id>", "The state of an archive", answers={200: ArchiveView},
    problems=("not_found",),
)  # fmt: skip
async def show_own(node: Node, viewer: int, archive_id: int) -> Response:
    return await show(node, viewer, archive_id, "own")


@routes.add(
    "DELETE", "/v1/archives/<id:archive_id>", "Delete an archive, or stop making it", answers={204: None}
)
async def delete_own(node: Node, request: Request, viewer: int, archive_id: int) -> Response:
    command = DeleteArchive(viewer, archive_id)
    add_token(request, await node.database.do(partition_of(viewer), command, grows=False))
    return empty()


@routes.add(
    "GET", "/v1/archives/<id:archive_id>/file", "Download an archive",
    answers={200: ZIP, 206: ZIP, 304: None}, problems=("not_found", "conflict", "range_not_satisfiable"),
)  # fmt: skip
async def download_own(node: Node, request: Request, plans: Plans, viewer: int, archive_id: int) -> Response:
    return await download(node, request, plans, viewer, archive_id, "own")


# --- requests for a person's data ----------------------------------------------------------------------
@admin_routes.add(
    "POST", "/v1/admin/accounts/<id:user_id>/archives",
    "Have everything collected that is stored about a person", body=NewArchive, answers={202: ArchiveView},
    problems=("not_found",),
)  # fmt: skip
async def request_for_person(node: Node, request: Request, body: NewArchive, user_id: int) -> Response:
    check_level(node)
    command = RequestArchive(user_id, "request", body.language)
    done = await node.database.do(partition_of(user_id), command, int)
    add_token(request, done)
    return await show(node, user_id, done.result, "request", 202)


@admin_routes.add(
    "GET", "/v1/admin/accounts/<id:user_id>/archives/<id:archive_id>", "The state of such an archive",
    answers={200: ArchiveView}, problems=("not_found",),
)  # fmt: skip
async def show_for_person(node: Node, user_id: int, archive_id: int) -> Response:
    return await show(node, user_id, archive_id, "request")


@admin_routes.add(
    "GET", "/v1/admin/accounts/<id:user_id>/archives/<id:archive_id>/file", "Download such an archive",
    answers={200: ZIP, 206: ZIP, 304: None}, problems=("not_found", "conflict", "range_not_satisfiable"),
)  # fmt: skip
async def download_for_person(
    node: Node, request: Request, plans: Plans, user_id: int, archive_id: int
) -> Response:
    with node.database.read() as rows:
        account = USERS.get(rows, UserKey(user_id))
    note = AuditNote(account.username if account else str(user_id))
    await log_action(node, request, "download_for_person", note)  # each part: any may have private data
    return await download(node, request, plans, user_id, archive_id, "request")


# --- shared with the web app ---------------------------------------------------------------------------
def check_level(node: Node) -> None:
    """Raises Problem unavailable while some nodes of the cluster are older."""
    if node.engine.level < Level.MODERATION:
        raise Problem("unavailable", "all nodes of the cluster must be upgraded first")


def own_archives(node: Node, viewer: int) -> list[ArchiveView]:
    with node.database.read() as rows:
        found = archives.archives_of(rows, viewer, "own")
    return [view(viewer, archive_id, archive) for archive_id, archive in found]


async def show(node: Node, owner: int, archive_id: int, kind: Kind, status: int = 200) -> Response:
    await node.database.require_visible(partition_of(owner))
    with node.database.read() as rows:
        return render(view(owner, archive_id, archives.find_archive(rows, owner, archive_id, kind)), status)


def view(owner: int, archive_id: int, archive: Archive) -> ArchiveView:
    is_ready = archive.state == archives.READY
    place = "/v1/archives" if archive.kind == "own" else f"/v1/admin/accounts/{owner}/archives"
    state: Literal["waiting", "ready", "failed"] = "ready" if is_ready else "waiting"
    return ArchiveView(
        id=str(archive_id),
        state="failed" if archive.state == archives.FAILED else state,
        created_at=rfc3339(archive.created_ms),
        checked=archive.done,
        size=archive.size if is_ready else None,
        posts=archive.posts if is_ready else None,
        files=archive.files if is_ready else None,
        url=f"{place}/{archive_id}/file" if is_ready else None,
        expires_at=rfc3339(archive.due_ms) if is_ready else None,
        failure=archive.failure or None,
    )


async def download(
    node: Node, request: Request, plans: Plans, owner: int, archive_id: int, kind: Kind
) -> Response:
    """The ZIP file, or a range of it. Raises Problem, Refused."""
    with node.database.read() as rows:
        archive = archives.find_archive(rows, owner, archive_id, kind)
        account = USERS.get(rows, UserKey(owner))
    if archive.state != archives.READY:
        raise Problem("conflict", f"this archive is {archive.state}")
    name = account.username if account else str(owner)
    headers = {
        "Content-Type": ZIP,
        "Content-Disposition": f'attachment; filename="{name}-{rfc3339(archive.created_ms)[:10]}.zip"',
        "Cache-Control": PRIVATE,
        "Content-Security-Policy": FILE_POLICY,
    }
    plan = await plans.load(node, archive)
    open_part = partial(open_blob, node)
    return await answer_parts(request, plan, open_part, etag=archive.plan.hex(), headers=headers)


async def _read_plan(node: Node, archive: Archive) -> Plan:
    """Read the table at the end of a plan."""
    with node.database.read() as rows:
        blob = blobs.served(rows, archive.plan)
        if blob is None:
            raise Problem("unavailable", "this archive has not arrived at this node yet; try again")
        parts = blobs.part_list(rows, archive.plan, blob)
    whole = parts or PartList([Part(archive.plan, blob.size)])
    table = bytearray()
    for digest, start, length in whole.spans(archive.head_bytes, blob.size - archive.head_bytes):
        file = await open_blob(node, digest)
        try:
            for at in range(start, start + length, READ_BYTES):
                table += await read_at(file.fileno(), min(READ_BYTES, start + length - at), at)
        finally:
            file.close()
    return Plan(archive.plan, archive.head_bytes, parts, bytes(table))
