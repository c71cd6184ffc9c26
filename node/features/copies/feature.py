"""Installs the service that knows whether the site is a copy, its route and its metric."""

from prometheus_client import Gauge

from cluster.members.meta_rows import SettingKey
from node.features.copies import api
from node.features.copies.state import Copies
from node.features.installation import App


def install(app: App) -> None:
    node = app.node
    copies = Copies(node.database, node.directory.path)
    node.engine.on_rows(copies.rows_changed, SettingKey.KIND)
    node.engine.on_installed(copies.partition_installed)
    app.add(copies)
    app.serve(api.routes)
    gauge = Gauge("heliograph_site_is_copy", "1 until a copy is adopted", registry=node.metrics.registry)
    gauge.set_function(lambda: bool(copies.evidence))
