"""Installs the routes for imports, and the tasks that fetch and process imported photos."""

from functools import partial

from node.features.imports import api, files_api, linked_api, pages, profile_api, restore_api
from node.features.imports.imported_media import start_imported_media
from node.features.imports.linked_files import create_linked_post
from node.features.imports.linked_photos import LinkedPhotos
from node.features.installation import App
from node.features.media.job_runner import JobRunner


def install(app: App) -> None:
    node, jobs = app.node, app.node.get(JobRunner)
    app.lead(LinkedPhotos(node.database, partial(create_linked_post, node)))
    app.run(start_imported_media, node.database, app.partitions, lambda: jobs.statistics().running)
    app.serve(
        api.routes, files_api.routes, linked_api.routes, pages.routes, profile_api.routes, restore_api.routes
    )
