"""What deliveries remember: how far each change stream was sent, how servers answered, and which ids were
used. No row describes a single delivery."""

from collections.abc import Callable
from itertools import islice
from typing import Any, Final

import msgspec

from cluster.partition.apply import Apply
from node.features.federation.rows import (
    DELETIONS,
    LOCAL_ACTORS,
    NO_ACTOR,
    REMOTE_FOLLOWERS,
    Deletions,
    DeletionsKey,
    LocalActor,
    LocalActorKey,
    RemoteFollower,
    RemoteFollowerKey,
    local_actor,
)
from node.features.follows.edges import FollowState, follow_state, revoke
from node.features.posts.comment_mark_rows import COMMENT_LIKES, CommentLikeKey
from node.features.posts.recall_commands import recall_if_withheld
from node.social import changes
from node.social.feature_levels import Level
from node.social.keys import CommentPostKey, CountsKey, PostKey
from node.social.media import replace
from node.social.records import COMMENT_POSTS, COUNTS, POSTS, Post
from node.social.validation import DAY_MS
from storage.ids import partition_of, time_of
from storage.keys import U16, U64, Key, Text
from storage.records import Codec
from storage.rows import Reader, Table

STREAM: Final = "*"  # in place of a host: all servers that have no position of their own
CHANGES_MAX: Final = 1000  # rows per command
ACQUAINTANCES_MAX: Final = 50  # per command; each has two URLs
GIVE_UP_MS: Final = 7 * DAY_MS
SETTLED_MS: Final = 8 * DAY_MS  # afterwards the change stream has lost a record, so nobody waits for it
KEPT_MS: Final = 30 * DAY_MS  # between two checks whether a row is still needed
OFFSETS_KEPT: Final = 20
FOLLOW_PAUSE_MS: Final = 600_000  # before a `Follow` without an answer is repeated
FOLLOW_PAUSE_FACTOR: Final = 6
VIDEO_PAUSE_MS: Final = 500
VIDEO_PAUSE_MS_MAX: Final = 30_000
CHORES_PER_COMMAND: Final = 8
ROWS_PER_CHORE: Final = 200


class PositionKey(Key, kind=0x4E):
    partition: U16
    host: Text


class Position(msgspec.Struct, array_like=True, frozen=True):
    offset: int  # of the first record of the change stream that may not have been sent
    at_ms: int = 0  # of that record; only for a host
    saves: int = 0  # only for STREAM; rejects the saves of an earlier leader


class ServerStatusKey(Key, kind=0x4F):
    """In SITE_PARTITION."""

    partition: U16
    host: Text


class ServerStatus(msgspec.Struct, frozen=True, omit_defaults=True):
    delivered_ms: int = 0
    failed_ms: int = 0
    reason: str = ""
    failing_ms: int = 0  # the first failure since the last success, and since it last sent something
    received_ms: int = 0  # only noted while it fails

    @property
    def is_given_up(self) -> bool:
        return bool(self.failing_ms) and self.failed_ms - self.failing_ms >= GIVE_UP_MS

    def merged(self, other: ServerStatus) -> ServerStatus:
        """Return what both say. Several nodes deliver to one server."""
        delivered_ms = max(self.delivered_ms, other.delivered_ms)
        received_ms = max(self.received_ms, other.received_ms)
        failure = max((self.failed_ms, self.reason), (other.failed_ms, other.reason))
        starts = [at for at in (self.failing_ms, other.failing_ms) if at > max(delivered_ms, received_ms)]
        return ServerStatus(delivered_ms, *failure, min(starts, default=0), received_ms)


class SentKey(Key, kind=0x59):
    """Follows, and likes of comments, in the subject's partition. Their `Undo` must name their id."""

    partition: U16
    subject: U64
    user: U64


class Sent(msgspec.Struct, array_like=True, frozen=True):
    offsets: tuple[int, ...]  # of the latest records, which are in the ids
    due_ms: int  # of its chore


