"""Installs the metrics that all kinds of jobs share."""

from node.features.installation import App
from node.features.jobs.runner import JobMetrics


def install(app: App) -> None:
    app.add(JobMetrics(app.node.metrics.registry))
