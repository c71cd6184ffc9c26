"""Installs the routes and forms of comments."""

from node.features.comments import api, pages
from node.features.installation import App


def install(app: App) -> None:
    app.serve(api.routes, pages.routes)
