"""Installs the routes for other servers, and starts the tasks of federation when it is turned on."""

from node.features.federation import account_api, account_pages, api
from node.features.federation.activation import Activation
from node.features.federation.admin import api as admin_api
from node.features.federation.admin import pages as admin_pages
from node.features.federation.origins import Origins
from node.features.installation import App, ReadApp


def install_reads(app: ReadApp) -> None:
    app.add(Origins())


def install(app: App) -> None:
    activation = Activation(app)
    app.add(activation)
    app.serve(admin_api.routes, admin_pages.routes, api.routes)
    app.serve(account_api.routes, account_pages.routes)
    app.run(activation.run)
