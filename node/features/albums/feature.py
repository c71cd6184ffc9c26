"""Installs the routes and pages of albums, and their check before an account becomes public."""

from node.features.accounts.actions import BeforeOpening
from node.features.albums import adding_pages, api, pages, photos_api, viewing_pages
from node.features.albums.actions import before_opening
from node.features.installation import App


def install(app: App) -> None:
    app.serve(api.routes, api.admin_routes, viewing_pages.routes)
    app.serve(photos_api.routes, pages.routes, adding_pages.routes)
    app.add(BeforeOpening(before_opening))
