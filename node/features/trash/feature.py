"""Installs the routes and pages of the trash, and its expiry."""

from functools import partial

from node.features.installation import App
from node.features.trash import api, notices, pages
from node.features.trash.expiry import expire_trash_forever


def install(app: App) -> None:
    app.serve(api.routes, pages.routes)
    app.web.notices[notices.NOTICE] = partial(notices.notice_of, app.node)
    app.run(expire_trash_forever, app.node)
