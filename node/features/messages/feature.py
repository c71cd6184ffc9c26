"""Installs the routes for messages, their live events, and the count of unread conversations."""

from cluster.clock import now_ms
from node.features.installation import App, ReadApp
from node.features.live_events.service import LiveEvents
from node.features.messages import api, conversations_api, events, pages
from node.features.messages.views import COUNTED_MAX, read_unread
from node.social.people import Signed
from storage.rows import Reader


def install_reads(app: ReadApp) -> None:
    def unread(rows: Reader, signed: Signed) -> int:
        waiting = read_unread(app.node, rows, signed.user)
        return waiting.count_at(now_ms(), COUNTED_MAX, requests=True) if any(waiting) else 0

    app.web.counts["unread"] = unread


def install(app: App) -> None:
    app.node.get(LiveEvents).add_types(*events.EVENT_TYPES)
    app.serve(api.routes, conversations_api.routes, pages.routes)
