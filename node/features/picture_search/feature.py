"""Installs the task that makes vectors, and the routes of the picture search."""

from node.features.installation import App
from node.features.media.job_runner import JobRunner
from node.features.picture_search import api, pages
from node.features.picture_search.indexer import VECTOR_POOL, PictureIndexer
from node.images.worker_pool import Pool


def install(app: App) -> None:
    node = app.node
    jobs, photos = node.get(JobRunner), node.get(Pool)

    def has_uploads() -> bool:
        """A crop uses the pool, but is no job."""
        return bool(jobs.statistics().running or photos.statistics().busy)

    indexer = PictureIndexer(node, app.open_pool(VECTOR_POOL), has_uploads)
    app.add(indexer)
    node.engine.on_leader_status(indexer.wake)
    app.run(indexer.run)
    app.serve(api.routes, api.admin_routes, pages.routes)
