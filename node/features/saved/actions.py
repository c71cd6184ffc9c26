"""What users do with their saved posts. Each action returns when its result can be read, and raises
Refused."""

from itertools import count
from typing import Any

import msgspec

from cluster.partition.commands import Refused
from node.features.album_access.reads import require_open_post
from node.features.saved.commands import DeleteCollection, PutCollection, SavePost, UnsavePost
from node.features.saved.rows import collections_of
from node.runtime.caller import Caller
from node.runtime.remote_lookup import RemoteLookup
from node.social.post_states import is_for_readers


async def save_post(caller: Caller, post: int, collection: int) -> None:
    """Save a post that the caller can see, or move it to another collection."""
    with caller.node.database.read() as rows:
        if not is_for_readers(require_open_post(rows, post, caller.user)):
            raise Refused("conflict", f"post {post} is not published")
    await caller.node.get(RemoteLookup).keep(caller, post)
    await _change(caller, SavePost(caller.user, post, collection), grows=True)


async def unsave_post(caller: Caller, post: int) -> None:
    await _change(caller, UnsavePost(caller.user, post), grows=False)


async def create_collection(caller: Caller, name: str) -> int:
    """Create a collection and return its id."""
    collection: int = await _change(caller, PutCollection(caller.user, name), grows=True)
    return collection


async def rename_collection(caller: Caller, collection: int, name: str) -> None:
    await _change(caller, PutCollection(caller.user, name, collection), grows=True)


async def withdraw_collection(caller: Caller, collection: int) -> None:
    """Delete a collection that has no more than its first post."""
    await caller.node.database.require_current(caller.home)
    with caller.node.database.read() as rows:
        if any(
            own.id == collection and own.posts > 1 for own in collections_of(rows, caller.user).collections
        ):
            raise Refused("conflict", "the collection has got further posts meanwhile")
    await delete_collection(caller, collection)


async def delete_collection(caller: Caller, collection: int) -> None:
    """Delete a collection. Its posts stay saved."""
    command = DeleteCollection(caller.user, collection)
    for number in count():
        if not await caller.do(caller.home, command, Any, grows=False, step=f"collection {number}"):
            break
    await caller.node.database.visible(caller.home)


async def _change(caller: Caller, command: msgspec.Struct, *, grows: bool) -> Any:
    result = await caller.do(caller.home, command, Any, grows=grows)
    await caller.node.database.visible(caller.home)
    return result
