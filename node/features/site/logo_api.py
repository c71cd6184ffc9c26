"""The site's logo: admins upload it, and every page shows it.

A worker process decodes the upload, like every photo, and makes small PNG files of it. Their address contains
a digest of them, so browsers can keep them forever.
"""

from pathlib import Path
from tempfile import TemporaryDirectory
from typing import Final

import msgspec
import trio
from blake3 import blake3

from node.features.site import logo_commands as site_logo
from node.features.site.logo_commands import VERSION_BYTES, StoreLogo
from node.http.admin_routes import AdminRoutes
from node.http.bodies import read_whole
from node.http.request import Request, Response, render
from node.http.routes import Routes
from node.images.jobs import MakeLogo
from node.images.probe import SUPPORTED_TYPES
from node.images.variant_specs import ImageRefused
from node.images.worker_pool import Pool, PoolFull, WorkerDied, WorkerHindered
from node.runtime.caller import AuditNote
from node.runtime.database import Behind
from node.runtime.node import Node, ReadNode
from node.runtime.problems import Problem
from node.runtime.site_settings import SiteChanges
from node.social.feature_levels import Level
from node.social.keys import SITE_PARTITION
from node.social.photo_sizes import LOGO_NAMES
from storage.rows import Reader

BYTES_MAX: Final = 16 << 20  # of an upload; a photo of the club's flag will do
FOREVER: Final = "public, max-age=31536000, immutable"

routes = Routes("site")
admin_routes = AdminRoutes("admin_logo")


class Logo(msgspec.Struct, frozen=True):
    logo: str  # the version in the addresses /media/site/VERSION/NAME
    names: tuple[str, ...]


@routes.add(
    "GET", "/media/site/<version>/<name>", "The site's logo in one of its sizes", answers={200: "image/*"},
    sign_in="ignored", limit="none", problems=("not_found",),
)  # fmt: skip
async def logo_picture(node: ReadNode, version: str, name: str) -> Response:
    with node.database.read() as rows:
        data = read_picture(rows, version, name)
    if data is None:  # this node may know the setting, but not the pictures yet
        if not await node.database.catch_up(None, (SITE_PARTITION,)):
            raise Behind(SITE_PARTITION)
        with node.database.read() as rows:
            data = read_picture(rows, version, name)
    if data is None:
        raise Problem("not_found")
    return Response(200, data, [("Content-Type", "image/png"), ("Cache-Control", FOREVER)])


@admin_routes.add(
    "PUT", "/v1/admin/site/logo", "Change the site's logo", upload="image/*", answers={200: Logo},
    problems=("unsupported_media", "invalid_media", "conflict"),
)  # fmt: skip
async def change_logo(node: Node, request: Request) -> Response:
    version = await store_logo(node, await read_whole(request, BYTES_MAX))
    await node.site.change(SiteChanges(logo=version), request.viewer)
    request.note = AuditNote("logo")
    return render(Logo(version, LOGO_NAMES))


# --- shared with the web app ---------------------------------------------------------------------------
def read_picture(rows: Reader, version: str, name: str) -> bytes | None:
    try:
        digest = bytes.fromhex(version)
    except ValueError:
        return None
    if len(digest) != VERSION_BYTES or name not in LOGO_NAMES:
        return None
    return site_logo.picture(rows, SITE_PARTITION, digest, name)


async def store_logo(node: Node, data: bytes) -> str:
    """Store an uploaded picture, which pages do not show yet. Returns its version. Raises Problem
    unsupported_media, invalid_media."""
    node.site.check_level(Level.MODERATION)
    if not data:
        raise Problem("unsupported_media", f"the file is empty; send an image: {SUPPORTED_TYPES}")
    with TemporaryDirectory(dir=node.directory.work, prefix="logo-") as folder:
        source = Path(folder, "source")
        await trio.to_thread.run_sync(source.write_bytes, data)
        try:
            made = await node.get(Pool).run(MakeLogo(source, Path(folder, "made")))
        except ImageRefused as refusal:
            raise Problem("invalid_media", refusal.reason) from None
        except WorkerDied:
            raise Problem("invalid_media", "this image cannot be decoded; try another one") from None
        except (WorkerHindered, PoolFull):
            raise Problem("unavailable", "many photos are being processed; try again soon") from None
        pictures = tuple((file.name, file.path.read_bytes()) for file in made.made)
    hasher = blake3()
    for name, picture in pictures:
        hasher.update(name.encode() + b"\0" + picture)
    version = hasher.digest(length=VERSION_BYTES)
    shown = bytes.fromhex(node.site.view().logo)
    await node.database.do(SITE_PARTITION, StoreLogo(version, pictures, shown))
    await node.database.require_visible(SITE_PARTITION)
    return version.hex()
