"""The records of a partition's change stream, with their encoding.

Caches, the search index, live events and push notifications follow these records. Each names what happened,
and the ids of the rows that hold everything else; a reader of the stream checks access when it uses them.
The rows may have changed again since, or be gone.

The types are open: a node skips those that it does not know (`Unknown`). From feature level
Level.CONVERSATIONS on, every member does so; before, only the first four types are written.
"""

from collections.abc import Iterable, Iterator
from typing import Final

import msgspec

from cluster.partition.apply import Apply
from cluster.partition.change_stream import StreamRecord
from node.social.feature_levels import Level
from storage.records import encode_stored


class Published(msgspec.Struct, array_like=True, frozen=True, tag=1):
    """A post became complete: its place in the author's timeline is `published`."""

    author: int
    post: int
    published: int


class Withdrawn(msgspec.Struct, array_like=True, frozen=True, tag=2):
    """A published post was deleted or hidden: its place `published` is empty. Nobody sees its likes and
    comments either; they get no records of their own, and after `Returned` they are there again."""

    author: int
    post: int
    published: int


class Restricted(msgspec.Struct, array_like=True, frozen=True, tag=3):
    """Who may see the author's timeline changed (private or public, a block, suspension, deletion)."""

    author: int


class Returned(msgspec.Struct, array_like=True, frozen=True, tag=4):
    """A post that was hidden is shown again, at its earlier place. Only from feature level 6 on."""

    author: int
    post: int
    published: int


class Edited(msgspec.Struct, array_like=True, frozen=True, tag=5):
    """A published post was changed: its texts, its media, who may see it, or whether it is sensitive. Also
    written when an imported post, which is in no timeline, appears or disappears."""

    author: int
    post: int


class ProfileChanged(msgspec.Struct, array_like=True, frozen=True, tag=6):
    """The names, the biography or the picture of an account changed, or the account is new."""

    user: int


class Liked(msgspec.Struct, array_like=True, frozen=True, tag=7):
    author: int
    post: int
    user: int
    version: int  # of the like


class Unliked(msgspec.Struct, array_like=True, frozen=True, tag=8):
    author: int
    post: int
    user: int


class Commented(msgspec.Struct, array_like=True, frozen=True, tag=9):
    author: int  # of the post
    post: int
    comment: int
    user: int


class CommentWithdrawn(msgspec.Struct, array_like=True, frozen=True, tag=10):
    """A comment was deleted or hidden. If moderators show it again, `Commented` follows."""

    author: int  # of the post
    post: int
    comment: int
    user: int


class CommentEdited(msgspec.Struct, array_like=True, frozen=True, tag=1310):
    post: int
    comment: int


class Followed(msgspec.Struct, array_like=True, frozen=True, tag=11):
    """A new follower, a new request, or a request that was accepted."""

    author: int
    viewer: int
    granted: bool  # False: the author must accept the request first


class Unfollowed(msgspec.Struct, array_like=True, frozen=True, tag=12):
    """A follow or a request ended, by either of the two, a block, or the deletion of an account."""

    author: int
    viewer: int


class MessageSent(msgspec.Struct, array_like=True, frozen=True, tag=35):
    """The row of the conversation names its members (`conversation_rows.py`)."""

    conversation: int
    message: int
    sender: int


class MessageWithdrawn(msgspec.Struct, array_like=True, frozen=True, tag=36):
    """The content of a message was deleted, or moderators removed or restored it."""

    conversation: int
    message: int


class MessagesRead(msgspec.Struct, array_like=True, frozen=True, tag=37):
    conversation: int
    user: int
    number: int  # of the last message that was read


class ConversationChanged(msgspec.Struct, array_like=True, frozen=True, tag=38):
    """Something changed that all members see, such as the name, the members, or who has accepted."""

    conversation: int


class ConversationArranged(msgspec.Struct, array_like=True, frozen=True, tag=39):
    """A member declined, muted or cleared the conversation, which the others must not learn."""

    conversation: int
    user: int


class MessageChanged(msgspec.Struct, array_like=True, frozen=True, tag=42):
    """A message was edited, liked or covered, which concerns only the members who can read it."""

    conversation: int
    message: int
    liker: int = 0  # who set or removed a like


class Notified(msgspec.Struct, array_like=True, frozen=True, tag=40):
    """There is a new notification, apart from likes, comments and follows."""

    user: int
    notification: int


class NotificationsRead(msgspec.Struct, array_like=True, frozen=True, tag=41):
    """The user has read notifications on one of their devices."""

    user: int


class AudienceNarrowed(msgspec.Struct, array_like=True, frozen=True, tag=20):
    """Some people who could see a published post cannot see it any more."""

    author: int
    post: int
    before: str  # its audience until then, one of `audiences.AUDIENCES`


