"""Deletes many uploads to albums at once."""

from collections.abc import Sequence

from cluster.partition.commands import Refused
from node.features.home.upload_commands import DELETED_MAX, DeleteUploads
from node.runtime.caller import Caller


async def delete_uploads(caller: Caller, post_ids: Sequence[int]) -> None:
    """Delete those of the posts that are uploads of the caller and that only albums show. Raises Refused."""
    if len(post_ids) > DELETED_MAX:
        raise Refused("invalid_field", f"post_ids: want at most {DELETED_MAX}")
    rest = tuple(post_ids)
    while rest:
        command = DeleteUploads(caller.user, rest)
        rest = rest[await caller.do(caller.home, command, int, grows=False, step=str(len(rest))) :]
    await caller.node.database.visible(caller.home)
