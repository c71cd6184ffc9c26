"""Installs the renderers of posts, the publishing of scheduled ones, and their routes and pages."""

from functools import partial
from typing import Final

from node.features.installation import App, ReadApp
from node.features.posts import api, derived_api, medium_changes_api, pages, preferences_api, reactions_api
from node.features.posts.compact import CompactPosts
from node.features.posts.draft_commands import PublishScheduled, next_scheduled_ms
from node.features.posts.html import PostHtml
from node.features.posts.views import Renderer
from node.http.media_files import sign_view

CHECK_INTERVAL_S: Final = 2.0


def install_reads(app: ReadApp) -> None:
    node = app.node
    http = node.settings.http
    renderer = Renderer(
        partial(sign_view, node.signer), http.public_url, http.files_url, find_user=node.find_user
    )
    app.add(renderer, PostHtml(app.web.pages))
    app.add(CompactPosts(node))
    app.serve(api.routes, reactions_api.routes)


def install(app: App) -> None:
    app.when_due(
        next_scheduled_ms,
        PublishScheduled(),
        every_s=CHECK_INTERVAL_S,
        event="scheduled_posts_published",
        grows=True,
    )
    app.serve(derived_api.routes, medium_changes_api.routes, preferences_api.routes, pages.routes)
