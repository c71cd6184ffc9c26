"""Installs the routes and pages of the trash, and its expiry."""

from functools import partial

from node.features.installation import App, ReadApp
from node.features.trash import api, notices, pages
from node.features.trash.expiry import expire_trash_forever


def install_reads(app: ReadApp) -> None:
    app.web.notices[notices.NOTICE] = partial(notices.notice_of, app.node)


def install(app: App) -> None:
    app.serve(api.routes, pages.routes)
    app.run(expire_trash_forever, app.node)
