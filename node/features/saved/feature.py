"""Installs the routes and pages of saved posts."""

from node.features.installation import App
from node.features.saved import api, pages


def install(app: App) -> None:
    app.serve(api.routes, pages.routes)
