"""Notifications, newest first: new followers, likes and comments on one's photos, removals by admins,
archives that are ready, and everything that `social/stored_notifications.py` stores. A pure read.

Most notifications are merged like a feed, not stored. Their sources already lie in the user's own partition,
in lists ordered by minted ids: the followers, and the likes and comments of each post. So a withdrawn like
also withdraws its notification. `social/reaction_spans.py` tells which posts have reactions.
"""

import heapq
from collections.abc import Callable, Iterable, Iterator, Sequence
from itertools import count
from typing import Any, Final, Literal, NamedTuple, cast, get_args

from cluster.row_cache.exactness import exactness
from cluster.row_cache.read_ahead import first_rows
from node.features.album_access.reaction_rows import noticed_uploads
from node.features.album_access.reads import find_open_post, open_comment
from node.features.album_access.rows import ALBUMS, may_see, stored_album
from node.features.archives.commands import ARCHIVE_NEWS
from node.features.booking.rows import BOOKING_EVENTS, EventKey
from node.features.contests.access import find_contest, unchecked_contest
from node.features.contests.opening_commands import present_opening
from node.features.contests.reads import best_award
from node.features.contests.rows import Award
from node.features.copies.reads import is_copy
from node.features.messages.reads import find_readable
from node.features.moderation.decision_commands import NOTICES, find_notice
from node.features.moderation.decision_messages import NO_REASON, shown_reason
from node.features.moderation.notices import Notice
from node.features.moderation.removal_commands import REMOVALS, Removal
from node.features.moderation.report_commands import ANSWERS, Answer
from node.features.notifications import setting_commands
from node.features.posts.reads import visible_entries
from node.social.album_uses import AlbumKey
from node.social.conversation_rows import pair_id
from node.social.findings import COMMENT, POST
from node.social.hiding import DELETE, REMOVE, RESTORE, SUSPEND
from node.social.keys import PostKey
from node.social.people import NOBODY
from node.social.post_states import hides_from, is_for_readers
from node.social.reaction_spans import REACTIONS_FILL, spans_before, was_noted
from node.social.records import (
    COMMENTS,
    FOLLOWER_LIST,
    LIKE_LIST,
    POSTS,
    TIMELINES,
    Comment,
)
from node.social.stored_notifications import (
    IMPERSONAL,
    STORED_NOTIFICATIONS,
    OpeningKind,
    StoredKind,
    StoredNotification,
)
from node.social.story_rows import STORY_VIEWS, StoryViewKey
from node.social.visibility import hidden_between
from storage.ids import ID_MAX, partition_of
from storage.rows import Reader, Table

POSTS_MAX: Final = 200  # whose lists are opened at once: in a round of fetches, or without spans
LIKES_AHEAD: Final = 200  # fetched of each post of the latest span, because a page counts their likes

Kind = (
    Literal["follow", "like", "comment", "removal", "archive", "decision", "report_upheld", "report_rejected"]
    | StoredKind
)
STORED_KINDS: Final = frozenset(get_args(StoredKind))
# All other kinds concern the reader alone.
OF_OTHERS: Final = frozenset(("follow", "like", "comment", *STORED_KINDS)) - {*IMPERSONAL}
ABOUT_COMMENTS: Final = ("mention", "reply", "comment_like")  # if they have a subject
ABOUT_SEATS: Final = (
    "seats_offered", "seats_taken_back", "seats_expired", "event_moved", "event_reminder", "draw_lost",
    "event_hidden", "event_restored",
)  # fmt: skip
ABOUT_ALBUMS: Final = ("album_invited", "album_photos", "album_guest_photos")  # hidden with their album
OPENINGS: Final = get_args(OpeningKind)  # stored without a text
RESULTS: Final = ("contest_results", "contest_corrected")
REACTION: Final = "story_reaction"
PRIVATE_REPLY: Final = "private_reply"  # stored with its message as the subject, shown with its conversation
# The page to which a notification leads, with its subject.
PAGES: Final = {
    "archive": "/settings/archives",
    **dict.fromkeys(("decision", "removal", "decision_undone", "unsuspended"), "/settings/decisions"),
    REACTION: "/stories/{}",
    **dict.fromkeys(("seats_offered", "event_moved", "seats_taken_back", "seats_expired"), "/events/{}"),
    **dict.fromkeys(("draw_lost", "event_cancelled", "event_reminder", "event_restored"), "/events/{}"),
    **dict.fromkeys(("seats_booked", "seats_returned"), "/events/{}/manage"),
    **dict.fromkeys(("album_invited", "album_photos", "album_photo_removed", "album_consent"), "/albums/{}"),
    **dict.fromkeys(("first_message", "message_request", "group_added", PRIVATE_REPLY), "/messages/{}"),
    **dict.fromkeys((*OPENINGS, *RESULTS, "contest_disqualified"), "/contests/{}"),
    **dict.fromkeys(("album_accepted", "album_declined"), "/albums/{}"),
    **dict.fromkeys(("event_accepted", "event_declined"), "/events/{}"),
    "album_offered": "/albums/{}/hand-over",
    "event_offered": "/events/{}/hand-over",
    "album_deleted": "/library?in_no_album=true",
    "access_ending": "/settings/provider",
    "membership_granted": "/groups/{}",
    **dict.fromkeys(("membership_requested", "group_without_leader"), "/groups/{}/members"),
    "album_guest_photos": "/albums/{}/waiting",
    **dict.fromkeys(("role_moderator", "urgent_report", "new_reports"), "/admin/queue"),
    "new_applications": "/admin/applications",
    "site_is_copy": "/admin",
    "site_opened": "/settings/privacy#members-only",
    "cluster_failed": "/admin",
    **dict.fromkeys(
        ("role_admin", "backup_failed", "certificate_failed", "bucket_failed", "cdn_failed"), "/admin"
    ),
}