class ChoreKey(Key, kind=0x5E):
    partition: U16
    due_ms: U64
    subject: U64
    user: U64  # or 0


class Chore(msgspec.Struct, array_like=True, frozen=True):
    kind: str  # a key of `_CHORES`
    pause_ms: int  # before this turn


POSITIONS: Final = Table(PositionKey, Codec(Position))
SERVER_STATUSES: Final = Table(ServerStatusKey, Codec(ServerStatus))
SENT: Final = Table(SentKey, Codec(Sent))
CHORES: Final = Table(ChoreKey, Codec(Chore))
NO_STATUS: Final = ServerStatus()


class SavePositions(msgspec.Struct, array_like=True, frozen=True, tag=1980):
    """Returns False, and changes nothing, if another node has saved since."""

    saves: int
    offset: int
    hosts: tuple[tuple[str, Position | None], ...]  # None: it has caught up


class SaveStatuses(msgspec.Struct, array_like=True, frozen=True, tag=1981):
    """Sent to SITE_PARTITION. None deletes a status."""

    statuses: tuple[tuple[str, ServerStatus | None], ...]


class NoteDeletion(msgspec.Struct, array_like=True, frozen=True, tag=1982):
    item: int
    offset: int


class NoteSent(msgspec.Struct, array_like=True, frozen=True, tag=1983):
    subject: int
    user: int
    offset: int
    is_repeat: bool = False


class NoteRecipient(msgspec.Struct, array_like=True, frozen=True, tag=1984):
    """Sent to the user's partition: the server of this remote account knows the user from now on."""

    user: int
    recipient: int
    actor: str
    inbox: str


class NoteAcquaintances(msgspec.Struct, array_like=True, frozen=True, tag=2322):
    """Like `NoteRecipient`, but also updates the rows (`delivery/acquaintances.py`)."""

    notes: tuple[NoteRecipient, ...]
    item_ms: int


class RefuseFollow(msgspec.Struct, array_like=True, frozen=True, tag=2323):
    """Sent to the partition of a local author. Has a `Follow` rejected, which also ends an earlier one."""

    author: int
    viewer: int
    follow: str  # the activity's id


class DisownFollow(msgspec.Struct, array_like=True, frozen=True, tag=2324):
    """Sent to the partition of a remote author. Has a follow undone that only the author's server knows."""

    author: int
    viewer: int


class AwaitVideos(msgspec.Struct, array_like=True, frozen=True, tag=1985):
    """Has a post sent when its videos can be played."""

    post: int


class DoChores(msgspec.Struct, array_like=True, frozen=True, tag=1986):
    """Returns their number."""


class ForgetLater(msgspec.Struct, array_like=True, frozen=True, tag=1987):
    """Has the key and the inboxes of a deleted account deleted, when its `Delete` cannot be waiting."""

    user: int


def save_positions(apply: Apply, command: SavePositions) -> bool:
    key = PositionKey(apply.partition, STREAM)
    if (POSITIONS.get(apply, key) or Position(0)).saves != command.saves:
        return False
    POSITIONS.put(apply, key, Position(command.offset, saves=command.saves + 1))
    for host, position in command.hosts[:CHANGES_MAX]:
        if position is None:
            POSITIONS.delete(apply, PositionKey(apply.partition, host))
        else:
            POSITIONS.put(apply, PositionKey(apply.partition, host), position)
    return True


def save_statuses(apply: Apply, command: SaveStatuses) -> None:
    for host, status in command.statuses[:CHANGES_MAX]:
        key = ServerStatusKey(apply.partition, host)
        if status is None:
            SERVER_STATUSES.delete(apply, key)
        else:
            SERVER_STATUSES.put(apply, key, status.merged(SERVER_STATUSES.get(apply, key) or NO_STATUS))


