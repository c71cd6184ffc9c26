"""Sign-up: creates accounts, for everybody, with an invitation or with the approval of a moderator, as the
site's settings say.

All checks come before the password is hashed, because a hash is expensive. Sign-ups without an invitation
count against the limits of their address. Those with a valid invitation count against a limit of the
invitation, so that all members of a club can sign up in the same Wi-Fi.
"""

from collections.abc import Awaitable, Callable
from functools import partial
from os import urandom
from typing import Annotated, Any, Final

import msgspec
from blake3 import blake3
from msgspec import Meta

from cluster.clock import now_ms, now_s
from cluster.partition.commands import Refused
from node.features.accounts import session_commands as sessions
from node.features.accounts.commands import SignedUp, SignUp
from node.features.accounts.waiting_account_commands import ANSWER_MAX, EMAIL_MAX
from node.features.mail.mailer import Mailer
from node.features.media.actions import limit_downloads
from node.features.sign_in.known_devices import Device
from node.features.sign_in.new_passwords import check_length, check_password
from node.features.sign_in.passwords import Passwords
from node.features.sign_in.session_actions import BROWSER_REUSE_S, Sessions
from node.features.sign_up import invitation_commands
from node.features.sign_up.imported_account_commands import ClaimAccount
from node.features.sign_up.invitation_commands import Held
from node.features.sign_up.invitations import SiteInvitations
from node.features.sign_up.invited import FoundInvitation, partition_of_link, read_invitation
from node.features.sign_up.new_account_commands import (
    Application,
    CreateAccount,
    CreateMembersOnlyAccount,
    Invited,
)
from node.runtime.caller import Caller
from node.runtime.node import Node
from node.runtime.problems import Problem
from node.runtime.rate_limits import site_key
from node.runtime.refresh_tokens import RefreshToken, new_secret
from node.runtime.settings import Oidc
from node.runtime.site_settings import (
    APPROVAL,
    CLOSED,
    INVITATION,
    MEMBERS_ONLY,
    OPEN,
    SiteChanges,
    SiteView,
    check_site_name,
    check_site_rules,
)
from node.social import people, validation
from node.social.keys import SessionKey
from node.social.records import SESSIONS
from node.social.validation import folded
from storage.ids import partition_of

ATTEMPT_BYTES: Final = 16
# Partitions store results for retries of sign-ups under this id, which no user has.
SIGN_UP_SCOPE: Final = 1 << 23

Send = Callable[..., Awaitable[SignedUp]]  # takes the partition, the command and a `step`


class NewUser(msgspec.Struct, frozen=True, forbid_unknown_fields=True):
    username: str
    password: str
    display_name: str = ""
    invitation: str = ""  # a link, or its last part
    # The `texts_version` of the site whose texts the user has read and accepted.
    accepted_texts: Annotated[int, Meta(ge=0)] = 0
    # The answer to the site's `question`, if moderators approve new accounts.
    answer: Annotated[str, Meta(max_length=ANSWER_MAX)] | None = None
    email: Annotated[str, Meta(max_length=EMAIL_MAX)] = ""  # for the moderators' decision


class Requested(msgspec.Struct, frozen=True):
    """An account that moderators must approve before anybody can sign in to it."""

    username: str
    state: str  # "waiting"


class Checked(msgspec.Struct, frozen=True):
    """A sign-up that is allowed."""

    password_hash: str
    accepted_texts: int
    invitation: FoundInvitation | None
    is_application: bool


