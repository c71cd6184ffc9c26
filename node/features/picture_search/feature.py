"""Installs the indexer, the searcher and the routes of the picture search."""

from node.features.installation import App, ReadApp
from node.features.media.job_runner import JobRunner
from node.features.picture_search import api, pages
from node.features.picture_search.indexer import VECTOR_POOL, PictureIndexer
from node.features.picture_search.installations import Installations, check_for_readers
from node.features.picture_search.search_actions import SEARCH_POOL, PictureSearcher
from node.features.picture_search.vector_files import VectorFiles
from node.images.worker_pool import Pool
from node.membership.reachability import Reachability
from node.social.picture_vectors import PictureVectorKey


def install_reads(app: ReadApp) -> None:
    """Operators may install or remove the model while the node runs."""
    app.web.pages.environment.globals["has_picture_search"] = check_for_readers(app.node.data)


def install(app: App) -> None:
    node = app.node
    jobs, photos = node.get(JobRunner), node.get(Pool)

    def has_uploads() -> bool:
        """A crop uses the pool, but is no job."""
        return bool(jobs.statistics().running or photos.statistics().busy)

    app.add(installations := Installations(node))
    app.web.pages.environment.globals["has_picture_search"] = installations.is_anywhere
    node.get(Reachability).has_picture_model = installations.is_here

    indexer = PictureIndexer(node, app.open_pool(VECTOR_POOL), has_uploads)
    app.add(indexer)
    node.engine.on_leader_status(indexer.wake)
    app.run(indexer.run)

    files = VectorFiles(node, app.open_pool(SEARCH_POOL))
    app.add(files, PictureSearcher(node, app.open_pool(SEARCH_POOL)))
    node.engine.on_rows(files.rows_changed, PictureVectorKey.KIND)
    node.engine.on_installed(files.forget)
    node.engine.holdings.on_change(lambda moved: files.forget(*moved))
    app.run(files.run)
    app.serve(api.routes, api.search_routes, api.admin_routes, pages.routes)
