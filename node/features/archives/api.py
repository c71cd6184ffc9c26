"""Archives of accounts: everybody can have their own made, and admins one that answers a person's request for
their data.

An archive is sent from its plan and the originals (`plan.py`), by any node and from any byte
on, so an interrupted download can continue.
"""

from functools import partial
from typing import Annotated, Final

import msgspec

from node.blobs.opening import open_blob
from node.features.archives import actions
from node.features.archives import commands as archives
from node.features.archives.commands import Archive, Kind
from node.features.archives.downloads import ZIP, username_of
from node.features.archives.plan import Plan
from node.features.archives.views import ArchiveView, own_archives, view_archive
from node.http.admin_routes import AdminRoutes
from node.http.media_files import FILE_POLICY, PRIVATE
from node.http.part_files import answer_parts
from node.http.problems import Body
from node.http.request import Request, Response, empty, render
from node.http.routes import Routes
from node.http.sendfile import read_at
from node.runtime.caller import Caller
from node.runtime.node import Node
from node.runtime.problems import Problem
from node.social import blob_references
from node.social.people import rfc3339
from storage.blobs import READ_BYTES
from storage.ids import partition_of
from storage.part_list import Part, PartList

PLANS_KEPT_MAX: Final = 4  # each takes up to 100 bytes per original; downloads come in several requests
LANGUAGE_MAX: Final = 20

routes = Routes("archives")
admin_routes = AdminRoutes("admin_archives")


class NewArchive(Body, frozen=True):
    language: Annotated[str, msgspec.Meta(max_length=LANGUAGE_MAX)] = "en"  # of the archive's pages


class Archives(msgspec.Struct, frozen=True):
    archives: tuple[ArchiveView, ...]  # the newest first


class Plans:
    """The plans of the archives that are being downloaded. One per listener."""

    def __init__(self) -> None:
        self._kept: dict[bytes, Plan] = {}

    async def load(self, node: Node, archive: Archive) -> Plan:
        """Raises Problem unavailable."""
        plan = self._kept.pop(archive.plan, None) or await _read_plan(node, archive)
        self._kept[archive.plan] = plan
        if len(self._kept) > PLANS_KEPT_MAX:
            del self._kept[next(iter(self._kept))]
        return plan


# --- one's own archives --------------------------------------------------------------------------------
@routes.add(
    "POST", "/v1/archives", "Have an archive of your account made", body=NewArchive,
    answers={202: ArchiveView}, limit="uploads", idempotent_by_key=True,
)  # fmt: skip
async def request_own(node: Node, caller: Caller, body: NewArchive) -> Response:
    archive_id = await actions.request_archive(caller, body.language)
    return await show(node, caller.user, archive_id, "own", 202)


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
async def delete_own(caller: Caller, archive_id: int) -> Response:
    await actions.delete_archive(caller, archive_id)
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
async def request_for_person(node: Node, caller: Caller, body: NewArchive, user_id: int) -> Response:
    archive_id = await actions.request_personal_data(caller, user_id, body.language)
    return await show(node, user_id, archive_id, "request", 202)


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
    node: Node, request: Request, caller: Caller, plans: Plans, user_id: int, archive_id: int
) -> Response:
    await actions.audit_download(caller, user_id)
    return await download(node, request, plans, user_id, archive_id, "request")


# --- for both kinds ------------------------------------------------------------------------------------


async def show(node: Node, owner: int, archive_id: int, kind: Kind, status: int = 200) -> Response:
    await node.database.require_visible(partition_of(owner))
    with node.database.read() as rows:
        return render(
            view_archive(owner, archive_id, archives.find_archive(rows, owner, archive_id, kind)), status
        )


async def download(
    node: Node, request: Request, plans: Plans, owner: int, archive_id: int, kind: Kind
) -> Response:
    """Return the ZIP file, or a range of it. Raises Problem, Refused."""
    with node.database.read() as rows:
        archive = archives.find_archive(rows, owner, archive_id, kind)
        name = username_of(rows, owner)
    if archive.state != archives.READY:
        raise Problem("conflict", f"this archive is {archive.state}")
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
        is_known = blob_references.served(rows, archive.plan) is not None
    if not is_known:  # its partition may lag behind that of the archive
        await node.database.require_current(blob_references.blob_partition(archive.plan))
    with node.database.read() as rows:
        blob = blob_references.served(rows, archive.plan)
        if blob is None:
            raise Problem("unavailable", "this archive has not arrived at this node yet; try again")
        parts = blob_references.part_list(rows, archive.plan, blob)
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
