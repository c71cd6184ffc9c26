"""Installs the pages of groups, and the routes that list their contents."""

from node.features.group_pages import api, form_pages, pages
from node.features.installation import App


def install(app: App) -> None:
    app.serve(api.routes, pages.routes, form_pages.routes)
