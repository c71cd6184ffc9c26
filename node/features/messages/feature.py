"""Installs the routes for messages, their live events, and the count of unread conversations."""

from cluster.clock import now_ms
from node.features.installation import App, ReadApp
from node.features.live_events.service import LiveEvents
from node.features.messages import api, conversations_api, events, pages
from node.features.messages.reads import count_unread
from node.web.rendering import REQUESTS_COUNTED_MAX


def install_reads(app: ReadApp) -> None:
    app.web.counts["unread"] = lambda rows, signed: count_unread(
        rows, signed.user, now_ms(), REQUESTS_COUNTED_MAX, requests=True
    )


def install(app: App) -> None:
    app.node.get(LiveEvents).add_types(*events.EVENT_TYPES)
    app.serve(api.routes, conversations_api.routes, pages.routes)
