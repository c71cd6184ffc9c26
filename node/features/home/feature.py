"""Installs the routes and pages of the feed, profiles and posts."""

from node.features.home import api, pages
from node.features.installation import ReadApp


def install_reads(app: ReadApp) -> None:
    app.serve(api.routes, pages.routes)
