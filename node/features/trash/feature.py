"""Installs the routes and pages of the trash, and its expiry."""

from functools import partial

from node.features.installation import App
from node.features.trash import api, pages
from node.features.trash.expiry import expire_trash_forever


def install(app: App) -> None:
    app.serve(api.routes, pages.routes)
    app.web.notices[pages.NOTICE] = partial(pages.notice_of, app.node)
    app.run(expire_trash_forever, app.node)
