"""Installs the Atom feeds."""

from node.features.atom import api
from node.features.installation import App


def install(app: App) -> None:
    app.serve(api.routes)
