"""Installs the route and the page that replace a photo's file."""

from node.features.installation import App
from node.features.replacements import api, pages


def install(app: App) -> None:
    app.serve(api.routes, pages.routes)
