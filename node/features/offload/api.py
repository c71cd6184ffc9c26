"""The route with which admins sweep the bucket."""

import msgspec

from node.features.offload import actions
from node.http.admin_routes import AdminRoutes
from node.http.problems import Body
from node.http.request import Response, render
from node.runtime.caller import Caller

routes = AdminRoutes("storage")


class SweepRequest(Body, frozen=True):
    adopt: bool = False  # also delete unused objects from before a copy, a restore or a recovery, from now on


class SweptObjects(msgspec.Struct, frozen=True):
    listed: int
    deleted: int
    missing: int
    kept: int  # unused, but from before a copy, a restore or a recovery
    foreign: int  # of a restored copy of this site


@routes.add(
    "POST", "/v1/admin/storage/sweep", "Delete unused objects from the bucket now, and find missing ones",
    body=SweepRequest, answers={200: SweptObjects}, problems=("conflict",), idempotent_by_key=True,
)  # fmt: skip
async def sweep_bucket(caller: Caller, body: SweepRequest) -> Response:
    return render(SweptObjects(**await actions.sweep(caller, adopts=body.adopt)))
