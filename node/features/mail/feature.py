"""Installs the mailer and the task that sends mails."""

from node.features.installation import App
from node.features.mail.mailer import Mailer
from node.features.mail.sender import Sender


def install(app: App) -> None:
    node = app.node
    mailer = Mailer(
        node.settings.mail, node.settings.http, node.database, node.site, node.signer, node.partitions
    )
    sender = Sender(node, mailer)
    app.add(mailer, sender)
    if node.settings.mail.host:
        app.run(sender.jobs.run)
