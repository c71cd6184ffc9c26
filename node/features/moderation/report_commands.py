"""Reports of posts, comments, people, events and albums by users, and what became of them.

A report begins in the partition of the reporter, which knows the reporter's earlier ones: there is one per
person and subject. The partition of the subject decides whether the reporter may see it, and sends a finding
to the queue (`case_commands.py`). The answer comes back with the decision.
"""

from collections.abc import Callable, Iterator
from typing import Any, Final

import msgspec

from cluster.partition.apply import Apply
from cluster.partition.commands import Refused
from node.features.album_access.rows import ALBUMS, may_see
from node.features.booking.rows import BOOKING_EVENTS, EventKey, may_book
from node.features.member_groups.rows import is_member
from node.features.moderation.case_commands import ReportGone
from node.social import changes, findings
from node.social.album_uses import AlbumKey
from node.social.audiences import audience_of, group_of
from node.social.custody import is_elsewhere
from node.social.feature_levels import Level
from node.social.findings import (
    ALBUM,
    APPEAL,
    CATEGORIES,
    COMMENT,
    ENTRY,
    EVENT,
    FLOOD,
    POST,
    REPORT,
    USER,
    Finding,
    send_finding,
)
from node.social.keys import USER_ROWS, BlockKey, CommentKey, CommentPostKey, CountsKey, PostKey, UserKey
from node.social.media import check_text
from node.social.post_kinds import is_upload
from node.social.post_states import is_deleted
from node.social.records import BLOCKS, COMMENT_POSTS, COMMENTS, COUNTS, POSTS, USERS
from node.social.state_machine import encode
from node.social.story_rows import note_report
from node.social.visibility import (
    account_access,
    addressed_comment,
    find_post,
    find_story,
    is_closed,
    require_active_user,
)
from storage.ids import partition_of
from storage.keys import U64, Descending, Id, Key
from storage.records import Codec
from storage.rows import Reader, Table

KINDS: Final = (POST, COMMENT, USER)  # and EVENT, from Level.TOPICS on, and ALBUM, from level 11 on
TEXT_MAX: Final = findings.TEXT_MAX  # characters
REPORTS_MAX: Final = 200  # stored per user; the oldest are deleted
DAY_MS: Final = 24 * 3600 * 1000
PER_DAY_MAX: Final = 100  # more than a person reads closely; the decisions of this user's reports take work
ANSWERS_MAX: Final = 100  # notifications stored per user

UPHELD: Final = "upheld"
REJECTED: Final = "rejected"
GONE: Final = "gone"  # the subject was deleted, or the reporter may not see it any more
SENT: Final = "sent"  # no other answer will come (`findings.ENTRY`)


class ReportKey(Key, kind=0x41, family=USER_ROWS):
    """The reports of a user."""

    user: Id
    subject: U64


class AnswerKey(Key, kind=0x42, family=USER_ROWS):
    """Answers to the user's reports, newest first, for notifications."""

    user: Id
    answer: Descending


class Report(msgspec.Struct, array_like=True, frozen=True):
    kind: str  # "post" | "comment" | "user" | "message" | "event" | "album" | "entry"
    category: str
    at_ms: int
    answer: str  # "" while nobody decided | "upheld" | "rejected" | "gone" | "sent"


class Answer(msgspec.Struct, array_like=True, frozen=True):
    answer: str  # "upheld" | "rejected"
    reports: int


REPORTS: Final = Table(ReportKey, Codec(Report))
ANSWERS: Final = Table(AnswerKey, Codec(Answer))


class MakeReport(msgspec.Struct, array_like=True, frozen=True, tag=320):
    """Sent to the reporter's partition. Repeating a report changes nothing. Refused `unauthenticated`,
    `invalid_field`, `rate_limited`, `conflict`."""

    user: int
    kind: str
    subject: int
    category: str
    text: str


class ForwardReport(msgspec.Struct, array_like=True, frozen=True, tag=1995):
    """Sent to the reporter's partition: the server of a remote account gets the report, too."""

    user: int
    author: int
    subject: int
    text: str


class Reported(msgspec.Struct, array_like=True, frozen=True, tag=320):
    """Sent to the partition of the subject."""

    by: int
    kind: str
    subject: int
    category: str
    text: str


class ReportAnswered(msgspec.Struct, array_like=True, frozen=True, tag=321):
    """Sent to the reporter's partition with the decision."""

    user: int
    decision: int
    subjects: tuple[int, ...]
    upheld: bool


