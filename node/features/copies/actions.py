"""What admins do with a copy of a site."""

from cluster.members import lineages
from node.features.copies.state import Copies
from node.runtime.caller import Caller


async def adopt(caller: Caller) -> bool:
    """Make the site the original. Returns whether it still keeps earlier objects in a bucket."""
    caller.require_admin()
    await caller.node.get(Copies).adopt()
    with caller.node.database.read() as rows:
        return bool(lineages.read(rows).inherited)
