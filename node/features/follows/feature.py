"""Installs the routes and pages of follows, close friends and mutes, and the count of follow requests."""

from node.features.follows import api, close_friends_api, close_friends_pages
from node.features.follows.reads import count_follow_requests
from node.features.installation import App, ReadApp
from node.web.rendering import REQUESTS_COUNTED_MAX


def install_reads(app: ReadApp) -> None:
    app.web.counts["asking"] = lambda rows, signed: count_follow_requests(
        rows, signed.user, REQUESTS_COUNTED_MAX
    )
    app.serve(api.routes)


def install(app: App) -> None:
    app.serve(close_friends_api.routes, close_friends_pages.routes)