def note_deletion(apply: Apply, command: NoteDeletion) -> None:
    key = DeletionsKey(apply.partition, command.item)
    before = DELETIONS.get(apply, key)
    if before is None:
        before = Deletions((), 0)
        _plan(apply, command.item, 0, Chore("deletion", KEPT_MS))
    if command.offset > max(before.offsets, default=0):
        offsets = (*before.offsets, command.offset)
        earlier = before.earlier + len(offsets[:-OFFSETS_KEPT])
        DELETIONS.put(apply, key, Deletions(offsets[-OFFSETS_KEPT:], apply.now, earlier))
        recall_if_withheld(apply, command.item)


def note_sent(apply: Apply, command: NoteSent) -> None:
    subject, user = command.subject, command.user
    key = SentKey(apply.partition, subject, user)
    sent = SENT.get(apply, key) or Sent((), 0)
    if command.offset <= max(sent.offsets, default=0):
        return
    if not (command.is_repeat and sent.due_ms):
        CHORES.delete(apply, ChoreKey(apply.partition, sent.due_ms, subject, user))
        sent = replace(sent, due_ms=_plan(apply, subject, user, Chore("sent", FOLLOW_PAUSE_MS)))
    SENT.put(apply, key, replace(sent, offsets=(*sent.offsets, command.offset)[-OFFSETS_KEPT:]))


def note_recipient(apply: Apply, command: NoteRecipient) -> None:
    key = RemoteFollowerKey(apply.partition, command.user, command.recipient)
    if COUNTS.has(apply, CountsKey(command.user)) and not REMOTE_FOLLOWERS.has(apply, key):
        REMOTE_FOLLOWERS.put(apply, key, RemoteFollower("", command.actor, command.inbox, apply.now))


def note_acquaintances(apply: Apply, command: NoteAcquaintances) -> None:
    for note in command.notes[:ACQUAINTANCES_MAX]:
        if COUNTS.has(apply, CountsKey(note.user)):
            key = RemoteFollowerKey(apply.partition, note.user, note.recipient)
            before = REMOTE_FOLLOWERS.get(apply, key) or RemoteFollower("", note.actor, note.inbox, 0)
            at_ms = max(before.at_ms, command.item_ms)
            REMOTE_FOLLOWERS.put(apply, key, replace(before, inbox=note.inbox, at_ms=at_ms))


def refuse_follow(apply: Apply, command: RefuseFollow) -> None:
    revoke(apply, command.author, command.viewer)
    changes.for_servers(apply, "reject", command.author, command.viewer, text=command.follow)


def disown_follow(apply: Apply, command: DisownFollow) -> None:
    if follow_state(apply, command.author, command.viewer) is FollowState.NOTHING:
        changes.for_servers(apply, "unfollow", command.viewer, command.author)


