"""Installs the routes and the page of hand-overs."""

from node.features.hand_over import api, pages
from node.features.installation import App


def install(app: App) -> None:
    app.serve(api.album_routes, api.event_routes, api.group_routes, pages.routes)
