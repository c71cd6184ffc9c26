"""Installs the routes and pages of the trash, and its expiry."""

from node.features.installation import App
from node.features.trash import api
from node.features.trash.expiry import expire_trash_forever


def install(app: App) -> None:
    app.serve(api.routes)
    app.run(expire_trash_forever, app.node)
