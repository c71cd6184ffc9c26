"""Installs the routes and pages that use photos of the library again."""

from node.features.installation import App
from node.features.reuse import api, pages


def install(app: App) -> None:
    app.serve(api.routes, pages.routes)