class Notification(NamedTuple):
    place: int  # the minted id of the event, which also gives its time
    kind: Kind
    user: (
        int  # the user who acted; for a removal, the author of the post or comment; of an archive, its owner
    )
    post: int  # 0 for a follow and an archive
    text: str  # of a comment; of a removal, its reason
    removal: Removal | None = None
    subject: int = 0  # the comment, story or message


def page_of(kind: str, subject: int) -> str | None:
    if kind in ("event_cancelled", "album_photo_removed") and not subject:  # it is deleted or hidden
        return None
    return PAGES[kind].format(subject) if kind in PAGES else None


def award_of(rows: Reader, user: int, kind: str, subject: int) -> Award | None:
    """Return the award that a notification names. It is not stored, so it follows corrections."""
    return best_award(rows, subject, user) if kind in RESULTS else None


def with_award(kind: str, award: Award | None) -> str:
    """Return what follows `did_` in the key of a notification's sentence."""
    return f"{kind}_{award}" if award else kind


class NotificationPage(NamedTuple):
    notifications: tuple[Notification, ...]
    after: int | None  # the last place passed; None at the end


class EventList(NamedTuple):
    """A list of events, newest first."""

    kind: Kind
    table: Table[Any, Any]
    owner: int  # the user, or a post

    def next(self, rows: Reader, before: int, expected: int = 0) -> tuple[int, bytes] | None:
        """Pair (place, value) of the newest entry older than `before`. Only a few of hundreds of lists are
        read further, so nothing is decoded here but the place, the last field of the key. `expected` is
        that of `first_rows`."""
        key = self.table.key
        start, stop = key(self.owner, before).encode() + b"\x00", key(self.owner, 0).encode()
        scan = rows.scan(start, stop)
        for raw, value in first_rows(scan, 1, expected=expected) if expected else scan:
            return ID_MAX - int.from_bytes(raw[-8:], "big"), value
        return None

    def between(self, rows: Reader, first: int, beyond: int, limit: int) -> list[tuple[int, bytes]]:
        """Return the places from `first` on and below `beyond` with their values, newest first."""
        key = self.table.key
        start, stop = key(self.owner, beyond).encode() + b"\x00", key(self.owner, first).encode() + b"\x00"
        events = first_rows(rows.scan(start, stop), limit)
        return [(ID_MAX - int.from_bytes(raw[-8:], "big"), value) for raw, value in events]

    def read(self, rows: Reader, place: int) -> Notification:
        """Return the event at a place of the list."""
        value = rows.get(self.table.key(self.owner, place).encode())
        assert value is not None
        return self.decode(place, value)

    def decode(self, place: int, value: bytes) -> Notification:
        row = self.table.codec.decode(self.table.key(self.owner, place).encode(), value)
        if isinstance(row, Comment):
            return Notification(place, self.kind, row.author, self.owner, row.text, subject=place)
        if isinstance(row, StoredNotification):
            kind = cast(Kind, row.kind)
            return Notification(place, kind, row.by or self.owner, row.post, row.text, subject=row.subject)
        if isinstance(row, Removal):
            return Notification(place, self.kind, self.owner, row.post, row.reason, row)
        if isinstance(row, Notice):
            return _decision(place, self.owner, row)
        if isinstance(row, Answer):
            kind = "report_upheld" if row.answer == "upheld" else "report_rejected"
            return Notification(place, kind, self.owner, 0, "")
        if self.kind == "archive":
            return Notification(place, self.kind, self.owner, 0, "")
        return Notification(place, self.kind, row.user, self.owner if self.kind == "like" else 0, "")


