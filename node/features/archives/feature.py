"""Installs the builder of archives, and the routes for archives and downloads."""

from functools import partial

from node.blobs.opening import open_or_postpone
from node.blobs.receiver import UploadReceiver
from node.features.archives import album_pages, api, downloads_api, library_api, profile_pages
from node.features.archives.api import Plans
from node.features.archives.builder import ArchiveBuilder, FileMissing
from node.features.archives.bundle_checksums import Checksums
from node.features.finding import modules_named
from node.features.installation import App


def install(app: App) -> None:
    node = app.node
    modules_named("export")  # they register their sections
    open_file = partial(open_or_postpone, node, FileMissing)
    app.add(Plans(), Checksums())
    catalogue = app.web.pages.catalogue
    app.lead(ArchiveBuilder(node.database, node.get(UploadReceiver), open_file, node.site.view, catalogue))
    app.serve(api.routes, api.admin_routes, downloads_api.routes, album_pages.routes, profile_pages.routes)
    app.serve(library_api.routes, library_api.page_routes)
