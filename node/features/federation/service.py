"""What federation needs while it is on. `activation.py` imports this module only then."""

import trio

from node.features.federation.account_actions import Accounts
from node.features.federation.actor_actions import Actors
from node.features.federation.actor_keys import ActorKeys
from node.features.federation.client import Client
from node.features.federation.contacts import Contacts
from node.features.federation.delivery.streams import Deliveries
from node.features.federation.inbox_actions import Inbox
from node.features.federation.lookup_actions import Lookups
from node.features.federation.media.file_actions import RemoteMedia
from node.features.federation.move_actions import Moves
from node.features.federation.note_actions import Notes
from node.features.federation.serving import Serving
from node.features.federation.upkeep import Upkeep
from node.features.installation import App
from node.runtime.supervision import supervised


class Federation:
    def __init__(self, app: App) -> None:
        node = self.node = app.node
        self.keys = ActorKeys(node)
        self.client = Client(node, self.keys)
        self.media = RemoteMedia(node, self.keys)
        self.contacts = Contacts()
        self.actors = Actors(node, self.client)
        self.notes = Notes(node, self.client, self.actors)
        self.moves = Moves(node, self.actors)
        self.inbox = Inbox(node, self.client, self.actors, self.notes, self.moves, self.contacts, self.keys)
        self.lookups = Lookups(node, self.client, self.actors, self.notes)
        self.accounts = Accounts(node, self.keys, self.actors, self.lookups, self.moves)
        self.deliveries = Deliveries(node, self.keys, self.contacts)
        self.serving = Serving(node, self.client, self.actors, self.keys)
        self.upkeep = Upkeep(node)

    async def run(self) -> None:
        """Run the background tasks."""
        try:
            async with trio.open_nursery() as nursery:
                nursery.start_soon(supervised, self.media.run)
                nursery.start_soon(supervised, self.lookups.run)
                nursery.start_soon(supervised, self.upkeep.follow_rules)
                nursery.start_soon(supervised, self.upkeep.expire_regularly)
                nursery.start_soon(supervised, self.deliveries.jobs.run)
        finally:
            with trio.CancelScope(shield=True):
                await self.client.aclose()
