"""Installs the routes and pages of people in photos."""

from node.features.installation import App
from node.features.people_tags import api, pages


def install(app: App) -> None:
    app.serve(api.routes, pages.routes)
