"""Stored notifications: events that no list in the recipient's partition shows.

Likes, comments and follows are not stored a second time: `notifications/reads.py` merges them from their
lists. Everything else is a row of its own, which `notify` creates from any partition:

    stored_notifications.notify(apply, to=author, kind="mention", by=user, post=post, subject=comment)

`subject` is the comment, story or message that the notification is about. Readers take its text from there,
so a deleted comment leaves no copy; `text` is only for what has no row. Whoever may not see the post any more
does not see the notification either. `withdraw` deletes those about a subject that is deleted.
"""

from collections.abc import Callable
from typing import Any, Final, Literal, get_args

import msgspec

from cluster.partition.apply import Apply
from node.social import changes
from node.social.feature_levels import Level
from node.social.keys import USER_ROWS, BlockKey, CountsKey, FollowingKey, MuteKey
from node.social.moderator_news import NewsKind
from node.social.records import BLOCKS, COUNTS, FOLLOWING, MUTES
from node.social.state_machine import encode
from storage.ids import partition_of, time_of
from storage.keys import Descending, Id, Key
from storage.records import Codec
from storage.rows import Table

STORED_MAX: Final = 300  # per user; the oldest are deleted
LIFE_MS: Final = 90 * 24 * 3600 * 1000  # nobody looks for older ones
DELETED_AT_ONCE: Final = 4  # of those that are too old, per new one: more than one, so that none stay
TEXT_MAX: Final = 200  # characters; longer texts are cut

LaterKind = Literal[  # only from Level.STRICT on
    "album_invited", "album_uninvited", "album_photos", "album_photo_removed", "album_deleted",
    "album_taken_down", "guest_photos", "event_moved", "seats_taken_back", "seats_expired", "message_request",
    "group_added", "group_removed", "role_user", "role_moderator", "role_admin", "unsuspended",
    "decision_undone", "application_approved", "first_message", "quota_changed",
    "backup_failed", "certificate_failed", "bucket_failed", "cdn_failed", "original_ready",
]  # fmt: skip
# These kinds exist from Level.VERSION_1_2 on, and are impersonal and replacing.
Version12Kind = Literal[
    "album_consent", "event_reminder", "membership_requested", "membership_granted", "access_ending",
    "contest_results", "contest_corrected", "contest_disqualified",
]  # fmt: skip
OpeningKind = Literal["contest_entries_open", "contest_voting_open"]  # impersonal and replacing, too
StoredKind = Literal[
    "accepted",
    "mention",
    "reply",
    "share",
    "tag",
    "tag_request",
    "comment_like",
    "repost",
    "story_reaction",
    "story_reply",
    "seats_offered",
    "event_cancelled",
    "site_opened",  # only from Level.VERSION_1_4 on
    "site_is_copy",  # only from Level.VERSION_1_1 on
    "private_reply",  # from the same level on: a message of another server in place of a comment
    "album_guest_photos",  # from the same level on
    "seats_booked", "seats_returned", "draw_lost",  # from the same level on
    LaterKind,
    NewsKind,  # only from Level.VERSION_1_2 on
    Version12Kind,
    "album_declined", "event_declined", "event_hidden", "event_restored",  # only from Level.VERSION_1_4 on
    "cluster_failed",  # only from Level.VERSION_1_3 on, like the next
    "album_offered", "event_offered", "album_accepted", "event_accepted", "album_taken_over",
    "event_taken_over",
    OpeningKind,
]  # fmt: skip
# Nobody is named as having acted: `by` is stored as 0, after blocks and mutes were checked.
IMPERSONAL: Final = (
    *("seats_offered", "event_cancelled", "event_moved", "seats_taken_back", "seats_expired", "guest_photos"),
    *("album_deleted", "album_taken_down", "role_user", "role_moderator", "role_admin", "unsuspended"),
    *("decision_undone", "application_approved", "quota_changed", "album_uninvited", "album_photo_removed"),
    *("group_added", "group_removed", "backup_failed", "certificate_failed", "bucket_failed", "cdn_failed"),
    *("original_ready", "site_is_copy", "album_guest_photos", "seats_booked", "seats_returned", "draw_lost"),
    "site_opened",
    *get_args(NewsKind),
    *get_args(Version12Kind),
    *("cluster_failed", "album_taken_over", "event_taken_over", "event_hidden", "event_restored"),
    *get_args(OpeningKind),
)
# A new one replaces that of the same kind, person and subject.
REPLACING: Final = frozenset(
    ("album_invited", "album_uninvited", "album_photos", "album_photo_removed", "guest_photos", "event_moved")
) | {"album_guest_photos", "seats_booked", "seats_returned", *get_args(Version12Kind), *get_args(OpeningKind)}
_LATER: Final = frozenset(get_args(LaterKind))
ACCEPTED: Final = "accepted"  # a follow request


