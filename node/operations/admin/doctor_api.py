"""What `heliograph doctor` asks a node: how it sees a connection, and what is wrong with the installation."""

from node.http import forwarded
from node.http.admin_routes import AdminRoutes
from node.http.request import Request, Response, render
from node.http.request_checks import OPERATIONS
from node.http.routes import Routes
from node.operations.admin.bucket_status import bucket_findings
from node.operations.admin.cluster_admin import ClusterAdmin
from node.operations.admin.cluster_watch import cluster_findings
from node.operations.admin.findings import find_problems
from node.operations.admin.overview import SiteOverview, read_overview
from node.operations.maintenance.diagnosis import Connection, Diagnosis, Forwarded
from node.runtime.node import Node

routes = Routes(OPERATIONS)
admin_routes = AdminRoutes("diagnosis")


@routes.add(
    "GET", "/v1/connection", "How the node sees this request, to check a reverse proxy",
    answers={200: Connection}, sign_in="ignored",
)  # fmt: skip
def connection(node: Node, request: Request) -> Response:
    has_headers = request.header("x-forwarded-for") is not None
    trusted = node.proxies.trusts(request.peer)
    state: Forwarded = "used" if trusted else "ignored"
    is_https = request.scheme == "https" or forwarded.is_over_tls(node, request)
    address = forwarded.readable_address(request)
    return render(Connection(address, is_https, state if has_headers else "absent"))


@admin_routes.add(
    "GET", "/v1/admin/diagnosis", "What is wrong with this installation, and what to do",
    answers={200: Diagnosis},
)  # fmt: skip
async def diagnose(node: Node) -> Response:
    settings, status = node.settings, await node.get(ClusterAdmin).overview()
    of_buckets = await bucket_findings(node, status.reports)
    with node.database.read() as rows:
        findings = (*cluster_findings(status.picture), *find_problems(node, rows), *of_buckets)
    return render(Diagnosis(findings, settings.http.public_url, settings.media.photo_bytes_max))


@admin_routes.add(
    "GET", "/v1/admin/overview", "The state of the site at a glance", answers={200: SiteOverview}
)
async def overview(node: Node, viewer: int) -> Response:
    return render(await read_overview(node, viewer))