def _decision(place: int, user: int, notice: Notice) -> Notification:
    """Return a decision of moderators. The removal of one post or comment looks as it did before there were
    others."""
    subject = notice.items[0] if len(notice.items) == 1 else None
    if subject is None or subject.kind not in (POST, COMMENT) or not {REMOVE, DELETE} & set(notice.actions):
        return Notification(place, "decision", user, 0, shown_reason(notice.reason))
    post = subject.id if subject.kind == POST else 0
    removal = Removal(subject.kind, subject.id, post, subject.text, notice.reason, notice.by, notice.at_ms)
    return Notification(place, "removal", user, post, notice.reason, removal)


def notifications_page(rows: Reader, user: int, after: int | None, limit: int) -> NotificationPage:
    """Events caused by others, without users who are hidden from the reader. A page may end short, with a
    cursor: the reader's own comments are skipped, too."""
    merged = all_events(rows, user, ID_MAX if after is None else after)
    happened = (
        shown
        for same in without_repeated(merged, lambda candidate: candidate)
        if (shown := is_shown(rows, user, same))
    )
    # What concerns the reader alone may not be hidden by anything.
    entries = (
        (notification.place, notification.user if notification.kind in OF_OTHERS else NOBODY, notification)
        for notification in happened
    )
    visible, last = visible_entries(rows, user, entries, limit, but=user)
    return NotificationPage(tuple([notification for _, _, notification in visible]), last)


def without_repeated[T](entries: Iterable[T], notification: Callable[[T], Notification]) -> Iterator[T]:
    """Yield only the newest reaction of each person to a story: it may have been taken back and given
    again."""
    reactions: set[tuple[int, int]] = set()
    for entry in entries:
        current = notification(entry)
        if current.kind == REACTION:
            if (current.user, current.subject) in reactions:
                continue
            reactions.add((current.user, current.subject))
        yield entry


def is_shown(rows: Reader, user: int, notification: Notification) -> Notification | None:
    """Return the notification with its present text; None if the reader may not see its post or comment any
    more. The caller has checked the user who acted."""
    if notification.kind == "site_is_copy" and not is_copy(rows):
        return None
    if notification.kind in ABOUT_ALBUMS:
        album = stored_album(rows, notification.subject)
        if album and (album.trashed or hides_from(album.hidden, album.owner, user)):
            return None
    if notification.kind in OPENINGS:
        access = find_contest(rows, notification.subject, user)
        return notification._replace(text=access.contest.terms.theme) if access else None
    if notification.kind == "album_consent":
        album = ALBUMS.get(rows, AlbumKey(notification.subject))
        if album is None or ((album.custody or album.hidden) and not may_see(rows, album, user)):
            return None
    if notification.kind in ABOUT_SEATS:  # The event's partition may not know a new organiser's blocks.
        event = BOOKING_EVENTS.get(rows, EventKey(notification.subject))
        if event and event.custody and hidden_between(rows, event.organiser, user):
            return None
    if notification.kind == "album_photo_removed":  # a former contributor may not learn a later title
        album = ALBUMS.get(rows, AlbumKey(notification.subject))
        if album is None or not may_see(rows, album, user):
            return notification._replace(text="", subject=0)
    if notification.kind == "decision" and not notification.text:
        notice = find_notice(rows, user, notification.place)
        if notice and notice.reason == NO_REASON and notice.actions in ((SUSPEND,), (RESTORE,)):
            return None  # it is read after the suspension, whose end has its own notification
    if notification.kind in ABOUT_COMMENTS and notification.subject:
        comment = open_comment(rows, notification.post, notification.subject, user)
        if comment is None:
            return None
        notification = notification._replace(text=comment.text)
    if notification.kind == PRIVATE_REPLY:
        located = find_readable(rows, user, pair_id(user, notification.user), notification.subject)
        if located is None:
            return None
        notification = notification._replace(text=located.message.text, subject=located.listed.id)
    if notification.kind == REACTION:  # it may have been taken back, or changed
        view = STORY_VIEWS.get(rows, StoryViewKey(notification.subject, notification.user))
        if view is None or not view.reaction:
            return None
        notification = notification._replace(text=view.reaction)
    if (
        notification.kind in STORED_KINDS
        and notification.post
        and find_open_post(rows, notification.post, user) is None
    ):
        return None
    return notification


