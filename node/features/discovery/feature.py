"""Installs the discovery index and the explorer, with their tasks, routes and pages."""

from functools import partial

from cluster.partition.keys import META_PARTITION
from node.features.discovery import explore_api, explore_pages, search_api, search_pages, tags_api
from node.features.discovery.explorer import Explorer
from node.features.discovery.feed_tags import tag_places
from node.features.discovery.index import DiscoveryIndex, ShardSource
from node.features.discovery.index_parts import INDEX_PARTS
from node.features.discovery.trend_watch import TrendWatch
from node.features.feeds.reader import Feeds
from node.features.installation import App


def install(app: App) -> None:
    node, engine = app.node, app.node.engine
    folder = node.directory.cache / "discovery"
    index = DiscoveryIndex(folder, ShardSource(app.shards), node.partitions, INDEX_PARTS)
    explorer = Explorer(index, node.database, TrendWatch(index, node.database))
    app.add(index, explorer)
    node.get(Feeds).with_tags(partial(tag_places, index))
    engine.on_changes(index.changed)
    engine.on_installed(lambda partition: None if partition == META_PARTITION else index.installed(partition))
    app.tasks.append(index.run)
    app.run(explorer.run)
    app.serve(
        explore_api.routes,
        explore_pages.routes,
        search_api.routes,
        search_pages.routes,
        tags_api.routes,
        tags_api.admin_routes,
    )
