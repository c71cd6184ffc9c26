"""Installs the routes and pages of webhooks, and the task that delivers their records."""

from node.features.installation import App
from node.features.webhooks import api, pages
from node.features.webhooks.runner import WebhookRunner
from node.features.webhooks.sending import CONNECTIONS_MAX, MessageSender
from node.runtime.guarded_client import GuardedClient
from node.runtime.tokens import webhook_secret


def install(app: App) -> None:
    node = app.node
    client = GuardedClient(node.settings.outgoing.allowed_hosts, connections_max=CONNECTIONS_MAX)
    sender = MessageSender(client, node.signer, webhook_secret(app.secret))
    runner = WebhookRunner(node, sender)
    app.add(runner)
    node.engine.on_changes(runner.changed)
    node.engine.on_installed(runner.installed)
    node.database.holdings.change_listeners.append(runner.changed)
    node.database.holdings.reset_listeners.append(runner.installed)
    app.run(runner.jobs.run)
    app.run(runner.notices.run)
    app.closers.append(sender.aclose)
    app.serve(api.routes, pages.routes)
