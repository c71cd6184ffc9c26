"""What admins do with a copy of a site."""

from cluster.members import lineages
from cluster.partition.commands import Refused
from node.features.copies.state import Copies
from node.runtime.caller import Caller
from storage.origin import Ignored


async def adopt(caller: Caller, ignored: Ignored | None) -> bool:
    """Make the site the original. Returns whether it still keeps earlier objects in a bucket.
    `ignored` replaces the signs of a copy that this node ignores. Raises Refused `unavailable`."""
    caller.require_admin()
    copies = caller.node.get(Copies)
    if ignored and not await copies.note(ignored=ignored):
        raise Refused("unavailable", "origin.json cannot be written to the data directory; see the log")
    await copies.adopt()
    with caller.node.database.read() as rows:
        return bool(lineages.read(rows).inherited)
