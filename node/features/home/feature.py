"""Installs the routes and pages of the feed, profiles, posts and a user's uploads to albums."""

from typing import Final

from node.features.home import api, close_friends_pages, pages, privacy_pages, uploads_api
from node.features.home.upload_commands import SetUploadsApart, next_move_ms
from node.features.installation import App, ReadApp

MOVE_CHECK_INTERVAL_S: Final = 2.0  # earlier uploads leave profiles this long after an upgrade


def install_reads(app: ReadApp) -> None:
    app.serve(api.routes, pages.routes)


def install(app: App) -> None:
    app.serve(uploads_api.routes, close_friends_pages.routes, privacy_pages.routes)
    app.when_due(
        next_move_ms,
        SetUploadsApart(),
        every_s=MOVE_CHECK_INTERVAL_S,
        event="uploads_set_apart",
        is_migration=True,
    )