class SignUps:
    def __init__(self, node: Node, sessions: Sessions) -> None:
        self._node = node
        self._sessions = sessions
        self.watchers: list[Callable[[int], Awaitable[None]]] = []  # get each account that nobody invited

    async def check(self, caller: Caller, new_user: NewUser, *, by_provider: bool = False) -> Checked:
        """Check everything that can be checked before the account is created, and hash the password. A
        person whom the identity provider has confirmed has none, and counts against no address. Raises
        Problem."""
        node = self._node
        if not by_provider:
            check_length(new_user.password)
        _check_texts(new_user, node.engine.level)
        await caller.check(SignUp(new_user.username, new_user.display_name, "", b"", 0))
        site = await node.site.current_view()
        site = site_for_provider(site, node.settings.oidc) if by_provider else site
        invitation = await self._check_invitation(caller, site, new_user)
        if not by_provider:
            self._check_local(caller, invitation)
        is_application = site.sign_up == APPROVAL and invitation is None
        if is_application and new_user.answer is None:
            question = f": {site.question}" if site.question else ""
            raise Problem("answer_needed", f"moderators approve new accounts; send an `answer`{question}")
        if new_user.accepted_texts < site.accepted_version_min:
            raise Problem("texts_not_accepted", TEXTS_NOT_ACCEPTED)
        accepted = min(new_user.accepted_texts, site.texts_version)
        if by_provider:
            return Checked("", accepted, invitation, is_application)
        # An attempt with a weak password does not count as a sign-up, but checking the password takes time.
        node.limits.take("writes", [caller.address_key], now_s())
        names = (new_user.username, new_user.display_name, site.name)
        await check_password(node, invitation.account if invitation else 0, new_user.password, *names)
        if invitation is not None and not invitation.ended:
            key = f"invitation:{invitation.id or invitation.account}"
            node.limits.take("sign_in_wide", [key], now_s())
        else:
            self._count_address(caller)
        password_hash = await node.get(Passwords).hash(new_user.password)
        return Checked(password_hash, accepted, invitation, is_application)

    async def _check_invitation(
        self, caller: Caller, site: SiteView, new_user: NewUser
    ) -> FoundInvitation | None:
        """Return the invitation, which may have ended: then only a retry can succeed, because it finds the
        account that it has created. Only invalid links count against the rate limit. Raises Problem
        sign_up_closed, invitation_needed, invitation_unknown, invalid_field, rate_limited."""
        node, invitation = self._node, None
        if new_user.invitation:
            partition = partition_of_link(new_user.invitation)
            if partition is not None and partition < node.partitions:
                await node.database.require_current(partition)
            with node.database.read() as rows:
                invitation = read_invitation(node, rows, new_user.invitation)
                account = invitation.personal_account(rows)
            if not invitation.id and not invitation.account:
                self._count_address(caller)
                raise Problem("invitation_unknown", "this is not an invitation to this site")
            if account is not None:
                if folded(account.username) != folded(new_user.username):
                    raise Problem("invalid_field", f"username: this link is for {account.username}")
                return invitation  # its account exists, whoever may sign up
        if invitation is None and node.get(SiteInvitations).awaits_admin():
            raise Problem("sign_up_closed", "this site is new; sign-up begins when it has an admin")
        if site.sign_up == CLOSED and not (invitation and invitation.is_for_first_admin):
            raise Problem("sign_up_closed", "only the admins of this site can make accounts")
        if site.sign_up == INVITATION and invitation is None:
            raise Problem("invitation_needed", "ask a member of this site for an invitation link")
        return invitation

    def _check_local(self, caller: Caller, invitation: FoundInvitation | None) -> None:
        """Raises Problem provider_needed, rate_limited."""
        oidc = self._node.settings.oidc
        if oidc.provider_only and not (invitation and invitation.is_for_first_admin):
            raise Problem("provider_needed", f"sign up with a browser, through {oidc.name}")
        if invitation is None or invitation.ended:
            for limit, key in _address_limits(caller):
                self._node.limits.check(limit, [key], now_s())

    def _count_address(self, caller: Caller) -> None:
        limits = self._node.limits
        for limit, key in _address_limits(caller):
            limits.check(limit, [key], now_s())
        for limit, key in _address_limits(caller):
            verdict = limits.take(limit, [key], now_s())
            if limit == "sign_up":
                caller.on_limit(verdict)

    async def sign_up(
        self,
        caller: Caller,
        device: Device,
        new_user: NewUser,
        checked: Checked,
        language: str,
        reuse_s: float | None = None,
    ) -> RefreshToken | None:
        """Create an account and open its first session; None if a moderator must approve the account. A retry
        gets the same session. `language` is for the mail about the moderator's decision. Raises Refused,
        Problem username_taken."""
        secret = new_secret(caller.retry)
        command = SignUp(
            new_user.username, new_user.display_name, checked.password_hash, blake3(secret).digest(),
            self._sessions.expires_ms(),
        )  # fmt: skip
        application = self._application(new_user, language) if checked.is_application else None
        send = partial(caller.do, result=SignedUp, by=SIGN_UP_SCOPE)
        signed_up = await self._create(caller, send, command, checked, application)
        if application is not None:
            return None
        if checked.invitation is None:
            for watch in self.watchers:
                await watch(signed_up.user)
        token = RefreshToken(signed_up.user, signed_up.session, secret)
        if caller.retry is not None:
            await self._check_unchanged(token, reuse_s or self._node.settings.accounts.refresh_reuse_s)
        await self._sessions.remember_first(caller, device, token, new_user.username)
        return token

    async def create_linked(
        self,
        caller: Caller,
        new_user: NewUser,
        checked: Checked,
        language: str,
        wrap: Callable[[Any], msgspec.Struct],
        delivered_to: int,
    ) -> int:
        """Create an account without a password, and return its id. `wrap` adds the link to the command."""

        async def send(partition: int, command: msgspec.Struct, step: str = "") -> SignedUp:
            return await caller.do(
                partition, wrap(command), SignedUp, by=SIGN_UP_SCOPE, step=step, delivered_to=delivered_to
            )

        command = SignUp(new_user.username, new_user.display_name, "", b"", 0)
        application = self._application(new_user, language) if checked.is_application else None
        return (await self._create(caller, send, command, checked, application)).user

    async def set_up_site(
        self, caller: Caller, device: Device, new_user: NewUser, changes: SiteChanges, language: str
    ) -> RefreshToken | None:
        """Create the account of the first admin, open a session for a browser, and save the site's first
        settings. Raises Problem invitation_used, and what `check` and `sign_up` raise."""
        check_site_name(changes.name or "")
        check_site_rules(changes.rules or "")
        site_invitations = self._node.get(SiteInvitations)
        if site_invitations.first_admin_invitation() != site_invitations.find_invitation(new_user.invitation):
            raise Problem("invitation_used", "this site has already been set up")
        checked = await self.check(caller, new_user)
        token = await self.sign_up(caller, device, new_user, checked, language, BROWSER_REUSE_S)
        await self._node.site.change(changes, token.user if token else 0)
        return token

    def _application(self, new_user: NewUser, language: str) -> Application:
        mail = self._node.get(Mailer)
        address = mail.find_address(new_user.email) if new_user.email else None
        if new_user.email and address is None:
            raise Problem("invalid_field", "email: this is not a mail address")
        return Application(new_user.answer or "", address.text if address else "", language)

    async def _create(
        self,
        caller: Caller,
        send: Send,
        command: SignUp,
        checked: Checked,
        application: Application | None,
    ) -> SignedUp:
        node, invitation = self._node, checked.invitation
        home = node.partition_of_name(command.username)
        if invitation is not None and invitation.account:
            signed_up = await self._claim(send, invitation.account, command, checked)
        elif invitation is not None:
            signed_up = await self._create_invited(caller, send, home, command, checked, invitation)
        else:
            create = with_default(node, CreateAccount(command, checked.accepted_texts, None, application))
            signed_up = await send(home, create, step=SignUp.__name__)
        node.audit.note(
            "sign_ups", "apply" if application else "sign_up", actor=signed_up.user,
            subject=command.username, address=caller.address,
            detail=str(invitation.id or "") if invitation else "",
        )  # fmt: skip
        await limit_downloads(node, signed_up.user)
        return signed_up

    async def _claim(self, send: Send, account: int, command: SignUp, checked: Checked) -> SignedUp:
        """Give the account of an imported list its first password."""
        claim = ClaimAccount(
            account, command.password_hash, checked.accepted_texts, command.refresh_hash, command.expires_ms
        )
        return await send(partition_of(account), claim)

    async def _create_invited(
        self,
        caller: Caller,
        send: Send,
        home: int,
        command: SignUp,
        checked: Checked,
        invitation: FoundInvitation,
    ) -> SignedUp:
        """Create an account with an invitation. The two may be in different partitions, so one use of the
        invitation is reserved first."""
        database, id = self._node.database, invitation.id
        invitation_home = partition_of(id)
        attempt = caller.retry.command_id("invitation") if caller.retry else urandom(ATTEMPT_BYTES)
        held = (
            await database.do(invitation_home, invitation_commands.HoldInvitation(id, attempt), Held)
        ).result
        invited = Invited(id, attempt, held.until_ms, held.role, invitation.row.by if invitation.row else 0)
        create = with_default(self._node, CreateAccount(command, checked.accepted_texts, invited, None))
        step = invitation_commands.SignUpInvited.__name__
        try:
            return await send(home, create, step=step)
        except Refused:
            await database.do(
                invitation_home, invitation_commands.ReleaseInvitation(id, attempt), grows=False
            )
            raise

    async def _check_unchanged(self, token: RefreshToken, reuse_s: float) -> None:
        """Reject a retry of a sign-up if the account has changed since.

        The stored result names a session, but the client may have lost the right to it: the password may have
        been changed, or the session may have ended. Raises Problem username_taken.
        """
        await self._node.database.require_visible(partition_of(token.user))
        with self._node.database.read() as rows:
            credential = people.credential(rows, token.user)
            session = SESSIONS.get(rows, SessionKey(token.user, token.session))
        reuse_ms = int(reuse_s * 1000)
        if (
            not session
            or not credential
            or credential.changed_ms != session.opened_ms  # the password was set with this session
            or not sessions.accepts_token(session, token.hash, reuse_ms, now_ms())
        ):
            raise Problem("username_taken", "this account already exists; sign in with its current password")


