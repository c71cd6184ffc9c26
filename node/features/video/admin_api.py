"""Videos that are being encoded, and those for which that failed, for admins."""

from node.features.video.views import VideoJobs, view_jobs
from node.http.admin_routes import AdminRoutes
from node.http.request import Response, render
from node.runtime.node import Node
from storage.rows import Reader

routes = AdminRoutes("admin_videos")


@routes.add(
    "GET", "/v1/admin/media/jobs", "Videos that are being encoded, or failed", answers={200: VideoJobs}
)
def video_jobs(node: Node, rows: Reader) -> Response:
    return render(view_jobs(rows, node.partitions))
