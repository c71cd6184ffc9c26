"""Installs the routes of the Mastodon client API."""

from node.features.installation import App
from node.features.mastodon import files_api, media_api, statuses_api, timelines_api
from node.features.mastodon.people_feature import install_people


def install(app: App) -> None:
    app.serve(files_api.routes, media_api.routes, timelines_api.routes)
    install_people(app)
    app.serve(statuses_api.routes)
