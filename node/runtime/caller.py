"""The user on whose behalf an action runs, whichever protocol the request came by."""

from collections.abc import Awaitable, Callable
from typing import Any, NamedTuple, Self, TypedDict, Unpack, overload

import msgspec

from cluster.clock import now_ms
from node.runtime.admin_factor import check_factor
from node.runtime.database import Retry, join_tokens
from node.runtime.node import Node, ReadNode
from node.runtime.problems import Problem
from node.runtime.rate_limits import Verdict
from node.runtime.site_settings import MEMBERS
from node.social.audit import SUBJECT_MAX, AuditEntry
from node.social.closed_site import FIRST_WRITES, FirstWriteKey, NoteFirstWrite
from node.social.feature_levels import Level
from node.social.people import NOBODY, Signed
from node.social.published_texts import marked_fields
from storage.ids import partition_of


class AuditNote(msgspec.Struct):
    """What the audit log will say about an admin's request. Handlers may correct it."""

    subject: str = ""  # the account, post or setting that was changed
    detail: str = ""
    is_change: bool = True  # False: nothing was changed, so there is nothing to log


class PublishingRules(NamedTuple):
    """The service behind `Caller.check`. The feature `checks` adds it, because it has the forbidden words."""

    apply: Callable[[Caller, Any, msgspec.Struct | None, bool], Awaitable[Any]]


class Options(TypedDict, total=False):
    by: int
    retry: Retry | None
    step: str
    grows: bool
    delivered_to: int | None
    early: bool


class Caller:
    """Sends commands for one request, and remembers the writes that its client must be able to read."""

    __slots__ = (
        "_on_write",
        "_token",
        "address",
        "address_key",
        "is_operator",
        "node",
        "note",
        "on_limit",
        "retry",
        "signed",
        "user",
    )

    def __init__(
        self,
        node: Node,
        signed: Signed | None = None,
        *,
        is_operator: bool = False,
        retry: Retry | None = None,
        address: str = "",
        address_key: str = "",
        note: AuditNote | None = None,
        on_write: Callable[[str], None] = lambda _: None,
        on_limit: Callable[[Verdict], None] = lambda _: None,
    ) -> None:
        """`on_write` gets the `Heliograph-Token` of all writes so far, after each of them. `on_limit` gets
        the state of a rate limit that an action has counted against."""
        self.node = node
        self.signed = signed  # the session or API key; None for visitors and for the node's operator
        self.is_operator = is_operator  # has sent the admin token to the admin listener
        self.user = signed.user if signed else NOBODY
        self.retry = retry  # set if the client may send the request again
        self.address = address  # of the client, for the audit log
        self.address_key = address_key  # the same, as a key of rate limits
        self.note = note or AuditNote()
        self.on_limit = on_limit
        self._on_write = on_write
        self._token = ""

    @classmethod
    def on_behalf_of(cls, node: Node, user: int) -> Self:
        """Return a caller for background work that the user has asked for earlier. It has no session and no
        role, and counts as having accepted the site's texts: check them when the work is queued."""
        caller = cls(node)
        caller.user = user
        return caller

    @property
    def session(self) -> Signed:
        """The session, for actions that require one."""
        assert self.signed is not None
        return self.signed

    @property
    def home(self) -> int:
        """The partition of the user."""
        return partition_of(self.user)

    @overload
    async def do[T](
        self,
        partition: int,
        command: msgspec.Struct,
        result: type[T],
        *,
        checked: msgspec.Struct | None = None,
        **options: Unpack[Options],
    ) -> T: ...

    @overload
    async def do(
        self,
        partition: int,
        command: msgspec.Struct,
        result: Any = None,
        *,
        checked: msgspec.Struct | None = None,
        **options: Unpack[Options],
    ) -> Any: ...

    async def do(
        self,
        partition: int,
        command: msgspec.Struct,
        result: Any = None,
        *,
        checked: msgspec.Struct | None = None,
        **options: Unpack[Options],
    ) -> Any:
        """Check a command, execute it and return its result. The options and errors are those of `check` and
        `Database.do`.

        A repeated request gets the first result, unless the command is sent with `retry=None`. Two commands
        of one type in one request need different `step`s.
        """
        if command is not checked and marked_fields(type(command)):
            command = await self.check(command, checked)
        if self.user != NOBODY and self.node.site.view().readers == MEMBERS:
            await self._note_first_write()
        options.setdefault("retry", self.retry)
        options.setdefault("by", self.user)
        executed = await self.node.database.do(partition, command, result, **options)
        self.wrote(executed.token)
        return executed.result

    async def _note_first_write(self) -> None:
        """Make sure that what the user writes for "All members" keeps that audience if the site opens."""
        database = self.node.database
        if database.level < Level.VERSION_1_4:
            return
        with database.read() as rows:
            if FIRST_WRITES.has(rows, FirstWriteKey(self.user)):
                return
        await database.do(self.home, NoteFirstWrite(self.user), grows=False)

    async def check[Command: msgspec.Struct](
        self, command: Command, checked: msgspec.Struct | None = None, *, counts: bool = True
    ) -> Command:
        """Apply the site's terms, forbidden words and limits for new accounts to the marked texts of a
        command (`published_texts.py`), and return the command with its `review`.

        `do` calls this. An action calls it only to learn the review, or before a step with effects, such as
        storing a file. It then passes the result to `do` as `checked`, so that nothing counts twice.

        `checked` is an earlier version of the command, or a record with the texts that it replaces: only
        other texts are checked. Without `counts`, the limits are neither applied nor used up.

        Raises Problem texts_not_accepted, text_not_allowed, and Refused new_account_limit.
        """
        reviewed: Command = await self.node.get(PublishingRules).apply(self, command, checked, counts)
        return reviewed

    def wrote(self, token: str) -> None:
        """Remember a write that a service has made for the caller."""
        self._token = join_tokens(token, self._token) if self._token else token
        self._on_write(self._token)

    def require_accepted_texts(self) -> None:
        """Apply `check_accepted` to what is published without a text, such as a like or a file."""
        check_accepted(self.node, self.signed)

    def require_session(self) -> None:
        """Refuse visitors and API keys. Raises Problem unauthenticated, forbidden."""
        if self.signed is None:
            raise Problem("unauthenticated", "sign in first")
        check_session(self.signed)

    def require_admin(self, *, moderators: bool = False) -> None:
        """Require the operator, or a session that passes `check_admin`. Raises the same problems."""
        if self.is_operator:
            return
        if self.signed is not None:
            check_session(self.signed)
        check_admin(self.node, self.signed, moderators=moderators)

    def log_entry(self, event: str, subject: str, detail: str) -> AuditEntry:
        """Return an entry, without the address, for a command that writes it with `audit.log_action`."""
        self.note.is_change = False  # the route need not log it again
        return AuditEntry(event, 0, self.user, subject[:SUBJECT_MAX], detail[:SUBJECT_MAX], "", 1)

    async def audit(self, event: str, subject: str = "", detail: str = "") -> None:
        """Write an action of an admin or a moderator to the audit log."""
        self.node.audit.note(
            "admin", event, actor=self.user, subject=subject, detail=detail, address=self.address
        )
        self.note.is_change = False  # the route need not log it again
        await self.node.audit.flush()

    async def audit_if(self, is_change: bool, event: str, subject: str = "", detail: str = "") -> None:
        """Like `audit`, for a form that may be saved as it was."""
        self.note.is_change = False
        if is_change:
            await self.audit(event, subject, detail)


