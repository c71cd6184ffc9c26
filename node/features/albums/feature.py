"""Installs the routes and pages of albums."""

from node.features.albums import api, pages
from node.features.installation import App


def install(app: App) -> None:
    app.serve(api.routes, api.admin_routes, pages.routes)
