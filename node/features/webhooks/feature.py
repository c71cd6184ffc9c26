"""Installs the routes and pages of webhooks, and the task that delivers their records."""

from node.features.copies.state import Copies
from node.features.installation import App
from node.features.mail.mailer import Mailer
from node.features.topics.service import Topics
from node.features.webhooks import api, pages
from node.features.webhooks.runner import WebhookRunner
from node.features.webhooks.sending import CONNECTIONS_MAX, MessageSender
from node.runtime.guarded_client import GuardedClient
from node.runtime.tokens import webhook_secret
from node.social.webhook_rows import WebhookKey


def install(app: App) -> None:
    node = app.node
    client = GuardedClient(node.settings.outgoing.allowed_hosts, connections_max=CONNECTIONS_MAX)
    sender = MessageSender(client, node.signer, webhook_secret(app.secret))
    runner = WebhookRunner(node.database, node.get(Topics), sender, node.get(Mailer), app.partitions)
    app.add(runner)
    node.engine.on_rows(runner.rows_changed, WebhookKey.KIND)
    node.engine.on_changes(runner.changed)
    node.engine.on_installed(runner.installed)
    node.database.holdings.change_listeners.append(runner.changed)
    node.database.holdings.reset_listeners.append(runner.installed)
    app.run(node.get(Copies).while_original, runner.run)
    app.closers.append(sender.aclose)
    app.serve(api.routes, pages.routes)
