"""The routes of `heliograph storage status`, `plan` and `lifecycle`."""

from collections import defaultdict
from typing import Annotated

import msgspec
import trio

from cluster.status import BucketReport
from node.blobs.services import BlobServices
from node.buckets.errors import BucketError
from node.features.offload.actions import Offloading, set_lifecycle
from node.features.offload.plan import plan
from node.features.offload.reads import totals
from node.features.offload.tiers import Tiers
from node.features.offload.views import Amount, Lifecycle, StoragePlan, StorageStatus, StoredBytes
from node.http.admin_routes import AdminRoutes
from node.http.problems import Body
from node.http.request import Response, render
from node.operations.admin.bucket_status import bucket_reports, total
from node.operations.admin.cluster_admin import ClusterAdmin
from node.runtime.caller import Caller
from node.runtime.node import Node
from node.runtime.problems import Problem

routes = AdminRoutes("storage")


class StorageQuery(msgspec.Struct, frozen=True):
    classes: bool = False  # list the bucket, to add the bytes per storage class


class PlanRequest(Body, frozen=True):
    after_days: Annotated[float, msgspec.Meta(ge=0, le=36_500)] | None = None  # by default, the node's
    tiers: Tiers = Tiers()


class LifecycleRequest(Body, frozen=True):
    apply: bool = False
    tiers: Tiers = Tiers()


@routes.add(
    "GET", "/v1/admin/storage", "Where the site's files are, and how the bucket does",
    query=StorageQuery, answers={200: StorageStatus}, problems=("conflict",),
)  # fmt: skip
async def storage_status(node: Node, query: StorageQuery) -> Response:
    from node.features.offload.object_format import PREFIXES

    overview, mover = await node.get(ClusterAdmin).overview(), node.get(Offloading).mover
    nodes, reports = overview.reports.values(), bucket_reports(overview.reports)
    tiers = [
        StoredBytes("disks", "all copies", None, sum(report.blob_bytes for report in nodes)),
        StoredBytes("caches", "all nodes", None, sum(report.cache.bytes for report in nodes)),
    ]
    urls = {number: bucket.url for number, bucket in mover.store.buckets.items()} if mover else {}
    with node.database.read() as rows:
        stored = totals(rows, range(node.get(BlobServices).index.partitions))
    for (bucket, is_original), amount in sorted(stored.items()):
        place = f"{urls.get(bucket, '…')}/{PREFIXES[is_original]}"
        tiers.append(StoredBytes("bucket", place, amount.objects, amount.bytes))
    if query.classes:
        tiers += await _classes(node)
    each = reports.values()
    last = max(each, key=lambda report: report.last_error_ms, default=BucketReport())
    status = StorageStatus(
        tiers=tuple(tiers),
        backlog=sum(report.backlog for report in each),
        backlog_bytes=sum(report.backlog_bytes for report in each),
        restores=sum(report.restores for report in each),
        requests=total(report.requests for report in each),
        errors=total(report.errors for report in each),
        last_error=last.last_error,
        last_error_ms=last.last_error_ms,
        nodes=reports,
        unreachable=tuple(sorted(set(overview.zones) - set(overview.reports))),
    )
    return render(status)


async def _classes(node: Node) -> list[StoredBytes]:
    from node.features.offload.object_format import PREFIXES

    store, amounts = node.get(Offloading).require_mover().store, defaultdict[str, Amount](Amount)

    def count() -> None:
        for bucket in store.buckets.values():
            for prefix in PREFIXES.values():
                for listed in bucket.list(f"{prefix}{store.format.site}/"):
                    trio.from_thread.check_cancelled()
                    amounts[listed.storage_class].add(listed.size)

    try:
        await trio.to_thread.run_sync(count)
    except BucketError as error:
        raise Problem("unavailable", str(error)) from None
    return [
        StoredBytes("class", name, amount.files, amount.bytes) for name, amount in sorted(amounts.items())
    ]


@routes.add(
    "POST", "/v1/admin/storage/plan", "Count what a setting would move to a bucket; changes nothing",
    body=PlanRequest, answers={200: StoragePlan}, problems=("conflict",), idempotent_by_key=True,
    works_without_majority=True,
)  # fmt: skip
async def plan_storage(node: Node, body: PlanRequest) -> Response:
    services = node.get(BlobServices)
    after_days = node.settings.storage.bucket_after_days if body.after_days is None else body.after_days
    copies = max(1, len(services.fetching.owners(0)))
    return render(await plan(node.database, services.index.partitions, body.tiers, after_days, copies))


@routes.add(
    "POST", "/v1/admin/storage/lifecycle", "Show or apply the bucket's rules for storage classes",
    body=LifecycleRequest, answers={200: Lifecycle}, problems=("conflict",), idempotent_by_key=True,
)  # fmt: skip
async def bucket_lifecycle(caller: Caller, body: LifecycleRequest) -> Response:
    return render(await set_lifecycle(caller, body.tiers, applies=body.apply))