class StoredNotificationKey(Key, kind=0x6A, family=USER_ROWS):
    """A user's stored notifications, newest first."""

    user: Id
    notification: Descending


class ReadStateKey(Key, kind=0x6B, family=USER_ROWS):
    user: Id


class StoredNotification(msgspec.Struct, array_like=True, frozen=True):
    kind: str  # `StoredKind`
    by: int  # the user who acted
    post: int  # 0: none
    subject: int  # the comment, story or message; 0: none
    text: str


class ReadState(msgspec.Struct, frozen=True, omit_defaults=True):
    """The notifications that the user has read on any device. A map, so that fields can be added."""

    stored: int = 0  # the number of rows in `STORED_NOTIFICATIONS`
    up_to: int = 0  # the newest notification that was read
    by_person: tuple[tuple[int, int], ...] = ()  # (user, newest read notification of this user), if newer


STORED_NOTIFICATIONS: Final = Table(StoredNotificationKey, Codec(StoredNotification))
READ_STATES: Final = Table(ReadStateKey, Codec(ReadState))


class Notify(msgspec.Struct, array_like=True, frozen=True, tag=830):
    """Sent to the recipient's partition."""

    user: int
    kind: str
    by: int
    post: int
    subject: int
    text: str


class Withdraw(msgspec.Struct, array_like=True, frozen=True, tag=831):
    """Sent to the recipient's partition: the subject, or the post with this id, no longer exists."""

    user: int
    subject: int


class Retract(msgspec.Struct, array_like=True, frozen=True, tag=1303):
    """Sent to the recipient's partition: `by` has taken back what the notification is about."""

    user: int
    kind: str
    by: int
    subject: int  # or the post


def notify(
    apply: Apply, to: int, kind: StoredKind, *, by: int, post: int = 0, subject: int = 0, text: str = ""
) -> None:
    """Notify a user, unless the recipient's partition knows a reason against it. Does nothing below
    the level of its kind."""
    if apply.level < Level.VERSION_1_2 and kind in get_args(Version12Kind):
        return
    if apply.level >= (Level.STRICT if kind in _LATER else Level.CONVERSATIONS) and to != by:
        message = Notify(to, kind, by, post, subject, text[:TEXT_MAX])
        apply.send(partition_of(to), encode(message))


def withdraw(apply: Apply, to: int, subject: int) -> None:
    """Delete the user's notifications about a post, comment, story or message that is being deleted."""
    if apply.level >= Level.CONVERSATIONS:
        apply.send(partition_of(to), encode(Withdraw(to, subject)))


def retract(apply: Apply, to: int, kind: StoredKind, *, by: int, subject: int) -> None:
    """Delete the notification about one like or repost. Only from Level.STRICT on."""
    apply.send(partition_of(to), encode(Retract(to, kind, by, subject)))


