"""Installs the stream of live events, with the event types of posts and follows."""

from node.features.installation import App
from node.features.live_events import api, social_events
from node.features.live_events.service import LiveEvents
from node.features.posts.viewing import signed_urls
from node.runtime.tokens import event_secret


def install(app: App) -> None:
    node, http = app.node, app.node.settings.http
    holdings = node.database.holdings
    events = LiveEvents(
        node.database.read, node.avatar_url, event_secret(app.secret), node.partitions,
        http.event_streams_max, holdings, node.database.is_reachable, signed_urls(node),
        node.database.require_current,
    )  # fmt: skip
    events.add_types(*social_events.EVENT_TYPES)
    app.add(events)
    node.engine.on_changes(events.changed)
    node.engine.on_installed(events.installed)
    holdings.change_listeners.append(events.changed)
    holdings.reset_listeners.append(events.installed)
    app.run(events.run, node.stopping, http.ready_delay_s)
    app.serve(api.routes)
