"""The site's logo: admins upload it, and every page shows it.

A worker process decodes the upload, like every photo, and makes small PNG files of it. Their address contains
a digest of them, so browsers can keep them forever.
"""

from typing import Final

import msgspec

from node.features.site.actions import LOGO_BYTES_MAX, replace_logo
from node.features.site.logo_commands import read_picture
from node.http.admin_routes import AdminRoutes
from node.http.bodies import read_whole
from node.http.request import Request, Response, render
from node.http.routes import Routes
from node.runtime.caller import Caller
from node.runtime.database import Behind
from node.runtime.node import ReadNode
from node.runtime.problems import Problem
from node.social.keys import SITE_PARTITION
from node.social.photo_sizes import LOGO_NAMES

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
async def change_logo(request: Request, caller: Caller) -> Response:
    version = await replace_logo(caller, await read_whole(request, LOGO_BYTES_MAX), is_dark=False)
    return render(Logo(version, LOGO_NAMES))


@admin_routes.add(
    "PUT", "/v1/admin/site/dark-logo", "Change the site's logo for the dark theme", upload="image/*",
    answers={200: Logo}, problems=("unsupported_media", "invalid_media", "conflict"),
)  # fmt: skip
async def change_dark_logo(request: Request, caller: Caller) -> Response:
    version = await replace_logo(caller, await read_whole(request, LOGO_BYTES_MAX), is_dark=True)
    return render(Logo(version, LOGO_NAMES))
