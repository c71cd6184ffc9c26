"""Deletes many uploads to albums at once."""

from collections.abc import Sequence
from contextlib import suppress

from cluster.partition.commands import Refused
from node.features.home.upload_commands import DELETED_MAX, DeleteUploads
from node.features.posts.commands import DeleteHeldPost
from node.runtime.caller import Caller
from node.social.custody import acting_author
from storage.ids import partition_of


async def delete_uploads(caller: Caller, post_ids: Sequence[int]) -> None:
    """Delete those of the posts that are uploads of the caller and that only albums show. Raises Refused."""
    if len(post_ids) > DELETED_MAX:
        raise Refused("invalid_field", f"post_ids: want at most {DELETED_MAX}")
    rest = tuple(post_ids)
    while rest:
        command = DeleteUploads(caller.user, rest)
        rest = rest[await caller.do(caller.home, command, int, grows=False, step=str(len(rest))) :]
    with caller.node.database.read() as rows:
        known = (post_id for post_id in post_ids if partition_of(post_id) < caller.node.partitions)
        held = [post_id for post_id in known if acting_author(rows, post_id, caller.user) != caller.user]
    for post_id in held:
        with suppress(Refused):  # It is deleted already, or moderators hold it.
            deletion = DeleteHeldPost(caller.user, post_id)
            await caller.do(partition_of(post_id), deletion, grows=False, step=f"held {post_id}")
    await caller.node.database.visible(caller.home, *map(partition_of, held))