def notified(apply: Apply, _: int, message: Notify) -> None:
    user, by = message.user, message.by
    if not COUNTS.has(apply, CountsKey(user)) or BLOCKS.has(apply, BlockKey(user, by)):
        return
    if MUTES.has(apply, MuteKey(user, by)):
        return
    if message.kind == ACCEPTED:  # the edge may have ended since, or the user may follow too many
        edge = FOLLOWING.get(apply, FollowingKey(user, by))
        if edge is None or not edge.granted:
            return
        _delete_where(apply, user, lambda stored: stored.kind == ACCEPTED and stored.by == by)
    by = 0 if message.kind in IMPERSONAL else by
    if message.kind in REPLACING:
        same = (message.kind, by, message.subject)
        _delete_where(apply, user, lambda stored: (stored.kind, stored.by, stored.subject) == same)
    state = READ_STATES.get(apply, ReadStateKey(user)) or ReadState()
    deleted = _delete_oldest(apply, user, state.stored)
    place = apply.mint()
    row = StoredNotification(message.kind, by, message.post, message.subject, message.text)
    STORED_NOTIFICATIONS.put(apply, StoredNotificationKey(user, place), row)
    state = msgspec.structs.replace(state, stored=state.stored + 1 - deleted)
    READ_STATES.put(apply, ReadStateKey(user), state)
    changes.announce(apply, changes.Notified(user, place))


def has_unread(apply: Apply, user: int, kind: StoredKind, subject: int, since_ms: int) -> bool:
    """Return whether an impersonal notification since that time is unread, in its recipient's partition."""
    state = READ_STATES.get(apply, ReadStateKey(user)) or ReadState()
    read = max(state.up_to, dict(state.by_person).get(user, 0))
    for key, stored in STORED_NOTIFICATIONS.scan(apply, user):
        if key.notification <= read or time_of(key.notification) < since_ms:
            break
        if (stored.kind, stored.subject) == (kind, subject):
            return True
    return False


def withdrawn(apply: Apply, _: int, message: Withdraw) -> None:
    _delete_where(apply, message.user, lambda stored: message.subject in (stored.subject, stored.post))


def retracted(apply: Apply, _: int, message: Retract) -> None:
    meant = (message.kind, message.by, message.subject)
    _delete_where(
        apply, message.user, lambda stored: (stored.kind, stored.by, stored.subject or stored.post) == meant
    )


def forget(apply: Apply, user: int, kinds: tuple[StoredKind, ...], subject: int) -> None:
    """Delete notifications about a subject, in the partition of their recipient."""
    _delete_where(apply, user, lambda stored: stored.kind in kinds and stored.subject == subject)


def forget_accepted(apply: Apply, viewer: int, author: int) -> None:
    """The viewer no longer follows the author."""
    _delete_where(apply, viewer, lambda stored: stored.kind == ACCEPTED and stored.by == author)


def clear(apply: Apply, user: int) -> None:
    """Delete the rows of a deleted account."""
    _delete_where(apply, user, lambda _: True)
    if READ_STATES.has(apply, ReadStateKey(user)):
        READ_STATES.delete(apply, ReadStateKey(user))


def _delete_where(apply: Apply, user: int, is_meant: Callable[[StoredNotification], bool]) -> None:
    state = READ_STATES.get(apply, ReadStateKey(user))
    if state is None or not state.stored:
        return
    keys = [key for key, stored in STORED_NOTIFICATIONS.scan(apply, user) if is_meant(stored)]
    for key in keys:
        STORED_NOTIFICATIONS.delete(apply, key)
    if keys:
        state = msgspec.structs.replace(state, stored=state.stored - len(keys))
        READ_STATES.put(apply, ReadStateKey(user), state)


def _delete_oldest(apply: Apply, user: int, stored: int) -> int:
    """Make room for one more, and return how many were deleted."""
    too_many = stored + 1 - STORED_MAX
    keys: list[StoredNotificationKey] = []
    if stored:
        for key, _ in STORED_NOTIFICATIONS.scan(apply, user, reverse=True):
            is_old = time_of(key.notification) < apply.now - LIFE_MS
            if len(keys) == DELETED_AT_ONCE or not (is_old or len(keys) < too_many):
                break
            keys.append(key)
    for key in keys:
        STORED_NOTIFICATIONS.delete(apply, key)
    return len(keys)


_Functions = dict[type, Callable[..., Any]]
MESSAGES: Final[_Functions] = {Notify: notified, Withdraw: withdrawn, Retract: retracted}