class StoryPublished(msgspec.Struct, array_like=True, frozen=True, tag=30):
    author: int
    story: int


class StoryWithdrawn(msgspec.Struct, array_like=True, frozen=True, tag=31):
    """A story is over, was deleted or hidden."""

    author: int
    story: int


class Posted(msgspec.Struct, array_like=True, frozen=True, tag=45):
    """A post was created. `Published` follows when its media are ready, unless checks hold it back."""

    author: int
    post: int


class PostGone(msgspec.Struct, array_like=True, frozen=True, tag=46):
    """A published post was deleted or hidden, with what decided until then who could see it."""

    author: int
    post: int
    audience: str  # one of `audiences.AUDIENCES`
    closed: bool  # only accepted followers saw the author's posts


class AccountDeleted(msgspec.Struct, array_like=True, frozen=True, tag=47):
    """Its posts get no `PostGone`."""

    user: int


class Reported(msgspec.Struct, array_like=True, frozen=True, tag=48):
    """Somebody reported something, or a check has found it: the fields are those of `cases.CaseReportKey`."""

    case: int
    by: int
    source: int
    item: int


class ForServers(msgspec.Struct, array_like=True, frozen=True, tag=1960):
    """Something that other servers must learn, and that no other record shows. Only from level 9 on."""

    kind: str  # `federation/delivery/activities.py` has them all
    user: int  # the local account that acts
    other: int = 0  # an account, a post or a comment
    number: int = 0  # by kind: what tells a like, repost or block from earlier ones, a further id, or a flag
    text: str = ""  # of a report; the id of a refused follow; the audience of a comment's post
    reposters: tuple[int, ...] = ()  # from rows that are about to end: who spread a post, or who wrote it


class VectorChanged(msgspec.Struct, array_like=True, frozen=True, tag=2974):
    """A medium got or lost its vector (`picture_vectors.py`). Only from level 12 on."""

    owner: int
    media: int
    posts: tuple[int, ...]  # that show the medium, or did so until now


class Unknown(msgspec.Struct, frozen=True):
    """A record of a type that this version of the program does not know."""

    tag: int


TimelineChange = Published | Withdrawn | Restricted | Returned
Change = (
    TimelineChange
    | Edited
    | ProfileChanged
    | Liked
    | Unliked
    | Commented
    | CommentWithdrawn
    | CommentEdited
    | Followed
    | Unfollowed
    | MessageSent
    | MessageWithdrawn
    | MessagesRead
    | ConversationChanged
    | ConversationArranged
    | MessageChanged
    | StoryPublished
    | StoryWithdrawn
    | Notified
    | NotificationsRead
    | AudienceNarrowed
    | Posted
    | PostGone
    | AccountDeleted
    | Reported
    | ForServers
    | VectorChanged
)

# Topics need these; `PostGone` is also a live event.
_FOR_TOPICS: Final = (Posted, PostGone, AccountDeleted, Reported)

_decode: Final = msgspec.msgpack.Decoder(Change).decode
_decode_fields: Final = msgspec.msgpack.Decoder(list[msgspec.Raw]).decode
_decode_tag: Final = msgspec.msgpack.Decoder(int).decode
_TAGS: Final = frozenset(type_.__struct_config__.tag for type_ in Change.__args__)


def encode(change: Change) -> bytes:
    return encode_stored(change)


def decode(data: bytes) -> Change | Unknown:
    """Decode a record. Raises msgspec.DecodeError, which means a bug: the stream has passed its checksums."""
    try:
        change: Change = _decode(data)
    except msgspec.ValidationError:
        tag = _decode_tag(_decode_fields(data)[0])
        if tag in _TAGS:
            raise
        return Unknown(tag)
    return change


def decode_all(records: Iterable[StreamRecord]) -> Iterator[Change | Unknown]:
    for record in records:
        yield decode(record.body)


def announce(apply: Apply, change: Change) -> None:
    """Add a record of a type that older versions of the program cannot decode."""
    if apply.level >= (Level.TOPICS if isinstance(change, _FOR_TOPICS) else Level.CONVERSATIONS):
        apply.publish(encode_stored(change))


def announce_to_some_members(apply: Apply, change: ConversationArranged | MessageChanged) -> None:
    """Add the record. Lower levels have only `ConversationChanged`, which all members get."""
    announce(apply, change if apply.level >= Level.VERSION_1_2 else ConversationChanged(change.conversation))


def for_servers(
    apply: Apply, kind: str, user: int, other: int = 0, number: int = 0, text: str = "",
    reposters: tuple[int, ...] = (),
) -> None:  # fmt: skip
    if apply.level >= Level.STRICT:
        apply.publish(encode_stored(ForServers(kind, user, other, number, text, reposters)))
