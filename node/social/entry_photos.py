"""Links posts to the contests in which they are entered (`node/features/contests/`).

The photo of an entry is a private upload. It is locked, because sharing it would reveal its author to the
judges, and an edit would change the entry after the deadline.
"""

from typing import Final

import msgspec

from cluster.partition.apply import Apply
from cluster.partition.commands import Refused
from node.social.feature_levels import Level
from node.social.keys import POST_ROWS, UserKey
from node.social.records import USERS, Media
from node.social.state_machine import encode
from storage.ids import partition_of
from storage.keys import Id, Key
from storage.records import Codec
from storage.rows import Reader, Table

LOCKED: Final = "this photo was uploaded for a contest, so it cannot be edited or shared; upload it again"


class EnteredPostKey(Key, kind=0x24, family=POST_ROWS):
    post: Id


class ReportedEntryKey(Key, kind=0x25, family=POST_ROWS):
    post: Id


class EntryTexts(msgspec.Struct, frozen=True):
    title: str
    description: str

    def as_caption(self, caption: str = "") -> str:
        """Return the caption of a photo that outlasts its contest. Apply functions use this, so its result
        must never change."""
        return "\n\n".join(filter(None, (caption, self.title, self.description)))


class ReportedEntry(msgspec.Struct, frozen=True, omit_defaults=True):
    texts: EntryTexts  # at the time of the latest report
    judges: tuple[tuple[int, str], ...] = ()  # who reported it, with the category


ENTERED_POSTS: Final = Table(EnteredPostKey, Codec(int))  # the contest; 0 until it has accepted the entry
REPORTED_ENTRIES: Final = Table(ReportedEntryKey, Codec(ReportedEntry))


class EntryPhotoGone(msgspec.Struct, array_like=True, frozen=True, tag=2950):
    """Sent to the contest's partition: the post was deleted."""

    contest: int
    author: int
    post: int


def entered_in(rows: Reader, post_id: int) -> int:
    """Return the contest in which the post is entered, or 0."""
    return ENTERED_POSTS.get(rows, EnteredPostKey(post_id)) or 0


def is_locked(rows: Reader, post_id: int) -> bool:
    return ENTERED_POSTS.has(rows, EnteredPostKey(post_id))


def require_unlocked(rows: Reader, post_id: int) -> None:
    """Raises Refused `conflict`."""
    if is_locked(rows, post_id):
        raise Refused("conflict", LOCKED)


def require_unlocked_medium(rows: Reader, medium: Media) -> None:
    """Raises Refused `conflict`."""
    if len(medium.posts) == 1:  # a locked medium never gets a second post
        require_unlocked(rows, medium.posts[0])


def reported_texts(rows: Reader, post_id: int) -> EntryTexts | None:
    reported = REPORTED_ENTRIES.get(rows, ReportedEntryKey(post_id))
    return reported.texts if reported else None


def _is_leaving(apply: Apply, author: int) -> bool:
    account = USERS.get(apply, UserKey(author)) if apply.level >= Level.VERSION_1_3 else None
    return account is not None and account.state == "deleted"


def forget_post(apply: Apply, author: int, post_id: int) -> None:
    """Withdraw the entry of a deleted post. The seasons of a deleted account remove its entries themselves,
    because they keep its places."""
    if (contest := entered_in(apply, post_id)) and not _is_leaving(apply, author):
        apply.send(partition_of(contest), encode(EntryPhotoGone(contest, author, post_id)))
    if is_locked(apply, post_id):
        ENTERED_POSTS.delete(apply, EnteredPostKey(post_id))
    if reported_texts(apply, post_id):
        REPORTED_ENTRIES.delete(apply, ReportedEntryKey(post_id))
