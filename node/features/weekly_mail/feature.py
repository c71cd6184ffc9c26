"""Installs the setting of the weekly mail, and the task that sends it."""

from node.features.installation import App
from node.features.weekly_mail import api, pages
from node.features.weekly_mail.weekly_sender import WeeklySender


def install(app: App) -> None:
    app.serve(api.routes, pages.routes)
    if app.node.settings.mail.host:
        app.run(WeeklySender(app.node).jobs.run)
