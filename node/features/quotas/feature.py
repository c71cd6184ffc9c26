"""Installs the route and the page that show what takes an account's space."""

from node.features.installation import App
from node.features.quotas import api, pages


def install(app: App) -> None:
    app.serve(api.routes, pages.routes)
