"""Routes for load balancers and other services: health, readiness and the public keys of access tokens."""

from typing import Final

import msgspec

from cluster.members import meta_rows
from node.http.request import Response, render
from node.http.request_checks import OPERATIONS, joining
from node.http.routes import Routes
from node.membership.clock_check import clock_problem
from node.runtime.node import Node
from node.runtime.problems import Problem
from node.runtime.tokens import jwk_set
from storage.rows import Reader

STOPPING_RETRY_AFTER_S: Final = "5"  # by then another node serves, or this one has restarted

routes = Routes(OPERATIONS)
routes.is_for_operator = True


class KeySet(msgspec.Struct, frozen=True):
    keys: list[dict[str, str]]


class Health(msgspec.Struct, frozen=True):
    status: str


@routes.add(
    "GET", "/healthz", "Whether the process is running", answers={200: Health}, sign_in="ignored",
    limit="none",
)  # fmt: skip
def healthz() -> Response:
    return render(Health("ok"))


@routes.add(
    "GET", "/readyz", "Whether the node can serve requests", answers={200: Health}, sign_in="ignored",
    limit="none", problems=("unavailable",),
)  # fmt: skip
def readyz(node: Node) -> Response:
    if node.stopping.is_set():
        raise Problem("unavailable", "this node is stopping", {"Retry-After": STOPPING_RETRY_AFTER_S})
    if not node.database.ready:
        raise joining()
    if trouble := clock_problem(node):
        raise Problem("unavailable", trouble)
    return render(Health("full" if node.disk_space.full() else "ok"))


@routes.add(
    "GET", "/.well-known/jwks.json", "The public keys of access tokens", answers={200: KeySet},
    sign_in="ignored",
)  # fmt: skip
def jwks(rows: Reader) -> Response:
    keys = meta_rows.public_keys(rows)
    return render(jwk_set({kid: key.public for kid, key in keys.items()}))
