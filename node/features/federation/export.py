"""What archives contain of the rows of this feature."""

from collections.abc import Iterator
from typing import Any

from node.features.federation import delivery_commands as deliveries
from node.features.federation import rows as tables
from node.features.federation.order_commands import LATEST_ACTIONS
from node.social.sections import exclude, section
from storage.ids import partition_of
from storage.rows import Reader


@section("federation", tables.LOCAL_ACTORS, tables.REMOTE_FOLLOWERS, own=True)
def federation(rows: Reader, user: int) -> Iterator[Any]:
    actor = tables.local_actor(rows, user)
    if actor != tables.NO_ACTOR:
        known_to = {
            follower.inbox for _, follower in tables.REMOTE_FOLLOWERS.scan(rows, partition_of(user), user)
        }
        yield {"aliases": actor.aliases, "moved_to": actor.moved_to, "inboxes": sorted(known_to)}


exclude("addresses on other servers", tables.KNOWN, tables.REMOTE_ACCOUNTS, tables.REMOTE_OBJECTS)
exclude("the progress of deliveries", deliveries.POSITIONS, deliveries.SERVER_STATUSES)
exclude("the ids of activities, and when they are checked", deliveries.SENT, deliveries.CHORES)
exclude("the order of remote activities", LATEST_ACTIONS)
exclude("not about a person", tables.DELETIONS, tables.SERVER_RULES)
