"""Installs the mailer and the task that sends mails."""

from node.features.copies.state import Copies
from node.features.installation import App
from node.features.mail.mailer import Mailer
from node.features.mail.sender import Sender


def install(app: App) -> None:
    node = app.node
    mailer = Mailer(
        node.settings.mail, node.settings.http, node.database, node.site, node.signer, node.partitions
    )
    sender = Sender(mailer, node.database, app.partitions, node.directory.keys)
    app.add(mailer, sender)
    if node.settings.mail.host:
        app.run(node.get(Copies).while_original, sender.run)
        app.run(node.get(Copies).while_original, sender.keep_authorized)  # a provider may replace the token
