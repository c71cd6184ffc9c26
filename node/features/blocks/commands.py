"""Blocks between users. They are stored in both users' partitions, so that one read decides access.

A block ends follows and requests in both directions, and hides both users from each other. The command in the
blocker's partition ends the follow of the blocked user, and the blocker's copy of their own follow. The
original of the latter ends when the blocked user's partition receives `Blocked`. A grant that arrives in the
meantime is answered with `Left`.
"""

import msgspec

from cluster.partition.apply import Apply
from cluster.partition.commands import Refused
from node.features.follows import edges as follow_edges
from node.features.messages import commands as conversations
from node.social import changes
from node.social.feature_levels import Level
from node.social.keys import BlockKey, BlockListKey, CountsKey, UserKey
from node.social.records import BLOCK_LIST, BLOCKS, COUNTS, USERS, Block, EdgeEnd
from node.social.state_machine import encode
from node.social.visibility import is_remote, require_active_user
from storage.ids import partition_of


class _Record(msgspec.Struct, array_like=True, frozen=True):
    pass


class BlockUser(_Record, frozen=True, tag=40):
    """Sent to the user's partition, after the caller checked that the user `other` exists. Returns None.
    Refused: invalid_field, unauthenticated."""

    user: int
    other: int


class UnblockUser(_Record, frozen=True, tag=41):
    """Returns None, also if there is no block."""

    user: int
    other: int


class Blocked(_Record, frozen=True, tag=40):
    user: int  # the blocked user, who receives this
    by: int


class Unblocked(_Record, frozen=True, tag=41):
    user: int
    by: int


class BlockGone(_Record, frozen=True, tag=42):
    """The other account was deleted, and with it all relations between the two."""

    user: int
    other: int


_NONE = Block(False, False, 0)


def _require_blocker(apply: Apply, user: int) -> None:
    """A remote account that is suspended here still acts on its own server."""
    account = USERS.get(apply, UserKey(user))
    if account is None or not is_remote(account) or apply.level < Level.VERSION_1_1:
        require_active_user(apply, user)


def block_user(apply: Apply, command: BlockUser) -> None:
    user, other = command.user, command.other
    if user == other:
        raise Refused("invalid_field", "one cannot block oneself")
    _require_blocker(apply, user)
    block = BLOCKS.get(apply, BlockKey(user, other)) or _NONE
    if block.by_user:
        return
    follow_edges.dismiss(apply, user, other)
    follow_edges.forget_following(apply, user, other)
    version = apply.mint()
    BLOCKS.put(apply, BlockKey(user, other), Block(True, block.by_other, apply.now, version))
    BLOCK_LIST.put(apply, BlockListKey(user, version), EdgeEnd(other))
    _count(apply, user, 1)
    apply.publish(changes.encode(changes.Restricted(user)))
    apply.send(partition_of(other), encode(Blocked(other, user)))
    conversations.tell_block(apply, user, other, blocks=True)


def unblock_user(apply: Apply, command: UnblockUser) -> None:
    user, other = command.user, command.other
    _require_blocker(apply, user)
    block = BLOCKS.get(apply, BlockKey(user, other))
    if block is None or not block.by_user:
        return
    _put(apply, user, other, Block(False, block.by_other, block.since_ms))
    BLOCK_LIST.delete(apply, BlockListKey(user, block.version))
    _count(apply, user, -1)
    apply.send(partition_of(other), encode(Unblocked(other, user)))
    conversations.tell_block(apply, user, other, blocks=False)


def blocked(apply: Apply, source: int, message: Blocked) -> None:
    user, by = message.user, message.by
    if not COUNTS.has(apply, CountsKey(user)):
        apply.send(partition_of(by), encode(BlockGone(by, user)))
        return
    block = BLOCKS.get(apply, BlockKey(user, by)) or Block(False, False, apply.now)
    BLOCKS.put(apply, BlockKey(user, by), msgspec.structs.replace(block, by_other=True))
    follow_edges.withdraw(apply, user, by)
    _tell_server(apply, "block", user, by, block)
    apply.publish(changes.encode(changes.Restricted(user)))


def unblocked(apply: Apply, source: int, message: Unblocked) -> None:
    block = BLOCKS.get(apply, BlockKey(message.user, message.by))
    if block is not None:
        _put(apply, message.user, message.by, msgspec.structs.replace(block, by_other=False))
        _tell_server(apply, "unblock", message.user, message.by, block)


def _tell_server(apply: Apply, kind: str, user: int, by: int, block: Block) -> None:
    """Only the blocked user's partition knows whether the account is remote."""
    account = USERS.get(apply, UserKey(user))
    if account is not None and is_remote(account):
        changes.for_servers(apply, kind, by, user, block.since_ms)


def block_gone(apply: Apply, source: int, message: BlockGone) -> None:
    user, other = message.user, message.other
    block = BLOCKS.get(apply, BlockKey(user, other))
    if block is None:
        return
    BLOCKS.delete(apply, BlockKey(user, other))
    if block.by_user:
        BLOCK_LIST.delete(apply, BlockListKey(user, block.version))
        _count(apply, user, -1)


def _put(apply: Apply, user: int, other: int, block: Block) -> None:
    """Write the block's row. Invariant: it exists exactly while at least one of the two blocks the other."""
    if block.by_user or block.by_other:
        BLOCKS.put(apply, BlockKey(user, other), block)
    else:
        BLOCKS.delete(apply, BlockKey(user, other))


def _count(apply: Apply, user: int, change: int) -> None:
    counts = COUNTS.get(apply, CountsKey(user))
    if counts is not None:  # without counts the account is being deleted
        counts = msgspec.structs.replace(counts, blocks=counts.blocks + change)
        COUNTS.put(apply, CountsKey(user), counts)


COMMANDS = {BlockUser: block_user, UnblockUser: unblock_user}
MESSAGES = {Blocked: blocked, Unblocked: unblocked, BlockGone: block_gone}
