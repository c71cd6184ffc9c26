"""An account's space, as the API and the page show it."""

from functools import partial

import trio

from cluster.clock import now_ms
from node.features.quotas.reads import AccountSpace, account_space, read_part, unsummed_parts
from node.runtime.node import Node
from node.social.space_claims import quota_of
from storage.rows import Reader


async def view_space(node: Node, user: int) -> AccountSpace:
    """Reads in steps, because an account has no sums until its first upload at level 13."""
    with_rows = node.database.with_rows
    tally, parts = await with_rows(partial(unsummed_parts, user=user))
    while parts:
        uses, rest = await with_rows(partial(read_part, user=user, part=parts.pop()))
        tally.add(uses)
        parts += rest
        if parts:
            await trio.lowlevel.checkpoint()

    def view(rows: Reader) -> AccountSpace:
        bytes_max = quota_of(rows, user, node.settings.media.account_bytes_max)
        return account_space(rows, user, tally, bytes_max, now_ms())

    return await with_rows(view)
