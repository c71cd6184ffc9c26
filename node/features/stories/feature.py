"""Installs the routes and pages of stories, the batching of their views, and the task that ends them."""

from typing import Final

from node.features.installation import App
from node.features.stories import api, highlights_api, pages
from node.features.stories.commands import EndStories, next_end_ms
from node.features.stories.seen_stories import SeenStories

CHECK_INTERVAL_S: Final = 2.0


def install(app: App) -> None:
    app.add(SeenStories(app.node.database))
    # If this is late, nobody notices, because reads compare the time themselves.
    app.when_due(next_end_ms, EndStories(), every_s=CHECK_INTERVAL_S, event="stories_ended")
    app.serve(api.routes, highlights_api.routes, pages.routes)
