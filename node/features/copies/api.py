"""The route with which admins adopt a copy."""

import msgspec

from node.features.copies import actions
from node.http.admin_routes import AdminRoutes
from node.http.request import Response, render
from node.runtime.caller import Caller
from storage.origin import Ignored

routes = AdminRoutes("admin")


class AdoptQuery(msgspec.Struct, frozen=True):
    ignore: Ignored | None = None  # the signs of a copy that this node ignores from now on


class AdoptedSite(msgspec.Struct, frozen=True):
    keeps_objects: bool  # in the bucket, from before the copy, until a sweep adopts them too


@routes.add(
    "POST", "/v1/admin/adopt", "Let this copy of a site take the place of the original",
    query=AdoptQuery, answers={200: AdoptedSite}, idempotent_by_key=True,
)  # fmt: skip
async def adopt_site(caller: Caller, query: AdoptQuery) -> Response:
    return render(AdoptedSite(await actions.adopt(caller, query.ignore)))
