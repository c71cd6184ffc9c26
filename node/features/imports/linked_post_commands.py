"""Posts to be imported whose photos are still at another server, such as those of a Pixelfed archive.

Each is a row with the request that creates the post, in which files have addresses. The leader of the owner's
partition fetches them (`linked_photos.py`), creates the post and stores the result. So an
import continues after a restart, on any node. The results are kept for a week after the last change.

    AddLinkedPost ──▶ waiting ──EndLinkedPost──▶ imported | failed ──ClearLinkedPosts──▶ (deleted)
"""

from collections.abc import Callable, Iterator
from itertools import islice
from typing import Any, Final

import msgspec

from cluster.partition.apply import Apply
from cluster.partition.commands import Refused
from node.social.keys import USER_ROWS
from node.social.visibility import require_active_user
from storage.ids import partition_of
from storage.keys import U16, U64, Bytes16, Id, Key
from storage.records import Codec
from storage.rows import Reader, Table

LINKED_MAX: Final = 10_000  # posts of an account, with those that have a result: about 10 MB
REQUEST_BYTES_MAX: Final = 64 << 10  # of a post: ten long addresses and descriptions
LIFETIME_MS: Final = 7 * 24 * 3600 * 1000  # after the last change
CLEARED_AT_ONCE_MAX: Final = 500  # rows
REASON_MAX: Final = 500  # characters
NAME_MAX: Final = 100  # characters

WAITING: Final = 0
IMPORTED: Final = 1
FAILED: Final = 2
STATES: Final = (WAITING, IMPORTED, FAILED)


class LinkedPostKey(Key, kind=0x6F, family=USER_ROWS):
    owner: Id
    state: U16  # one of STATES, so that those to be fetched are found at once
    mark: Bytes16  # as in `ImportKey`


class LinkedOwnerKey(Key, kind=0xDF):
    """The accounts of a partition that have such posts."""

    partition: U16
    owner: U64


class LinkedPost(msgspec.Struct, array_like=True, frozen=True):
    name: str  # for people
    request: bytes  # JSON, as for `POST /v1/imports/posts`; empty once there is a result
    post: int = 0  # which was created
    reason: str = ""  # why it failed, or what is missing


class LinkedOwner(msgspec.Struct, array_like=True, frozen=True):
    posts: int
    waiting: int  # those of them without a result
    until_ms: int  # the rows are deleted then


LINKED_POSTS: Final = Table(LinkedPostKey, Codec(LinkedPost))
LINKED_OWNERS: Final = Table(LinkedOwnerKey, Codec(LinkedOwner))


class AddLinkedPost(msgspec.Struct, array_like=True, frozen=True, tag=872):
    """Does nothing if the post waits already. An earlier result is replaced. Refused `conflict` if there are
    too many, `invalid_field`."""

    owner: int
    mark: bytes
    name: str
    request: bytes


class EndLinkedPost(msgspec.Struct, array_like=True, frozen=True, tag=873):
    """Stores the result: the post, or 0 with the reason. Does nothing unless the post waits."""

    owner: int
    mark: bytes
    post: int
    reason: str = ""


class ClearLinkedPosts(msgspec.Struct, array_like=True, frozen=True, tag=874):
    """Stops the import and deletes all results, up to CLEARED_AT_ONCE_MAX. Returns whether none is left."""

    owner: int


def add_linked_post(apply: Apply, command: AddLinkedPost) -> None:
    owner, mark = command.owner, command.mark
    require_active_user(apply, owner)
    if len(command.request) > REQUEST_BYTES_MAX:
        raise Refused("invalid_field", f"a post of {len(command.request)} bytes, at most {REQUEST_BYTES_MAX}")
    if LINKED_POSTS.has(apply, LinkedPostKey(owner, WAITING, mark)):
        return
    known = LINKED_OWNERS.get(apply, LinkedOwnerKey(apply.partition, owner))
    posts, waiting = (known.posts, known.waiting) if known else (0, 0)
    for state in (IMPORTED, FAILED):
        if LINKED_POSTS.has(apply, LinkedPostKey(owner, state, mark)):
            LINKED_POSTS.delete(apply, LinkedPostKey(owner, state, mark))
            posts -= 1
    if posts >= LINKED_MAX:
        raise Refused("conflict", f"at most {LINKED_MAX} posts can wait for their photos; clear the results")
    new = LinkedPost(command.name[:NAME_MAX], command.request)
    LINKED_POSTS.put(apply, LinkedPostKey(owner, WAITING, mark), new)
    _count(apply, owner, posts + 1, waiting + 1)


def end_linked_post(apply: Apply, command: EndLinkedPost) -> None:
    owner, key = command.owner, LinkedPostKey(command.owner, WAITING, command.mark)
    post = LINKED_POSTS.get(apply, key)
    known = LINKED_OWNERS.get(apply, LinkedOwnerKey(apply.partition, owner))
    if post is None or known is None:
        return
    LINKED_POSTS.delete(apply, key)
    state = IMPORTED if command.post else FAILED
    ended = LinkedPost(post.name, b"", command.post, command.reason[:REASON_MAX])
    LINKED_POSTS.put(apply, LinkedPostKey(owner, state, command.mark), ended)
    _count(apply, owner, known.posts, known.waiting - 1)


def clear_linked_posts(apply: Apply, command: ClearLinkedPosts) -> bool:
    return delete_linked_piece(apply, command.owner, CLEARED_AT_ONCE_MAX)


def delete_linked_piece(apply: Apply, owner: int, limit: int) -> bool:
    """Delete up to `limit` rows of an account; True when none is left."""
    keys = [key for key, _ in islice(LINKED_POSTS.scan(apply, owner), limit)]
    for key in keys:
        LINKED_POSTS.delete(apply, key)
    known = LINKED_OWNERS.get(apply, LinkedOwnerKey(apply.partition, owner))
    if known is None:
        return True
    if len(keys) == limit:
        waiting = known.waiting - sum(key.state == WAITING for key in keys)
        _count(apply, owner, known.posts - limit, waiting)
        return False
    LINKED_OWNERS.delete(apply, LinkedOwnerKey(apply.partition, owner))
    return True


def _count(apply: Apply, owner: int, posts: int, waiting: int) -> None:
    row = LinkedOwner(posts, waiting, apply.now + LIFETIME_MS)
    LINKED_OWNERS.put(apply, LinkedOwnerKey(apply.partition, owner), row)


# --- reads ---------------------------------------------------------------------------------------------
def linked_owners(rows: Reader, partition: int) -> Iterator[tuple[int, LinkedOwner]]:
    for key, row in LINKED_OWNERS.scan(rows, partition):
        yield key.owner, row


def waiting_posts(rows: Reader, owner: int) -> int:
    """Return the number of posts of the account that still wait for their photos."""
    row = LINKED_OWNERS.get(rows, LinkedOwnerKey(partition_of(owner), owner))
    return row.waiting if row else 0


def linked_posts(
    rows: Reader, owner: int, state: int, after: bytes | None, limit: int
) -> list[tuple[bytes, LinkedPost]]:
    """Pairs of a mark and its post, after the mark `after`."""
    beyond = None if after is None else LinkedPostKey(owner, state, after)
    return [
        (key.mark, row) for key, row in islice(LINKED_POSTS.scan(rows, owner, state, beyond=beyond), limit)
    ]


_Functions = dict[type, Callable[..., Any]]
COMMANDS: Final[_Functions] = {
    AddLinkedPost: add_linked_post,
    EndLinkedPost: end_linked_post,
    ClearLinkedPosts: clear_linked_posts,
}
