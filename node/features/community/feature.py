"""Installs the routes and pages of the site's feed and of places."""

from node.features.community import api, pages
from node.features.installation import App


def install(app: App) -> None:
    app.serve(api.routes, pages.routes)
