"""Installs the routes of deleting an account, and the deletion of accounts that waited too long."""

from node.features.accounts.waiting_account_commands import is_due
from node.features.deletion import api, pages
from node.features.deletion.commands import SweepWaiting
from node.features.installation import App


def install(app: App) -> None:
    app.expire(is_due, SweepWaiting())
    app.serve(api.routes, api.admin_routes, pages.routes)
