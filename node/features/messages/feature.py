"""Installs the routes for messages, their live events, and the count of unread conversations."""

from functools import partial

from cluster.clock import now_ms
from node.features.installation import App, ReadApp
from node.features.live_events.service import LiveEvents
from node.features.messages import api, conversations_api, events, pages
from node.features.messages.reads import count_unread
from node.social.people import Signed
from node.web.rendering import REQUESTS_COUNTED_MAX
from storage.rows import Reader


def install_reads(app: ReadApp) -> None:
    def unread(rows: Reader, signed: Signed) -> int:
        count = partial(
            count_unread, user=signed.user, now=now_ms(), at_most=REQUESTS_COUNTED_MAX, requests=True
        )
        return app.node.hot.values_for(rows).stage(rows, ("unread conversations", signed.user), count)

    app.web.counts["unread"] = unread


def install(app: App) -> None:
    app.node.get(LiveEvents).add_types(*events.EVENT_TYPES)
    app.serve(api.routes, conversations_api.routes, pages.routes)
