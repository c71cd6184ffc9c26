"""Installs the routes of blocks."""

from node.features.blocks import api
from node.features.installation import ReadApp


def install_reads(app: ReadApp) -> None:
    app.serve(api.routes)
