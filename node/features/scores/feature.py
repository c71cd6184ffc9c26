"""Installs the live page."""

from node.features.installation import App
from node.features.scores import pages


def install(app: App) -> None:
    app.serve(pages.routes)
