"""Installs the discovery index and the explorer, with their tasks, routes and pages."""

from functools import partial

from cluster.partition.keys import META_PARTITION
from node.features.booking.rows import BOOKING_ROWS
from node.features.discovery import explore_api, explore_pages, search_api, search_pages, tags_api
from node.features.discovery.account_queries import IndexedAccounts
from node.features.discovery.explorer import Explorer
from node.features.discovery.feed_tags import tag_places
from node.features.discovery.index import DiscoveryIndex, ShardSource
from node.features.discovery.index_parts import index_parts
from node.features.discovery.popular_posts import reputations_for_thread
from node.features.discovery.site_index import SiteIndex
from node.features.discovery.trend_watch import TrendWatch
from node.features.feeds.reader import Feeds
from node.features.installation import App
from node.social.album_uses import ALBUM_ROWS, AlbumUseKey


def install(app: App) -> None:
    node, engine = app.node, app.node.engine
    folder = node.directory.cache / "discovery"
    parts = index_parts(partial(reputations_for_thread, node.database))
    index = DiscoveryIndex(folder, ShardSource(app.shards, engine.holdings), node.partitions, parts)
    site_index = SiteIndex(node, index)
    explorer = Explorer(site_index, node.database, node.hot, TrendWatch(site_index, node.database))
    app.add(index, site_index, explorer, explorer.trends, IndexedAccounts(site_index))
    app.peers.append(site_index)
    node.get(Feeds).with_tags(partial(tag_places, site_index))

    def follow_holdings(_moved: frozenset[int]) -> None:
        index.hold(engine.holdings.absent, is_distributed=engine.holdings.is_distributed)

    follow_holdings(frozenset())
    engine.holdings.on_change(follow_holdings)
    engine.on_changes(index.changed)
    engine.on_rows(index.rows_changed, ALBUM_ROWS, BOOKING_ROWS, AlbumUseKey.KIND)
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
