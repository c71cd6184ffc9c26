"""The JSON of archives."""

from typing import Literal

import msgspec

from node.features.archives import commands as archives
from node.features.archives.commands import Archive
from node.runtime.node import Node
from node.social.people import rfc3339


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


def own_archives(node: Node, viewer: int) -> list[ArchiveView]:
    with node.database.read() as rows:
        stored = archives.archives_of(rows, viewer, "own")
    return [view_archive(viewer, archive_id, archive) for archive_id, archive in stored]


def view_archive(owner: int, archive_id: int, archive: Archive) -> ArchiveView:
    is_ready = archive.state == archives.READY
    path = "/v1/archives" if archive.kind == "own" else f"/v1/admin/accounts/{owner}/archives"
    state: Literal["waiting", "ready", "failed"] = "ready" if is_ready else "waiting"
    return ArchiveView(
        id=str(archive_id),
        state="failed" if archive.state == archives.FAILED else state,
        created_at=rfc3339(archive.created_ms),
        checked=archive.done,
        size=archive.size if is_ready else None,
        posts=archive.posts if is_ready else None,
        files=archive.files if is_ready else None,
        url=f"{path}/{archive_id}/file" if is_ready else None,
        expires_at=rfc3339(archive.due_ms) if is_ready else None,
        failure=archive.failure or None,
    )
