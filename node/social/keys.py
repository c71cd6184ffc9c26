"""The keys of the rows that several modules use. `records.py` has their records. A row that belongs to one
feature is declared in its module, such as `moderation/removal_commands.py`.

Rows of one user are stored together (family USER_ROWS), so a command changes few pages. Rows that grow by
minted ids (posts, comments) have ranges of their own, so new ones share a page with their neighbours.

`kind` is the type of a row (`storage/keys.py` explains the encoding). Kinds below 0x20 belong to `cluster/`.
Each family has its own kinds, from 0x01 on; of USER_ROWS, `cluster/` uses those from 0x70 on.
"""

from typing import Final

from storage.keys import U16, U64, Bytes16, Descending, Hash, Id, Key, Text

USER_ROWS: Final = 0x40  # rows of a user, clustered: partition | 0x40 | user | kind | …
POST_ROWS: Final = 0x41  # rows of a post: partition | 0x41 | post | kind | …
INVITATION_ROWS: Final = 0x42  # the uses of an invitation: partition | 0x42 | invitation | kind | …

SITE_PARTITION: Final = 0  # holds the rows of the whole site that are not settings


# --- names and the directory ---------------------------------------------------------------------------
class NameKey(Key, kind=0x20):
    """Lives in the partition of the name's keyed hash, which is also the partition of a user who signed
    up with that name. Former names keep their rows (`accounts/username_commands.py`)."""

    partition: U16
    name: Text  # lower case


class HandleKey(Key, kind=0x28):
    """The accounts of other servers, in the partition of the handle's keyed hash."""

    partition: U16
    handle: Text  # `name@host`, in lower case


class RestingNameKey(Key, kind=0x22):
    """Names of deleted accounts, ordered by the end of their resting period."""

    partition: U16
    until_ms: U64
    name: Text


class DirectoryKey(Key, kind=0x21):
    """Public, active accounts of a partition, newest first."""

    partition: U16
    user: Descending


# --- accounts ------------------------------------------------------------------------------------------
class UserKey(Key, kind=0x01, family=USER_ROWS):
    user: Id


class CountsKey(Key, kind=0x02, family=USER_ROWS):
    user: Id


class CredentialKey(Key, kind=0x03, family=USER_ROWS):
    user: Id


class SessionKey(Key, kind=0x04, family=USER_ROWS):
    user: Id
    session: U64


class KnownAddressesKey(Key, kind=0x05, family=USER_ROWS):
    user: Id


class WaitingKey(Key, kind=0x50, family=USER_ROWS):
    """Accounts in the state `waiting` (`accounts/waiting_account_commands.py`)."""

    user: Id


class WaitingUntilKey(Key, kind=0x70):
    """Waiting accounts of a partition, ordered by the time at which they are deleted."""

    partition: U16
    until_ms: U64
    user: U64


# --- follows and blocks --------------------------------------------------------------------------------
class FollowerKey(Key, kind=0x10, family=USER_ROWS):
    """The edge itself, stored with its owner, the author."""

    author: Id
    viewer: U64


class FollowerListKey(Key, kind=0x11, family=USER_ROWS):
    author: Id
    version: Descending


class FollowRequestKey(Key, kind=0x12, family=USER_ROWS):
    author: Id
    viewer: U64


class FollowRequestListKey(Key, kind=0x13, family=USER_ROWS):
    author: Id
    version: Descending


class FollowingKey(Key, kind=0x14, family=USER_ROWS):
    """The viewer's copy of an edge, written only by messages from the author's partition."""

    viewer: Id
    author: U64


class FollowingListKey(Key, kind=0x15, family=USER_ROWS):
    viewer: Id
    version: Descending


class FollowingPackKey(Key, kind=0x16, family=USER_ROWS):
    """The granted authors again, up to PACK_AUTHORS_MAX in a row: the first rows that a feed page reads."""

    viewer: Id
    pack: U16


class BlockKey(Key, kind=0x17, family=USER_ROWS):
    """One row for both directions, stored in both partitions, so that one read decides access."""

    user: Id
    other: U64


class BlockListKey(Key, kind=0x18, family=USER_ROWS):
    """The blocks that the user made, newest first."""

    user: Id
    version: Descending


class CloseFriendKey(Key, kind=0x19, family=USER_ROWS):
    """Followers whom the author chose as close friends. Only the author knows them."""

    author: Id
    viewer: U64


class MuteKey(Key, kind=0x1A, family=USER_ROWS):
    """People whom the viewer muted. Only the viewer knows them."""

    viewer: Id
    other: U64


class MutedByKey(Key, kind=0x1B, family=USER_ROWS):
    """The other end of a mute, so that the deletion of the muted account removes it. Nobody sees it."""

    user: Id
    viewer: U64


# --- posts, timelines, likes, comments -----------------------------------------------------------------
class PostKey(Key, kind=0x24):
    post: Id


class TimelineHeadKey(Key, kind=0x25):
    """An author's newest published post; compact, because a feed page reads one per followed author."""

    author: Id


class TimelineKey(Key, kind=0x20, family=USER_ROWS):
    """An author's published posts, newest first. `published` is an id minted at publication: unique."""

    author: Id
    published: Descending


