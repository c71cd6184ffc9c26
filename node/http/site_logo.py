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

from node.database import Behind
from node.http.admin_routes import AdminRoutes
from node.http.bodies import read_whole
from node.http.problems import Problem
from node.http.request import AuditNote, Request, Response, render
from node.http.routes import Routes
from node.media.pool import PoolFull, WorkerDied, WorkerHindered
from node.media.probe import SUPPORTED_TYPES
from node.media.variant_specs import ImageRefused
from node.media.worker_jobs import MakeLogo
from node.services import ReadServices, Services
from node.site import SiteChanges
from node.social import new_accounts, site_logo
from node.social.invitations import SITE_PARTITION
from node.social.site_logo import NAMES, VERSION_BYTES, StoreLogo
from storage.rows import Reader

BYTES_MAX: Final = 16 << 20  # of an upload; a photo of the club's flag will do
FOREVER: Final = "public, max-age=31536000, immutable"

routes = Routes("site", "logo")
admin_routes = AdminRoutes("admin_logo")


class Logo(msgspec.Struct, frozen=True):
    logo: str  # the version in the addresses /media/site/VERSION/NAME
    names: tuple[str, ...]


@routes.add(
    "GET", "/media/site/<version>/<name>", "The site's logo in one of its sizes", answers={200: "image/*"},
    sign_in="ignored", limit="none", problems=("not_found",),
)  # fmt: skip
async def logo_picture(services: ReadServices, version: str, name: str) -> Response:
    with services.database.read() as rows:
        data = read_picture(rows, version, name)
    if data is None:  # this node may know the setting, but not the pictures yet
        if not await services.database.catch_up(None, (SITE_PARTITION,)):
            raise Behind(SITE_PARTITION)
        with services.database.read() as rows:
            data = read_picture(rows, version, name)
    if data is None:
        raise Problem("not_found")
    return Response(200, data, [("Content-Type", "image/png"), ("Cache-Control", FOREVER)])


@admin_routes.add(
    "PUT", "/v1/admin/site/logo", "Change the site's logo", upload="image/*", answers={200: Logo},
    problems=("unsupported_media", "invalid_media", "conflict"),
)  # fmt: skip
async def change_logo(services: Services, request: Request) -> Response:
    version = await store_logo(services, await read_whole(request, BYTES_MAX))
    await services.site.change(SiteChanges(logo=version), request.viewer)
    request.note = AuditNote("logo")
    return render(Logo(version, NAMES))


# --- shared with the web app ---------------------------------------------------------------------------
def read_picture(rows: Reader, version: str, name: str) -> bytes | None:
    try:
        digest = bytes.fromhex(version)
    except ValueError:
        return None
    if len(digest) != VERSION_BYTES or name not in NAMES:
        return None
    return site_logo.picture(rows, SITE_PARTITION, digest, name)


async def store_logo(services: Services, data: bytes) -> str:
    """Store an uploaded picture, which pages do not show yet. Returns its version. Raises Problem
    unsupported_media, invalid_media."""
    services.site.check_level(new_accounts.LEVEL)
    if not data:
        raise Problem("unsupported_media", f"the file is empty; send an image: {SUPPORTED_TYPES}")
    with TemporaryDirectory(dir=services.directory.work, prefix="logo-") as folder:
        source = Path(folder, "source")
        await trio.to_thread.run_sync(source.write_bytes, data)
        try:
            made = await services.pool.run(MakeLogo(source, Path(folder, "made")))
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
    shown = bytes.fromhex(services.site.view().logo)
    await services.database.do(SITE_PARTITION, StoreLogo(version, pictures, shown))
    await services.database.require_visible(SITE_PARTITION)
    return version.hex()