def check_accepted(node: ReadNode, signed: Signed | None) -> None:
    """Let nobody publish before they have accepted the site's present texts. Reading and deleting go on, so
    that old clients keep working. Raises Problem texts_not_accepted."""
    site = node.site.view()
    if signed is not None and signed.accepted_texts < site.accepted_version_min:
        raise Problem(
            "texts_not_accepted",
            f"the texts of this site have changed: read them (GET /v1/site names them), then accept them "
            f"with PUT /v1/site/accepted and texts_version {site.texts_version}",
        )


def check_admin(node: ReadNode, signed: Signed | None, *, moderators: bool = False) -> None:
    """Require an admin, or a moderator if `moderators`, who signed in recently: a browser left open in a café
    is no admin. Raises Problem forbidden, session_too_old, admin_second_factor."""
    if signed is None or not (is_moderator(signed) if moderators else is_admin(signed)):
        role = "moderator or admin" if moderators else "admin"
        raise Problem("forbidden", f"this requires an account with the role {role}")
    age_s = (now_ms() - signed.opened_ms) / 1000
    age_s_max = node.settings.accounts.admin_session_s
    if age_s > age_s_max:
        detail = f"this session was opened {age_s:.0f} s ago; sign in again for admin actions"
        raise Problem("session_too_old", f"{detail} (limit: {age_s_max:.0f} s)")
    check_factor(node, signed)


def check_session(signed: Signed) -> None:
    """Raises Problem forbidden for an API key."""
    if signed.key_scope:
        raise Problem("forbidden", "API keys and apps cannot do this; sign in, and send an access token")


def is_recent(node: ReadNode, session: Signed) -> bool:
    age_s = (now_ms() - session.opened_ms) / 1000
    return age_s <= node.settings.accounts.admin_session_s


def is_admin(signed: Signed | None) -> bool:
    return signed is not None and signed.role == "admin"


def is_moderator(signed: Signed | None) -> bool:
    """Return whether the user may decide cases, as a moderator or an admin."""
    return signed is not None and signed.role in ("moderator", "admin")