class UnfinishedKey(Key, kind=0x21, family=USER_ROWS):
    """An author's posts that are pending, processing or failed, newest first."""

    author: Id
    post: Descending


class GridKey(Key, kind=0x22, family=USER_ROWS):
    """An author's posts, the latest first by their own dates (`grids.py`)."""

    author: Id
    at_ms: Descending
    post: Descending


class GridStartKey(Key, kind=0x2F):
    partition: U16


class DraftKey(Key, kind=0x23, family=USER_ROWS):
    """An author's drafts and scheduled posts, newest first."""

    author: Id
    post: Descending


class ScheduledKey(Key, kind=0x2E):
    """Drafts with a time at which they are published, ordered by it."""

    partition: U16
    at_ms: U64
    post: U64


class ImportKey(Key, kind=0x56, family=USER_ROWS):
    """An author's imported posts, by the marks of what they were made from (`imports/commands.py`)."""

    author: Id
    mark: Bytes16


class LikeKey(Key, kind=0x01, family=POST_ROWS):
    post: Id
    user: U64


class LikeListKey(Key, kind=0x02, family=POST_ROWS):
    post: Id
    version: Descending


class CommentKey(Key, kind=0x03, family=POST_ROWS):
    post: Id
    comment: Descending


class HeldCommentKey(Key, kind=0x40, family=POST_ROWS):
    """Comments that moderators hid or removed (`posts/held_comment_commands.py`)."""

    post: Id
    comment: Descending


class CommentAudienceKey(Key, kind=0x28, family=POST_ROWS):
    """Comments that were not written for everyone, also held ones. Only from `Level.VERSION_1_1` on."""

    post: Id
    comment: U64


class CommentPostKey(Key, kind=0x26):
    """Maps a comment's id to its post (both live in the post's partition)."""

    comment: Id


class ApiKeyKey(Key, kind=0x48, family=USER_ROWS):
    user: Id
    key: U64


class LikeGivenKey(Key, kind=0x30, family=USER_ROWS):
    viewer: Id
    post: U64


class CommentMadeKey(Key, kind=0x31, family=USER_ROWS):
    viewer: Id
    comment: U64


# --- media and jobs, in the owner's partition ----------------------------------------------------------
class MediaKey(Key, kind=0x28, family=USER_ROWS):
    owner: Id
    media: U64


class UploadExpiryKey(Key, kind=0x29):
    """Promised uploads that have not arrived, ordered by expiry."""

    partition: U16
    expires_ms: U64
    media: U64


class JobKey(Key, kind=0x2A):
    """A medium to be processed: one job per medium."""

    media: Id


class JobDueKey(Key, kind=0x2B):
    partition: U16
    due_ms: U64
    media: U64


class WaitingMediaKey(Key, kind=0x79):
    """Imported media that get their jobs later, so that new uploads need not wait for them."""

    partition: U16
    media: U64


class FailedJobKey(Key, kind=0x2C):
    """Jobs without tries left: dead letters for `heliograph media failed`."""

    partition: U16
    media: U64


class EncodingKey(Key, kind=0x3C):
    """Videos of which something is still to be made, oldest first."""

    partition: U16
    media: U64


class FailedEncodingKey(Key, kind=0x3F):
    """Encodings that failed. Each has a row under `FailedJobKey`, too."""

    partition: U16
    media: U64


class VideoPieceKey(Key, kind=0x3D):
    """A finished piece of a step of an encoding."""

    media: Id
    step: U16
    piece: U16


# --- blobs, in the partition of their hash -------------------------------------------------------------
class BlobKey(Key, kind=0x30):
    partition: U16
    hash: Hash


class BlobReferenceKey(Key, kind=0x31):
    partition: U16
    hash: Hash
    media: U64


class ReservationKey(Key, kind=0x32):
    partition: U16
    hash: Hash
    reservation: U64


class UnconfirmedReferenceKey(Key, kind=0x33):
    """References that no `Keep` has confirmed yet, by age: deleted after a day."""

    partition: U16
    since_ms: U64
    hash: Hash
    media: U64


class CdnKey(Key, kind=0x43):
    partition: U16


class PurgeKey(Key, kind=0x45):
    """A file that is not public any more, and that a CDN may still have."""

    partition: U16
    since_ms: U64
    hash: Hash


class IdleBlobKey(Key, kind=0x34):
    """Blobs without a reference, ordered by the time of losing the last one: deleted after a day."""

    partition: U16
    since_ms: U64
    hash: Hash


class ObjectKey(Key, kind=0x36):
    """Blobs that have an object in a bucket."""

    partition: U16
    hash: Hash


class LooseObjectKey(Key, kind=0x37):
    """Objects that are being uploaded, or must be deleted."""

    partition: U16
    hash: Hash
    lineage: U64
    number: U64


class ObjectTotalKey(Key, kind=0x3B):
    partition: U16
    bucket: U64
    is_original: U16


class PartListKey(Key, kind=0x35):
    """Blobs that are stored as parts."""

    partition: U16
    hash: Hash


# --- other servers ---------------------------------------------------------------------------------------
class RemoteObjectKey(Key, kind=0x49):
    """The origin of a post, comment or message."""

    partition: U16
    item: U64
