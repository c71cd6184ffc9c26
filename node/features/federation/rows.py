"""What is stored about other servers, besides the usual rows of accounts, posts and comments.

Apply has no hooks, so these rows outlive what they describe until they expire. Meanwhile they are tombstones:
an object that is known, and whose item is missing, is not stored again.
"""

from typing import Final

import msgspec

from node.social.keys import RemoteObjectKey
from node.social.published_texts import Unreviewed
from storage.ids import partition_of
from storage.keys import U16, U64, Bytes16, Key, Text
from storage.records import Codec
from storage.rows import Reader, Table

SITE_ACTOR: Final = 0  # in place of a user's id: the site itself, which signs fetches and reports

# The kinds of things that have an id on another server.
ACTOR: Final = "actor"
POST: Final = "post"
COMMENT: Final = "comment"
MESSAGE: Final = "message"
FOLLOW: Final = "follow"
LIKE: Final = "like"
REPOST: Final = "repost"
BLOCK: Final = "block"
MOVE: Final = "move"  # its author is the new account
GONE: Final = "gone"  # deleted by its author, maybe before it arrived


class _Record(msgspec.Struct, frozen=True, omit_defaults=True):
    pass


class Mark(msgspec.Struct, array_like=True, frozen=True):
    """The keyed hash of a URL, which is too long for a key, and the partition that follows from it."""

    partition: int
    digest: bytes


class KnownKey(Key, kind=0x47):
    """Finds what a URL names. The row is in the partition of the mark, and also in that of the item, where it
    makes the item unique."""

    partition: U16
    digest: Bytes16


class Known(_Record, frozen=True):
    kind: str
    author: int
    at_ms: int
    # What it became here, and the conversation or post that contains it, or 0. A direct note becomes one
    # message per recipient. Of a like, follow, repost or block: its target.
    items: tuple[tuple[int, int], ...] = ()


class RemoteAccountKey(Key, kind=0x48):
    partition: U16
    user: U64


class PublicKey(msgspec.Struct, array_like=True, frozen=True):
    id: str
    pem: str


class RemoteAccount(_Record, frozen=True):
    actor: str
    inbox: str
    keys: tuple[PublicKey, ...] = ()
    shared_inbox: str = ""
    outbox: str = ""
    followers: str = ""
    page: str = ""  # for people; empty while its server has suspended it
    aliases: tuple[str, ...] = ()  # actors that may move to this one
    moved_to: str = ""
    # The state machine sets the rest.
    moved_ms: int = 0
    fetched_ms: int = 0
    marks: tuple[Mark, ...] = ()  # of the actor, then of its keys, then of `other_handle`
    handle: Unreviewed = ""
    handle_partition: int = 0
    # From level 11 on:
    updated_ms: int = 0  # by the clock of its server; older updates are ignored
    other_handle: Unreviewed = ""  # `name@server`, if `handle` has another domain


class RemoteObject(_Record, frozen=True):
    kind: str
    url: str
    mark: Mark
    author: int
    updated_ms: int  # by the clock of its server; older updates are ignored
    page: str = ""  # for people
    replies: str = ""  # a collection
    within: int = 0  # the post of a comment, the conversation of a message
    is_saved: bool = False  # by a member, so it never expires


class RemoteFollowerKey(Key, kind=0x4A):
    """Remote accounts that follow a local one, once did or asked to, or have got, fetched or answered
    something of it: their servers know the account."""

    partition: U16
    author: U64
    viewer: U64


class RemoteFollower(_Record, frozen=True):
    follow: str  # the id of the latest `Follow`, which the answer embeds; empty if there was none
    actor: str
    inbox: str  # the shared one, if the server has one
    at_ms: int  # its server may have the posts and comments up to this time


class LocalActorKey(Key, kind=0x4B):
    partition: U16
    user: U64  # or SITE_ACTOR


class LocalActor(_Record, frozen=True):
    public_key: str = ""  # PEM
    sealed_key: bytes = b""  # the private one (`actor_keys.py`)
    aliases: tuple[str, ...] = ()  # actors that may move to this one
    moved_to: str = ""
    moved_ms: int = 0


class DeletionsKey(Key, kind=0x4C):
    """Local posts and comments for which a `Delete` was sent. Other servers never accept that id again, so an
    item that is shown again has the number of its deletions in its id."""

    partition: U16
    item: U64


class Deletions(_Record, frozen=True):
    offsets: tuple[int, ...]  # of the latest ones, in the change stream
    at_ms: int
    earlier: int = 0  # the number of the others


class ServerRuleKey(Key, kind=0x4D):
    """In SITE_PARTITION. A rule includes subdomains, unless they have their own."""

    partition: U16
    domain: Text


class ServerRule(_Record, frozen=True):
    level: str  # "allow" | "limit" | "block"; "none" only has the two switches
    rejects_media: bool = False
    rejects_reports: bool = False
    comment: str = ""
    since_ms: int = 0


KNOWN: Final = Table(KnownKey, Codec(Known))
REMOTE_ACCOUNTS: Final = Table(RemoteAccountKey, Codec(RemoteAccount))
REMOTE_OBJECTS: Final = Table(RemoteObjectKey, Codec(RemoteObject))
REMOTE_FOLLOWERS: Final = Table(RemoteFollowerKey, Codec(RemoteFollower))
LOCAL_ACTORS: Final = Table(LocalActorKey, Codec(LocalActor))
DELETIONS: Final = Table(DeletionsKey, Codec(Deletions))
SERVER_RULES: Final = Table(ServerRuleKey, Codec(ServerRule))
NO_ACTOR: Final = LocalActor()


def known(rows: Reader, mark: Mark) -> Known | None:
    return KNOWN.get(rows, KnownKey(mark.partition, mark.digest))


def remote_account(rows: Reader, user: int) -> RemoteAccount | None:
    return REMOTE_ACCOUNTS.get(rows, RemoteAccountKey(partition_of(user), user))


def remote_object(rows: Reader, item: int) -> RemoteObject | None:
    return REMOTE_OBJECTS.get(rows, RemoteObjectKey(partition_of(item), item))


def local_actor(rows: Reader, user: int) -> LocalActor:
    return LOCAL_ACTORS.get(rows, LocalActorKey(partition_of(user), user)) or NO_ACTOR


def generation(rows: Reader, item: int) -> int:
    deletions = DELETIONS.get(rows, DeletionsKey(partition_of(item), item))
    return deletions.earlier + len(deletions.offsets) if deletions else 0
