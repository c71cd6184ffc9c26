"""Installs the routes and pages of the library, and the index of earlier photos."""

from node.features.installation import App
from node.features.library import album_api, album_pages, api, change_pages, pages
from node.features.library.index_commands import LIBRARIES_FILL, FillLibraries


def install(app: App) -> None:
    app.serve(api.routes, pages.routes, change_pages.routes, album_api.routes, album_pages.routes)
    app.fill(LIBRARIES_FILL.next_ms, FillLibraries())
