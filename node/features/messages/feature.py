"""Installs the routes for messages, their live events, and the count of unread conversations."""

from functools import partial
from typing import Final

from cluster.clock import now_ms
from node.features.installation import App, ReadApp
from node.features.live_events.service import LiveEvents
from node.features.messages import api, conversations_api, events, pages
from node.features.messages.reads import Listed, count_unread, with_new_messages
from node.social.people import Signed
from node.web.rendering import REQUESTS_COUNTED_MAX
from storage.rows import Reader

_MEMBER_BYTES: Final = 400  # of a conversation in memory, for each of its members


def install_reads(app: ReadApp) -> None:
    def unread(rows: Reader, signed: Signed) -> int:
        user, derived = signed.user, app.node.hot.values_for(rows)
        new = derived.get(rows, ("new messages", user), partial(with_new_messages, user), size=_size_of)
        return (
            count_unread(rows, user, now_ms(), REQUESTS_COUNTED_MAX, requests=True, among=new) if new else 0
        )

    app.web.counts["unread"] = unread


def _size_of(conversations: list[Listed]) -> int:
    return _MEMBER_BYTES * sum(len(listed.conversation.members) for listed in conversations)


def install(app: App) -> None:
    app.node.get(LiveEvents).add_types(*events.EVENT_TYPES)
    app.serve(api.routes, conversations_api.routes, pages.routes)