TEXTS_NOT_ACCEPTED: Final = (
    "this site asks everybody to accept its texts: GET /v1/site names them, and the `texts_version` to accept"
)


def site_for_provider(site: SiteView, oidc: Oidc) -> SiteView:
    """Return the site's rules for people whom the provider admits. A list of its groups or domains counts as
    an invitation."""
    is_invited = site.sign_up == INVITATION and (oidc.allowed_groups or oidc.google_domains)
    return msgspec.structs.replace(site, sign_up=OPEN) if is_invited else site


def with_default(node: Node, command: CreateAccount) -> CreateAccount | CreateMembersOnlyAccount:
    """Return the command that the site's setting for new accounts requires. Call `current_view` first."""
    return CreateMembersOnlyAccount(command) if node.site.view().new_accounts == MEMBERS_ONLY else command


def _address_limits(caller: Caller) -> list[tuple[str, str]]:
    """(limit, key) of the client's address, and for IPv6 also of the site's network around it."""
    wide = site_key(caller.address_key)
    return [("sign_up", caller.address_key), *([("sign_up_wide", wide)] if wide else [])]


def _check_texts(new_user: NewUser, level: int) -> None:
    """Raises Problem invalid_field."""
    try:
        validation.check_new_username(new_user.username, level)
        validation.check_display_name(new_user.display_name)
    except Refused as refusal:
        raise Problem("invalid_field", refusal.detail) from None
