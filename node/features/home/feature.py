"""Installs the feature."""

from node.features.home import api, pages
from node.features.installation import ReadApp


def install_reads(app: ReadApp) -> None:
    app.serve(api.routes, pages.routes)
