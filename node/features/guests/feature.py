"""Installs the routes and pages for guest links and the photos of guests."""

from node.features.guests import album_pages, links_api, links_pages, pages, photos_api
from node.features.installation import App


def install(app: App) -> None:
    app.serve(links_api.routes, links_pages.routes, pages.routes, photos_api.routes, photos_api.admin_routes)
    app.serve(album_pages.routes)
