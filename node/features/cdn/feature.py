"""Installs the purges, if the site has a CDN."""

from prometheus_client import Counter

from node.features.cdn.commands import UseCdn, renewal_ms
from node.features.installation import App


def install(app: App) -> None:
    purges = Counter(
        "heliograph_cdn_purges", "Files that the CDN has purged, and attempts that failed", ["result"],
        registry=app.node.metrics.registry,
    )  # fmt: skip
    if app.node.settings.http.media_url:
        from node.features.cdn.purger import Purger  # other nodes need not load an HTTP client

        app.when_due(renewal_ms, UseCdn(), every_s=0.1, event="cdn_noted")
        purger = Purger(app.node, purges)
        app.add(purger)
        app.run(purger.jobs.run)
