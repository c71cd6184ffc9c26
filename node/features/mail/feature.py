"""Installs the mailer and the task that sends mails."""

from node.features.installation import App
from node.features.mail.mailer import Mailer
from node.features.mail.sender import Sender


def install(app: App) -> None:
    node = app.node
    settings, catalogue = node.settings, app.web.pages.catalogue
    mailer = Mailer(
        settings.mail, settings.http, node.database, node.site, node.signer, node.partitions, catalogue
    )
    sender = Sender(node, mailer)
    app.add(mailer, sender)
    if node.settings.mail.host:
        app.run(sender.jobs.run)