def await_videos(apply: Apply, command: AwaitVideos) -> None:
    """The command is repeated while a smaller size is being made, so the pause grows with the post's age."""
    age_ms = apply.now - time_of(command.post) if apply.level >= Level.VERSION_1_1 else 0
    _plan(apply, command.post, 0, Chore("videos", min(max(VIDEO_PAUSE_MS, age_ms // 4), VIDEO_PAUSE_MS_MAX)))


def is_being_encoded(post: Post) -> bool:
    videos = (shown.video for shown in (post.more.media if post.more else ()))
    return any(video and not video.renditions and video.progress is not None for video in videos)


def forget_later(apply: Apply, command: ForgetLater) -> None:
    if not COUNTS.has(apply, CountsKey(command.user)):
        _plan(apply, command.user, 0, Chore("account", SETTLED_MS))


def has_rows(rows: Reader, user: int) -> bool:
    return local_actor(rows, user) != NO_ACTOR or any(REMOTE_FOLLOWERS.scan(rows, partition_of(user), user))


# --- chores: each returns the pause before its next turn, or 0 -------------------------------------------
def next_chore_ms(rows: Reader, partition: int) -> int | None:
    return next((key.due_ms for key, _ in CHORES.scan(rows, partition)), None)


def do_chores(apply: Apply, _: DoChores) -> int:
    first = islice(CHORES.scan(apply, apply.partition), CHORES_PER_COMMAND)
    due = [(key, chore) for key, chore in first if key.due_ms <= apply.now]
    for key, chore in due:
        CHORES.delete(apply, key)
        if pause_ms := _CHORES[chore.kind](apply, key, chore.pause_ms):
            _plan(apply, key.subject, key.user, Chore(chore.kind, pause_ms))
    return len(due)


def _plan(apply: Apply, subject: int, user: int, chore: Chore) -> int:
    due_ms = apply.now + chore.pause_ms
    CHORES.put(apply, ChoreKey(apply.partition, due_ms, subject, user), chore)
    return due_ms


def _check_deletion(apply: Apply, chore: ChoreKey, _: int) -> int:
    """An item that exists keeps its row, because its id depends on it."""
    key = DeletionsKey(apply.partition, chore.subject)
    deletions = DELETIONS.get(apply, key)
    exists = POSTS.has(apply, PostKey(chore.subject)) or COMMENT_POSTS.has(
        apply, CommentPostKey(chore.subject)
    )
    if deletions is not None and (exists or deletions.at_ms + SETTLED_MS > apply.now):
        return KEPT_MS
    DELETIONS.delete(apply, key)
    return 0


def _check_sent(apply: Apply, chore: ChoreKey, pause_ms: int) -> int:
    """Repeat a follow that has no answer, and forget what has ended."""
    subject, user = chore.subject, chore.user
    key, state = SentKey(apply.partition, subject, user), follow_state(apply, subject, user)
    sent, of = SENT.get(apply, key), COMMENT_POSTS.get(apply, CommentPostKey(subject))
    is_liked = of is not None and COMMENT_LIKES.has(apply, CommentLikeKey(of.post, subject, user))
    if sent is None or (state is FollowState.NOTHING and not is_liked and pause_ms == KEPT_MS):
        SENT.delete(apply, key)
        return 0
    if state is FollowState.REQUESTED and pause_ms < KEPT_MS:
        changes.for_servers(apply, "follow", user, subject)
        pause_ms = min(pause_ms * FOLLOW_PAUSE_FACTOR, KEPT_MS)
    else:
        pause_ms = KEPT_MS
    SENT.put(apply, key, replace(sent, due_ms=apply.now + pause_ms))
    return pause_ms


def _check_videos(apply: Apply, chore: ChoreKey, pause_ms: int) -> int:
    post = POSTS.get(apply, PostKey(chore.subject))
    if post is None or not post.published:
        return 0
    if is_being_encoded(post):
        return min(2 * pause_ms, VIDEO_PAUSE_MS_MAX)
    changes.for_servers(apply, "show", post.author, chore.subject)
    return 0


def _forget_account(apply: Apply, chore: ChoreKey, _: int) -> int:
    """The public key stays, so that the actor's address answers 410."""
    user = chore.subject
    keys = [key for key, _ in islice(REMOTE_FOLLOWERS.scan(apply, apply.partition, user), ROWS_PER_CHORE)]
    for key in keys:
        REMOTE_FOLLOWERS.delete(apply, key)
    if public_key := local_actor(apply, user).public_key:
        LOCAL_ACTORS.put(apply, LocalActorKey(apply.partition, user), LocalActor(public_key))
    else:
        LOCAL_ACTORS.delete(apply, LocalActorKey(apply.partition, user))
    return 1 if len(keys) == ROWS_PER_CHORE else 0


_CHORES: Final[dict[str, Callable[[Apply, ChoreKey, int], int]]] = {
    "deletion": _check_deletion,
    "sent": _check_sent,
    "videos": _check_videos,
    "account": _forget_account,
}
COMMANDS: Final[dict[type, Callable[..., Any]]] = {
    SavePositions: save_positions,
    SaveStatuses: save_statuses,
    NoteDeletion: note_deletion,
    NoteSent: note_sent,
    NoteRecipient: note_recipient,
    NoteAcquaintances: note_acquaintances,
    RefuseFollow: refuse_follow,
    DisownFollow: disown_follow,
    AwaitVideos: await_videos,
    DoChores: do_chores,
    ForgetLater: forget_later,
}
