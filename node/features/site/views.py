"""The site's texts, its accounts and the audit log, as the API and the pages show them."""

from typing import Final, Literal

import msgspec

from cluster.clock import now_ms
from node.features.accounts.last_sign_in_rows import last_sign_in_ms
from node.features.accounts.members_only_commands import LOCKED
from node.features.accounts.waiting_account_commands import is_declined
from node.features.moderation.decision_messages import shown_reason
from node.features.moderation.suspension_commands import find_suspension
from node.features.sign_up.views import inviter_of
from node.runtime.node import Node
from node.runtime.problems import Problem
from node.runtime.site_settings import retention
from node.social import audit, people, site_texts
from node.social.audit import AuditEntry
from node.social.keys import SITE_PARTITION, TimelineHeadKey, UserKey
from node.social.people import rfc3339, usernames
from node.social.records import SESSIONS, TIMELINE_HEADS, USERS
from node.social.site_texts import SiteText
from node.social.visibility import is_limited, is_members_only, is_retired, user_not_found
from storage.ids import IdError, parse_id
from storage.rows import Reader

LOG_PAGE: Final = 50
LogStream = Literal["", "sign_ups", "failures", "admin", "reports"]


class SiteTextView(msgspec.Struct, frozen=True):
    name: str  # "rules" | "terms" | "privacy" | "legal-notice" | "minimum-age"
    text: str
    version: int  # counts the versions of all texts
    published_at: str


class TextVersion(msgspec.Struct, frozen=True):
    """A version as admins see it."""

    version: int
    name: str
    important: bool  # everybody had to accept the texts again
    characters: int
    published_by: str  # a username; empty for the operator
    published_at: str


class LogEntry(msgspec.Struct, frozen=True):
    id: str
    at: str
    event: str  # "sign_up", "sign_in_failed", "report", "appeal", or an admin's action
    actor: str  # a username; empty for the operator, and for somebody who is not signed in
    subject: str
    detail: str
    address: str  # empty once it is deleted: after a week, unless the site's settings say otherwise
    count: int


class Log(msgspec.Struct, frozen=True):
    entries: tuple[LogEntry, ...]  # the newest first
    next: str | None  # the `after` of the next page


class Account(msgspec.Struct, frozen=True):
    """An account as admins see it, whatever its state."""

    id: str
    username: str
    display_name: str
    role: str  # "user" | "moderator" | "admin"
    state: str  # "active" | "waiting" | "suspended" | "deleted" (its posts are still being deleted)
    private: bool
    created_at: str
    followers: int
    following: int
    posts: int
    sessions: int
    original_bytes: int  # of uploaded photos
    invited_by: str  # a username; empty for the operator, and without an invitation
    invitation: str  # its id; empty without one
    limited: bool  # by moderators: only accepted followers see its posts, and no list contains it
    quota_bytes: int = 0  # its own; 0: the setting `media.account_bytes_max` applies
    suspension_reason: str = ""  # empty if it is not suspended, or none was given
    members_only: bool = False  # it does not exist for visitors and other servers
    members_only_locked: bool = False  # its owner cannot change that
    retired: bool = False  # its owner has no access, whatever the `state`
    last_sign_in_at: str | None = None  # or renewal of a session; None if none is known
    declined: bool = False  # its application was rejected; the `state` stays "waiting" until it is deleted


def read_text(rows: Reader, name: str) -> SiteTextView:
    """Return the version in force. Raises Problem not_found if there is none."""
    current = site_texts.in_force(rows, SITE_PARTITION).texts.get(name)
    if current is None:
        raise Problem("not_found")
    return text_view(*current)


def version_views(rows: Reader) -> list[TextVersion]:
    versions = site_texts.versions(rows, SITE_PARTITION)
    names = USERS.get_many(rows, {UserKey(row.by) for _, row in versions if row.by})
    return [
        TextVersion(
            version=number,
            name=row.name,
            important=row.important,
            characters=len(row.text),
            published_by=names[UserKey(row.by)].username if UserKey(row.by) in names else "",
            published_at=rfc3339(row.at_ms),
        )
        for number, row in versions
    ]


def text_view(number: int, row: SiteText) -> SiteTextView:
    return SiteTextView(row.name, row.text, number, rfc3339(row.at_ms))


def log_page(node: Node, stream: LogStream, cursor: str, limit: int = LOG_PAGE) -> Log:
    """Raises Problem invalid_field."""
    try:
        after = parse_id(cursor) if cursor else None
    except IdError as error:
        raise Problem("invalid_field", f"after: {error}") from None
    streams = [audit.ALL_STREAMS[stream]] if stream else list(audit.ALL_STREAMS.values())
    with node.database.read() as rows:
        stored, last = audit.entries(rows, streams, after, limit)
        known_since_ms = now_ms() - retention(rows).addresses
        names = usernames(rows, {entry.actor for _, entry in stored})
    entries = tuple(_log_entry(id, entry, names.get(entry.actor, ""), known_since_ms) for id, entry in stored)
    return Log(entries, None if last is None else str(last))


def _log_entry(id: int, entry: AuditEntry, actor_name: str, known_since_ms: int) -> LogEntry:
    return LogEntry(
        id=str(id),
        at=rfc3339(entry.at_ms),
        event=entry.event,
        actor=actor_name or (str(entry.actor) if entry.actor else ""),
        subject=entry.subject,
        detail=entry.detail,
        address=entry.address if entry.at_ms > known_since_ms else "",
        count=entry.count,
    )


def read_account(rows: Reader, user: int) -> Account:
    """Raises Refused not_found."""
    account = USERS.get(rows, UserKey(user))
    if account is None:
        raise user_not_found(user)
    counts = people.counts(rows, user)
    head = TIMELINE_HEADS.get(rows, TimelineHeadKey(user))
    suspension, signed_in_ms = find_suspension(rows, user), last_sign_in_ms(rows, user)
    return Account(
        id=str(user),
        username=account.username,
        display_name=account.display_name,
        role=account.role,
        state=account.state,
        private=account.private,
        created_at=rfc3339(account.created_ms),
        followers=counts.followers,
        following=counts.following,
        posts=people.post_count(head, counts),
        sessions=sum(1 for _ in SESSIONS.scan(rows, user)),
        original_bytes=counts.uploads,
        invited_by=inviter_of(rows, user),
        invitation=str(account.more.invitation) if account.more and account.more.invitation else "",
        limited=is_limited(account),
        quota_bytes=account.more.quota_bytes if account.more else 0,
        suspension_reason=shown_reason(suspension[1].reason) if suspension else "",
        members_only=is_members_only(account),
        members_only_locked=account.more is not None and account.more.members_only == LOCKED,
        retired=is_retired(account),
        last_sign_in_at=rfc3339(signed_in_ms) if signed_in_ms else None,
        declined=account.state == "waiting" and is_declined(rows, user),
    )