def make_report(apply: Apply, command: MakeReport) -> None:
    if apply.level < Level.MODERATION:
        raise Refused("conflict", "a node of this cluster runs an older version: upgrade all nodes first")
    is_known = command.kind in KINDS or (command.kind == EVENT and apply.level >= Level.TOPICS)
    is_known = is_known or (command.kind == ALBUM and apply.level >= Level.VERSION_1_1)
    if not is_known or command.subject == command.user:
        require_active_user(apply, command.user)
        raise Refused("invalid_field", "kind: want a post, a comment or another user")
    if record(apply, command.user, command.kind, command.subject, command.category, command.text):
        reported = Reported(command.user, command.kind, command.subject, command.category, command.text)
        apply.send(partition_of(command.subject), encode(reported))


def forward_report(apply: Apply, command: ForwardReport) -> None:
    check_text("text", command.text, TEXT_MAX)
    if REPORTS.has(apply, ReportKey(command.user, command.subject)):
        changes.for_servers(apply, "flag", command.user, command.author, command.subject, command.text)


def record(apply: Apply, user: int, kind: str, subject: int, category: str, text: str) -> bool:
    """Write a report in the partition of the reporter. Returns whether it is new to the moderators.
    Raises Refused as `MakeReport`."""
    require_active_user(apply, user)
    if category not in USER_CATEGORIES:
        raise Refused("invalid_field", f"category: want one of {', '.join(USER_CATEGORIES)}")
    check_text("text", text, TEXT_MAX)
    key = ReportKey(user, subject)
    if (earlier := REPORTS.get(apply, key)) is not None and not _replaces(apply, category, earlier):
        return False
    known = sorted((report.at_ms, key.subject) for key, report in REPORTS.scan(apply, user))
    if sum(at_ms > apply.now - DAY_MS for at_ms, _ in known) >= PER_DAY_MAX:
        raise Refused("rate_limited", f"at most {PER_DAY_MAX} reports in a day")
    for _, oldest in known[: max(0, len(known) - REPORTS_MAX + 1)]:
        REPORTS.delete(apply, ReportKey(user, oldest))
    REPORTS.put(apply, key, Report(kind, category, apply.now, SENT if kind == ENTRY else ""))
    return True


def _replaces(apply: Apply, category: str, earlier: Report) -> bool:
    """Return whether a report of the same subject counts again: it is more urgent, or the earlier one is
    answered and a day old."""
    is_over = bool(earlier.answer) and earlier.at_ms <= apply.now - DAY_MS
    is_more_urgent = CATEGORIES[category] < CATEGORIES[earlier.category]
    return apply.level >= Level.VERSION_1_2 and (is_over or is_more_urgent)


USER_CATEGORIES: Final = tuple(name for name in CATEGORIES if name not in (FLOOD, APPEAL))


def reported(apply: Apply, _: int, message: Reported) -> None:
    author = reportable_author(apply, message.kind, message.subject, message.by)
    if author is None and message.kind == COMMENT and apply.level >= Level.VERSION_1_1:
        author = writer_below_upload(apply, message.subject, message.by)
    if author is None:
        apply.send(partition_of(message.by), encode(ReportGone(message.by, message.subject, False)))
        return
    finding = Finding(
        message.kind, message.subject, author, REPORT, message.category, message.text, message.by
    )
    send_finding(apply, finding)
    if message.kind == POST:
        note_report(apply, message.subject)


def reportable_author(rows: Reader, kind: str, subject: int, by: int) -> int | None:
    """Return the author of what a user may report; None if it does not exist for this user. Reads only rows
    in the partition of the subject."""
    if kind == USER:
        return subject if subject != by and _may_report(rows, subject, by) else None
    if kind == EVENT:
        event = BOOKING_EVENTS.get(rows, EventKey(subject))
        is_others = event is not None and event.organiser != by and may_book(rows, event, by)
        return event.organiser if event is not None and is_others else None
    if kind == ALBUM:
        return _album_owner(rows, subject, by)
    post_id, comment_author = subject, 0
    if kind == COMMENT:
        of = COMMENT_POSTS.get(rows, CommentPostKey(subject))
        comment = addressed_comment(rows, of.post, subject, by) if of else None
        if of is None or comment is None:
            return None
        post_id, comment_author = of.post, comment.author
    # A story that is just over can still be reported.
    if find_post(rows, post_id, by) is None and find_story(rows, post_id, by, 0) is None:
        post = POSTS.get(rows, PostKey(post_id))
        user = USERS.get(rows, UserKey(post.author)) if post else None
        if post is None or user is None:
            return None
        # Who sees an album is known only in its partition, so the caller has checked that.
        is_open = not (audience_of(post) or is_closed(user)) or (kind == POST and is_upload(post))
        if not (is_open and post.published):  # Logs have reports of posts whose deletion had begun.
            return None
        if not _may_report(rows, post.author, by):
            return None
        author = post.author
    else:
        post = POSTS.get(rows, PostKey(post_id))
        author = post.author if post else 0
    accused = comment_author or author
    return accused if accused != by else None


