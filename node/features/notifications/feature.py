"""Installs the routes, pages and live events of notifications, and the sender of push messages."""

from node.features.installation import App, ReadApp
from node.features.live_events.service import LiveEvents
from node.features.mail.mailer import Mailer
from node.features.notifications import api, events, pages, push_api
from node.features.notifications.admin_alerts import AdminAlerts
from node.features.notifications.moderator_alerts import ModeratorAlerts
from node.features.notifications.push_sender import PushSender
from node.features.notifications.vapid import Vapid, contact_of
from node.features.notifications.views import with_award_in_type
from node.runtime.guarded_client import GuardedClient
from node.runtime.tokens import derive
from node.social.keys import USER_ROWS
from node.social.reaction_spans import REACTIONS_FILL, FillReactionSpans
from node.social.session_details import PushSubscriptionKey


def install_reads(app: ReadApp) -> None:
    app.web.pages.environment.globals.update(with_award_in_type=with_award_in_type)
    app.serve(api.routes)


def install(app: App) -> None:
    node, settings = app.node, app.node.settings
    client = GuardedClient(settings.outgoing.allowed_hosts)  # its own: slow push services delay nothing else
    vapid = Vapid(derive(app.secret, "push"), contact_of(settings.mail.sender, settings.http.public_url))
    push = PushSender(node, client, vapid)
    alerts = AdminAlerts(node.database, node.get(Mailer), app.partitions)
    app.add(push, alerts)
    node.get(LiveEvents).add_types(*events.EVENT_TYPES)
    node.engine.on_rows(push.rows_changed, USER_ROWS, PushSubscriptionKey.KIND)
    node.engine.on_changes(push.changed)
    node.database.holdings.change_listeners.append(push.changed)
    node.database.holdings.reset_listeners.append(push.missed)
    app.run(push.users.run)
    app.run(push.conversations.run)
    app.run(push.key.run)
    app.run(alerts.backlog.run)
    app.lead(ModeratorAlerts(node.database, node.get(Mailer)))
    app.fill(REACTIONS_FILL.next_ms, FillReactionSpans())
    app.closers.append(push.aclose)
    app.serve(pages.routes, push_api.routes)