def is_announced(rows: Reader, user: int, notification: Notification) -> bool:
    """Return whether it gets a push message or a mail. A reaction that only an upgrade has made a
    notification gets none, nor does an opening that is over or no longer wanted."""
    if notification.kind in OPENINGS:
        access = unchecked_contest(rows, notification.subject)
        is_open = access is not None and present_opening(access.contest) == notification.kind
        return is_open and setting_commands.read(rows, user).contest_openings
    if notification.kind not in ("like", "comment") or was_noted(rows, user, notification.place):
        return True
    return notification.post in _posts_without_spans(rows, user)


def _posts_without_spans(rows: Reader, user: int) -> tuple[int, ...]:
    """Return the posts whose reactions are found while the user's partition lacks spans."""
    newest = (entry.post for _, entry in first_rows(TIMELINES.scan(rows, user), POSTS_MAX))
    return (*newest, *noticed_uploads(rows, user))


def _own_rows(user: int) -> list[EventList]:
    """Return the lists whose entries are only notifications."""
    return [
        EventList("removal", REMOVALS, user), EventList("archive", ARCHIVE_NEWS, user),
        EventList("accepted", STORED_NOTIFICATIONS, user), EventList("decision", NOTICES, user),
        EventList("report_upheld", ANSWERS, user),
    ]  # fmt: skip


def find_notified(rows: Reader, user: int, place: int) -> Notification | None:
    """Return what a record `changes.Notified` is about; None if it is gone, or if the user may not see it."""
    for source in _own_rows(user):
        value = rows.get(source.table.key(user, place).encode())
        if value is not None:
            return is_shown(rows, user, source.decode(place, value))
    return None


class MergedLists:
    """Merges a user's lists of events between two places, newest first. The lists of a post are opened only
    when the merge reaches one of its spans."""

    def __init__(self, rows: Reader, user: int, before: int, beyond: int) -> None:
        self._rows, self._before, self._beyond = rows, before, beyond
        self._heads: list[tuple[int, int, bytes, EventList]] = []  # by the negative place, and a tie-breaker
        self._numbers, self._opened, self._guesses = count(), set[int](), exactness.guesses
        self._remaining: dict[EventList, int] = {}  # of the lists of posts, whose lengths are known
        self._spans = spans_before(rows, user, before)
        self._span = next(iter(first_rows(self._spans, 1, expected=POSTS_MAX)), None)
        for source in (EventList("follow", FOLLOWER_LIST, user), *_own_rows(user)):
            self.resume(source, before)
        if not REACTIONS_FILL.has_ended(rows, partition_of(user)):
            self._open(_posts_without_spans(rows, user))

    def pop(self) -> tuple[EventList, int, bytes] | None:
        """Return the newest event's list, place and value. The list leaves the merge until `resume`."""
        heads = self._heads
        while self._span and self._span[0] > self._beyond:
            if (
                exactness.guesses > self._guesses
            ):  # Missing rows pass for empty lists; one round fetches many.
                if len(self._opened) >= POSTS_MAX:
                    break
            elif heads and self._span[0] <= -heads[0][0]:
                break
            self._open(self._span[1])
            self._span = next(self._spans, None)
        if not heads:
            return None
        negative, _, value, source = heapq.heappop(heads)
        return source, -negative, value

    def resume(self, source: EventList, before: int, expected: int = 0, *, passed: int = 0) -> None:
        """`passed`: how many of the list's events the caller has read since `pop`."""
        if source in self._remaining:
            self._remaining[source] -= passed
            if not self._remaining[source]:
                return
        if (head := source.next(self._rows, before, expected)) and head[0] > self._beyond:
            heapq.heappush(self._heads, (-head[0], next(self._numbers), head[1], source))

    def _open(self, post_ids: Sequence[int]) -> None:
        keys = [PostKey(post_id) for post_id in dict.fromkeys(post_ids) if post_id not in self._opened]
        likes_ahead = LIKES_AHEAD if exactness.attempt and not self._opened else 0
        self._opened.update(post_ids)
        guesses = exactness.guesses
        posts = POSTS.get_many(self._rows, keys) if keys else {}
        is_guess = exactness.guesses > guesses  # then the lists share the round of the posts
        for key in keys:
            post = posts.get(key)
            if is_for_readers(post) if post else is_guess:
                likes, comments = (
                    EventList("like", LIKE_LIST, key.post),
                    EventList("comment", COMMENTS, key.post),
                )
                if post:
                    self._remaining[likes], self._remaining[comments] = post.likes, post.comments
                self.resume(likes, self._before, likes_ahead)
                self.resume(comments, self._before)


def all_events(rows: Reader, user: int, before: int, beyond: int = 0) -> Iterator[Notification]:
    lists = MergedLists(rows, user, before, beyond)
    while newest := lists.pop():
        source, place, value = newest
        yield source.decode(place, value)
        lists.resume(source, place, passed=1)
