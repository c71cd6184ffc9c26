"""Lets readers use the shelves of albums, once all partitions have filled them."""

from node.features.albums.shelf_commands import SHELVES_FILL, OpenShelves, are_shelves_filled
from node.runtime.database import Database
from node.runtime.leader_tasks import IDLE_S_MAX, sleep_until_check
from node.social.feature_levels import Level
from node.social.index_fills import CHECK_INTERVAL_S
from node.social.keys import SITE_PARTITION


async def open_shelves_when_filled(database: Database, partitions: range) -> None:
    """Runs on every node until the leader of the site's partition has done it."""
    while not await database.with_rows(are_shelves_filled):
        if database.level >= Level.VERSION_1_3 and database.router.engine.leads(SITE_PARTITION):
            await database.require_current(*partitions)
            with database.read() as rows:
                is_filled = all(SHELVES_FILL.is_complete(rows, partition) for partition in partitions)
            if is_filled:
                await database.require_delivered(SITE_PARTITION)
                await database.do(SITE_PARTITION, OpenShelves())
                return
        await sleep_until_check(database, CHECK_INTERVAL_S, IDLE_S_MAX)
