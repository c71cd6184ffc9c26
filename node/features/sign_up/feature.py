"""Installs sign-up, invitations, applications and lists of people, with their routes and pages."""

from node.features.installation import App
from node.features.sign_in.session_actions import Sessions
from node.features.sign_up import (
    api,
    applications_api,
    applications_pages,
    invitations_api,
    invitations_pages,
    lists_api,
    lists_pages,
    origins_api,
    pages,
)
from node.features.sign_up.actions import SignUps
from node.features.sign_up.invitations import SiteInvitations


def install(app: App) -> None:
    app.add(SiteInvitations(app.node), SignUps(app.node, app.node.get(Sessions)))
    app.web.is_set_up = app.node.get(SiteInvitations).is_set_up
    app.serve(
        api.routes,
        applications_api.routes,
        applications_pages.routes,
        invitations_api.routes,
        invitations_api.admin_routes,
        invitations_pages.routes,
        lists_api.routes,
        lists_pages.routes,
        origins_api.routes,
        pages.routes,
    )
