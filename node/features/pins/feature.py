"""Installs the routes and forms of pinned posts."""

from node.features.installation import App
from node.features.pins import api, pages


def install(app: App) -> None:
    app.serve(api.routes, pages.routes)
