"""Installs the routes of groups."""

from node.features.installation import App
from node.features.member_groups import api


def install(app: App) -> None:
    app.serve(api.routes, api.own_routes, api.admin_routes)