def _album_owner(rows: Reader, album_id: int, by: int) -> int | None:
    """Return the owner of an album that the reporter sees, or would see without blocking its owner."""
    album = ALBUMS.get(rows, AlbumKey(album_id))
    if album is not None and is_elsewhere(rows, album.owner):  # The proposer has checked the rest.
        return album.owner if album.owner != by else None
    owner = USERS.get(rows, UserKey(album.owner)) if album else None
    if album is None or owner is None or album.owner == by:
        return None
    is_in_group = group_of(album.audience) and is_member(rows, group_of(album.audience), by)
    is_shared = by in album.contributors or is_in_group or not (album.audience or is_closed(owner))
    return (
        album.owner
        if may_see(rows, album, by) or (is_shared and _may_report(rows, album.owner, by))
        else None
    )


def writer_below_upload(rows: Reader, comment_id: int, by: int) -> int | None:
    """Return who else wrote this comment on an upload. The action checks that an album shows it to the
    reporter, because that is known only in the album's partition."""
    of = COMMENT_POSTS.get(rows, CommentPostKey(comment_id))
    post = POSTS.get(rows, PostKey(of.post)) if of else None
    if of is None or post is None or is_deleted(post) or not is_upload(post):
        return None
    comment = COMMENTS.get(rows, CommentKey(of.post, comment_id))
    return comment.author if comment and comment.author != by else None


def _may_report(rows: Reader, owner: int, by: int) -> bool:
    """Return whether the account is visible, or only hidden because the reporter blocks it: many people block
    somebody first, and report them then."""
    if account_access(rows, owner, by).account:
        return True
    user, block = USERS.get(rows, UserKey(owner)), BLOCKS.get(rows, BlockKey(owner, by))
    return user is not None and user.state == "active" and block is not None and not block.by_user


def report_answered(apply: Apply, _: int, message: ReportAnswered) -> None:
    if not COUNTS.has(apply, CountsKey(message.user)):
        return  # deleted meanwhile
    answer = UPHELD if message.upheld else REJECTED
    for subject in message.subjects:
        key = ReportKey(message.user, subject)
        report = REPORTS.get(apply, key)
        if report is not None:
            REPORTS.put(apply, key, msgspec.structs.replace(report, answer=answer))
    kept = [answer_key for answer_key, _ in ANSWERS.scan(apply, message.user)]
    for answer_key in kept[ANSWERS_MAX - 1 :]:
        ANSWERS.delete(apply, answer_key)
    ANSWERS.put(apply, AnswerKey(message.user, message.decision), Answer(answer, len(message.subjects)))
    changes.announce(apply, changes.Notified(message.user, message.decision))


def report_gone(apply: Apply, _: int, message: ReportGone) -> None:
    key = ReportKey(message.user, message.subject)
    report = REPORTS.get(apply, key)
    if message.forgets:
        REPORTS.delete(apply, key)
    elif report is not None:
        REPORTS.put(apply, key, msgspec.structs.replace(report, answer=GONE))


def reports_of(rows: Reader, user: int) -> Iterator[tuple[int, Report]]:
    """Pairs (subject, report) of a user, in no useful order."""
    for key, report in REPORTS.scan(rows, user):
        yield key.subject, report


def clear(apply: Apply, user: int) -> None:
    """Delete the reports of a deleted account. Cases keep what it reported."""
    for report_key in [key for key, _ in REPORTS.scan(apply, user)]:
        REPORTS.delete(apply, report_key)
    for answer_key in [key for key, _ in ANSWERS.scan(apply, user)]:
        ANSWERS.delete(apply, answer_key)


_Functions = dict[type, Callable[..., Any]]
COMMANDS: Final[_Functions] = {MakeReport: make_report, ForwardReport: forward_report}
MESSAGES: Final[_Functions] = {
    Reported: reported,
    ReportAnswered: report_answered,
    ReportGone: report_gone,
}
