"""Installs the routes and pages for the site's settings, texts, accounts and audit log."""

from node.features.installation import App, ReadApp
from node.features.site import (
    accounts_admin_api,
    admin_api,
    admin_pages,
    logo_api,
    look_pages,
    members_pages,
    texts_api,
    texts_pages,
)
from node.features.site.welcome import NewestAuthors


def install_reads(app: ReadApp) -> None:
    app.add(NewestAuthors(app.node))


def install(app: App) -> None:
    app.serve(
        accounts_admin_api.routes,
        admin_api.site_routes,
        admin_api.routes,
        admin_pages.routes,
        logo_api.routes,
        logo_api.admin_routes,
        look_pages.routes,
        members_pages.routes,
        texts_api.routes,
        texts_api.admin_routes,
        texts_pages.routes,
    )
