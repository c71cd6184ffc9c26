"""What every user can ask of the moderators: reports and appeals. Each action returns when its result can be
read, and raises Refused or Problem."""

from typing import Literal

from msgspec.structs import replace

from cluster.clock import now_ms
from cluster.partition.commands import Refused
from node.features.album_access.reads import find_open_post, open_comment
from node.features.album_access.rows import ALBUMS
from node.features.albums.reads import is_hidden_upload
from node.features.moderation.case_commands import check_room
from node.features.moderation.decision_actions import appeal_ms
from node.features.moderation.decision_commands import Appeal, Decided, find_notice
from node.features.moderation.decision_messages import NO_REASON
from node.features.moderation.message_report_commands import ReportMessage, is_reportable
from node.features.moderation.notices import Notice
from node.features.moderation.report_commands import (
    REPORTS,
    TEXT_MAX,
    ForwardReport,
    MakeReport,
    Report,
    ReportKey,
    reportable_author,
    reports_of,
    writer_below_upload,
)
from node.features.moderation.suspension_commands import DecideSuspension
from node.features.sign_in import decision_access
from node.runtime.caller import Caller
from node.runtime.database import ALL_DESTINATIONS
from node.runtime.node import Node
from node.runtime.problems import Problem
from node.social.album_uses import AlbumKey
from node.social.conversation_rows import MESSAGES_SENT, MessageKey
from node.social.feature_levels import Level
from node.social.findings import ALBUM, APPEAL, COMMENT, DECISION, MESSAGE, POST, REPORT, USER, Finding
from node.social.keys import CommentPostKey, UserKey
from node.social.people import NOBODY, usernames
from node.social.records import COMMENT_POSTS, USERS
from node.social.visibility import is_remote
from storage.ids import partition_of
from storage.rows import Reader


async def report(
    caller: Caller,
    kind: str,
    subject: int,
    category: str,
    text: str = "",
    conversation: int = 0,
    *,
    forward: bool = False,
) -> Report:
    """Report a post, comment, user, event or album, or a message of `conversation`, and return the report. A
    second report of the same thing by the same user changes nothing. With `forward`, the server of a remote
    author gets it too, without the reporter's name."""
    database, user = caller.node.database, caller.user
    command: MakeReport | ReportMessage
    if kind == MESSAGE:
        author = _sender(caller, conversation, subject)
        command = ReportMessage(user, conversation, subject, category, text)
    else:
        author = await _author(caller, kind, subject)
        if kind == ALBUM and database.level < Level.VERSION_1_1:
            return await _report_owner(caller, author, subject, category, text)
        command = MakeReport(user, kind, subject, category, text)
    with database.read() as rows:
        is_first = not REPORTS.has(rows, ReportKey(user, subject))
        account = USERS.get(rows, UserKey(author)) if forward and author and is_first else None
        if author is not None and is_first:
            check_room(rows, Finding(kind, subject, author, REPORT, category, by=user), now_ms())
    # The subject's partition checks the report again, and people often block or unfollow right afterwards.
    await caller.do(caller.home, command, delivered_to=ALL_DESTINATIONS)
    if author and is_first:
        _log(caller, "report", author, f"{kind} {category}")
    if author and account is not None and is_remote(account):
        await caller.do(caller.home, ForwardReport(user, author, subject, text or category))
    await database.require_visible(caller.home)
    with database.read() as rows:
        return dict(reports_of(rows, user))[subject]


def _log(caller: Caller, event: Literal["report", "appeal"], user: int, detail: str = "") -> None:
    with caller.node.database.read() as rows:
        caller.node.audit.note_report(event, usernames(rows, {user}).get(user, ""), detail)


async def _report_owner(caller: Caller, owner: int, album_id: int, category: str, text: str) -> Report:
    """Report an album as its owner's account, because nodes of earlier versions know no reports of albums."""
    database = caller.node.database
    with database.read() as rows:
        album, is_repeated = (
            ALBUMS.get(rows, AlbumKey(album_id)),
            REPORTS.has(rows, ReportKey(caller.user, owner)),
        )
    if is_repeated:  # a second report of the account would be dropped
        database.require_level(Level.VERSION_1_1)
    about = f"/albums/{album_id} “{album.title if album else ''}” {text}".strip()[:TEXT_MAX]
    return replace(await report(caller, USER, owner, category, about), kind=ALBUM)


def _reportable(rows: Reader, kind: str, subject: int, by: int) -> int | None:
    if kind == POST and is_hidden_upload(rows, subject, by):
        return None
    author = reportable_author(rows, kind, subject, by)
    of = COMMENT_POSTS.get(rows, CommentPostKey(subject)) if author is None and kind == COMMENT else None
    if of and find_open_post(rows, of.post, by) and open_comment(rows, of.post, subject, by):
        return writer_below_upload(rows, subject, by)
    return author


async def _author(caller: Caller, kind: str, subject: int) -> int:
    """Return the author of something that the caller may report. Raises Refused not_found."""
    database, home = caller.node.database, partition_of(subject)
    with database.read() as rows:
        author = _reportable(rows, kind, subject, caller.user)
    if author is None and home < caller.node.partitions:  # it may be new on another node
        await database.require_current(home)
        with database.read() as rows:
            author = _reportable(rows, kind, subject, caller.user)
    if author is None:
        raise Refused("not_found", f"there is no {kind} {subject} of somebody else")
    return author


def _sender(caller: Caller, conversation: int, message_id: int) -> int | None:
    """Return the sender of a message that the caller may report, or None if it was reported before and does
    not exist any more. Raises Refused not_found."""
    with caller.node.database.read() as rows:
        is_known = any(subject == message_id for subject, _ in reports_of(rows, caller.user))
        if not is_known and not is_reportable(rows, conversation, message_id, caller.user):
            raise Refused("not_found", f"there is no message {message_id} of somebody else")
        message = MESSAGES_SENT.get(rows, MessageKey(conversation, message_id))
    return None if message is None else message.sender


def appellant(node: Node, viewer: int, access: str) -> int:
    """Return the account whose decisions the viewer may see and appeal. Suspended people cannot sign in, and
    send `access` instead. Raises Problem unauthenticated."""
    if access:
        return decision_access.user_of(node.signer, access)
    if viewer == NOBODY:
        raise Problem("unauthenticated", "sign in first")
    return viewer


async def appeal(caller: Caller, user: int, decision_id: int, text: str) -> tuple[int, Notice]:
    """Appeal a decision about `user`, who comes from `appellant`, and return it with its id. The
    user's own id stands for a suspension that has no decision yet."""
    database, home = caller.node.database, partition_of(user)
    if decision_id == user:
        command = DecideSuspension(user, NO_REASON, NOBODY, appeal_ms(caller.node), only_if_suspended=True)
        decision_id = (await caller.do(home, command, Decided, by=user)).decision
        await database.require_visible(home)
    with database.read() as rows:
        notice = find_notice(rows, user, decision_id)
        if notice is not None and not notice.appealed_ms:  # the only appeal must not be dropped
            if notice.is_spent:
                raise Refused("conflict", "this suspension has ended")
            check_room(rows, Finding(DECISION, decision_id, user, APPEAL, APPEAL, by=user), now_ms())
    await caller.do(home, Appeal(user, decision_id, text), by=user, delivered_to=ALL_DESTINATIONS)
    if notice is not None and not notice.appealed_ms:
        _log(caller, "appeal", user, " ".join(notice.actions))
    await database.require_visible(home)
    with database.read() as rows:
        notice = find_notice(rows, user, decision_id)
    if notice is None:
        raise Problem("not_found", f"there is no decision {decision_id}")
    return decision_id, notice
