"""Installs the routes that import folders."""

from node.features.folders import api
from node.features.installation import App


def install(app: App) -> None:
    app.serve(api.routes)
