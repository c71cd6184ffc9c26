"""Installs the routes and pages of albums, their uploads, and the check before an account becomes public."""

from node.features.accounts.actions import BeforeOpening
from node.features.albums import (
    api,
    order_pages,
    pages,
    photos_api,
    preview_api,
    tree_api,
    tree_pages,
    viewing_pages,
)
from node.features.albums.actions import before_opening
from node.features.albums.alt_text_commands import ALT_TEXTS_FILL, FillAltAudiences
from node.features.albums.name_commands import NAMES_FILL, FillFileNames
from node.features.albums.shelf_actions import open_shelves_when_filled
from node.features.albums.shelf_commands import SHELVES_FILL, FillShelves
from node.features.albums.upload_commands import DeleteFailedUploads, next_failed_ms
from node.features.albums.upload_turns import UploadTurns
from node.features.installation import App
from node.features.media.job_runner import JobRunner


def install(app: App) -> None:
    app.serve(api.routes, api.admin_routes, tree_api.routes, viewing_pages.routes, preview_api.routes)
    app.serve(photos_api.routes, pages.routes, order_pages.routes, tree_pages.routes)
    app.add(BeforeOpening(before_opening))
    app.add(UploadTurns(app.node.get(JobRunner).album_pool.settings.workers))
    app.fill(SHELVES_FILL.next_ms, FillShelves())
    app.fill(NAMES_FILL.next_ms, FillFileNames())
    app.fill(ALT_TEXTS_FILL.next_ms, FillAltAudiences())
    app.run(open_shelves_when_filled, app.node.database, app.partitions)
    app.when_due(next_failed_ms, DeleteFailedUploads(), every_s=2, event="failed_uploads_deleted")
