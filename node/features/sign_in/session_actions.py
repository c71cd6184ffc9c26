"""Sessions: signing in and out, refresh tokens, and password checks, for the API and the web app."""

from os import urandom
from typing import Final

import msgspec
from blake3 import blake3

from cluster.clock import now_ms, now_s
from cluster.partition.commands import Refused
from node.features.accounts import session_commands
from node.features.accounts.username_actions import user_signing_in
from node.features.mail.mailer import Mailer
from node.features.sign_in.decision_access import suspended
from node.features.sign_in.device_names import device_name
from node.features.sign_in.known_devices import Device, KnownDevices
from node.features.sign_in.new_passwords import check_password
from node.features.sign_in.passwords import PASSWORD_MAX, Match, Passwords
from node.features.sign_in.provider_commands import OpenAfterProvider, ProviderStep
from node.features.sign_in.provider_rules import (
    LinkNeeded,
    LinkPermit,
    check_local_sign_in,
    check_may_set_password,
    needs_provider,
)
from node.features.sign_in.second_factor_needed import SecondFactorNeeded, check_second_factor
from node.features.sign_in.second_step_commands import (
    Entered,
    Entering,
    ReopenSession,
)
from node.features.sign_in.waiting_sign_ins import PasswordNeeded, check_not_waiting, check_one_time_password
from node.runtime.attempts import Attempts
from node.runtime.caller import Caller, is_recent
from node.runtime.database import Retry
from node.runtime.node import Node
from node.runtime.problems import Problem
from node.runtime.rate_limits import refused
from node.runtime.refresh_tokens import SECRET_BYTES, RefreshToken, Tokens, new_secret
from node.social import people
from node.social.keys import KnownAddressesKey, SessionKey, UserKey
from node.social.people import UserView, is_suspended, rfc3339
from node.social.records import KNOWN_ADDRESSES, SESSIONS, USERS
from node.social.validation import folded
from node.social.visibility import is_paused, is_retired
from storage.ids import partition_of

NAME_CHARACTERS_MAX: Final = 64  # of a typed username, in the keys of rate limits
# A phone may lose the response with its new tokens, and return much later with the previous ones. If a cookie
# was stolen, the session ends once the owner or the thief comes later than this, or with a token older than
# the newest two. A thief who keeps in step is not noticed, but has nothing once the password is changed.
BROWSER_REUSE_S: Final = 24 * 3600.0
NEVER_MS: Final = -1  # a time at which no password was changed


class SignedIn(msgspec.Struct, frozen=True):
    user: UserView
    access_token: str
    refresh_token: str
    token_type: str
    expires_in: int  # seconds


class Sessions:
    def __init__(self, node: Node) -> None:
        self._node = node
        self._devices = KnownDevices(node.signer)

    def expires_ms(self) -> int:
        """Return the time at which a session ends if it is opened or refreshed now."""
        return now_ms() + int(self._node.settings.accounts.refresh_token_s * 1000)

    # --- signing in ------------------------------------------------------------------------------------
    async def sign_in(self, caller: Caller, device: Device, username: str, password: str) -> RefreshToken:
        """Raises Problem rate_limited, wrong_credentials, suspended, and SecondFactorNeeded."""
        node = self._node
        await self._count_sign_in(caller, device, folded(username)[:NAME_CHARACTERS_MAX])
        # The account or its password may have been changed on another node a moment ago.
        user = await user_signing_in(node, username)
        try:
            return await self._check_and_open(caller, device, user, username, password)
        except (SecondFactorNeeded, PasswordNeeded, LinkNeeded):
            raise  # the password was right
        except Problem as problem:
            # An unknown username may be a password that was typed into the wrong field.
            self.log_failure(caller, folded(username) if user else "", problem.code)
            raise

    def log_failure(self, caller: Caller, username: str, reason: str) -> None:
        self._node.audit.note(
            "failures", "sign_in_failed", subject=username, detail=reason, address=caller.address
        )

    async def _check_and_open(
        self, caller: Caller, device: Device, user: int, username: str, password: str
    ) -> RefreshToken:
        check_one_time_password(self._node, user, password)
        changed_ms = await self._check(user, password)
        with self._node.database.read() as rows:
            may_appeal = is_suspended(rows, user)
        if not may_appeal:
            check_not_waiting(self._node, user)
        check_local_sign_in(self._node, user)
        check_second_factor(self._node, user, changed_ms)
        if may_appeal:
            raise suspended(self._node, user)
        secret = urandom(SECRET_BYTES)
        command = session_commands.OpenSession(user, changed_ms, blake3(secret).digest(), self.expires_ms())
        return await self.enter(caller, device, username, command, secret)

    async def enter(
        self,
        caller: Caller,
        device: Device,
        username: str,
        command: Entering,
        secret: bytes,
        provider: ProviderStep | None = None,
    ) -> RefreshToken:
        """Open a session for somebody who signs in. The device and its address are remembered, so that they
        can sign in even while others try wrong passwords. Mails a notice if neither was known. Raises Problem
        wrong_code, suspended, provider_needed."""
        node, user, name = self._node, command.user, folded(username)[:NAME_CHARACTERS_MAX]
        if provider is None:
            await self._check_provider_rules(caller, command, secret)
        knows_device = self._devices.find(device.marks, name, now_s()) is not None
        knows_address = self._knows_address(caller, name)
        client = self._client(caller, device, name)
        command = msgspec.structs.replace(command, client=client)
        opening = OpenAfterProvider(provider, command) if provider else command
        token = await self._open(caller, user, opening, secret)
        self._mark_device(device, name)
        if not knows_device and not knows_address:
            device_text, at = client.device or "?", rfc3339(now_ms())[:16]
            await node.get(Mailer).notify(user, "new_sign_in", device=device_text, at=at)
        return token

    async def _check_provider_rules(self, caller: Caller, command: Entering, secret: bytes) -> None:
        """Raises Problem provider_needed, LinkNeeded, and as `_open`."""
        node, user = self._node, command.user
        check_local_sign_in(node, user)
        if not needs_provider(node, user):
            return
        with node.database.read() as rows:
            credential = people.credential(rows, user)
        # Only the command can check a second factor. Its session has expired from the start.
        await self._open(caller, user, msgspec.structs.replace(command, expires_ms=0), secret)
        has_second_factor = not isinstance(command, session_commands.OpenSession)
        changed_ms = credential.changed_ms if credential else NEVER_MS
        raise LinkNeeded(node, LinkPermit(user, changed_ms, has_second_factor))

    async def _open(
        self,
        caller: Caller,
        user: int,
        command: Entering | OpenAfterProvider | ReopenSession,
        secret: bytes,
        retry: Retry | None = None,
    ) -> RefreshToken:
        """Open a session with a command that has the hash of `secret`. Raises Problem wrong_code,
        suspended."""
        # Allowed on a full disk: users must sign in to delete something, and a user's sessions are bounded.
        entered = await caller.do(
            partition_of(user),
            command,
            Entered,  # or `Opened`, which lacks its last field
            by=user,
            retry=retry,
            grows=False,
            step=session_commands.OpenSession.__name__,
        )
        if entered.is_suspended:
            raise suspended(self._node, user)
        if not entered.session:
            raise Problem("wrong_code", "this code is wrong, or was used before")
        return RefreshToken(user, entered.session, secret)

    async def end(self, caller: Caller, user: int, session: int) -> None:
        """End a session, if it has not ended yet. The client must have proved that the session is its own
        user's."""
        await caller.do(partition_of(user), session_commands.EndSession(user, session), grows=False)

    async def end_others(self, caller: Caller) -> None:
        """End all sessions of the caller except this one."""
        caller.require_session()
        await caller.do(
            caller.home, session_commands.EndOtherSessions(caller.user, caller.session.session), grows=False
        )

    async def show(self, token: RefreshToken) -> SignedIn:
        """Return the response to a sign-up or sign-in."""
        await self._node.database.require_visible(partition_of(token.user))
        with self._node.database.read() as rows:
            user = people.user_view(rows, token.user, token.user, self._node.avatar_url)
        tokens = self.tokens(token)
        return SignedIn(user, tokens.access_token, tokens.refresh_token, tokens.token_type, tokens.expires_in)

    # --- rate limits and known devices -----------------------------------------------------------------
    async def _count_sign_in(self, caller: Caller, device: Device, name: str) -> None:
        """Count an attempt: against the device if it signed in to this account before, otherwise against the
        name and the address. Raises Problem rate_limited."""
        attempts, address = self._node.get(Attempts), caller.address_key
        number = self._devices.find(device.marks, name, now_s())
        key = f"device:{number}" if number is not None else f"name:{name}@{address}"
        await attempts.require(caller, "sign_in", key)
        if number is not None:
            return
        # The address comes first, so that one that guessed too often uses up no attempts of the name.
        for wide in (f"{address}:sign_in", f"name:{name}"):
            verdict = await attempts.take("sign_in_wide", wide)
            if not verdict.allowed:
                if not self._knows_address(caller, name):
                    raise refused("sign_in_wide", verdict)
                return

    async def remember_first(
        self, caller: Caller, device: Device, token: RefreshToken, username: str
    ) -> None:
        """Remember the device and the address with which somebody has signed up."""
        name, user = folded(username)[:NAME_CHARACTERS_MAX], token.user
        self._mark_device(device, name)
        client = self._client(caller, device, name)
        command = session_commands.DescribeSession(user, token.session, client.device, client.address)
        await self._node.database.do(partition_of(user), command, grows=False)

    def _client(self, caller: Caller, device: Device, name: str) -> session_commands.Client:
        return session_commands.Client(
            device_name(device.user_agent), self._devices.digest_address(name, caller.address_key)
        )

    def _mark_device(self, device: Device, name: str) -> None:
        device.keep_marks(self._devices.add(device.marks, name, now_s()))

    def _knows_address(self, caller: Caller, name: str) -> bool:
        """Return whether the owner of this name recently signed in from the client's address."""
        with self._node.database.read() as rows:
            user = self._node.find_user(rows, name)
            known = KNOWN_ADDRESSES.get(rows, KnownAddressesKey(user)) if user else None
        return known is not None and self._devices.digest_address(name, caller.address_key) in known.digests

    # --- passwords -------------------------------------------------------------------------------------
    async def confirm_password(self, caller: Caller, password: str) -> int:
        """Check the password of the signed-in user. Each session has attempts of its own, so that others
        cannot use them up. Returns as `_check`. Raises Problem rate_limited, wrong_credentials."""
        session = caller.session
        await self._node.get(Attempts).require(caller, "sign_in", f"session:{session.session}:password")
        return await self._check(session.user, password)

    async def _check(self, user: int, password: str) -> int:
        """Return the `changed_ms` of the credential that matches the password. Raises Problem
        wrong_credentials."""
        node = self._node
        with node.database.read() as rows:
            credential = people.credential(rows, user) if user else None
        encoded = credential.password_hash if credential else None
        match = await node.get(Passwords).check(encoded, password[: PASSWORD_MAX + 1])
        if match is Match.NONE or credential is None:
            raise Problem("wrong_credentials")
        if match is Match.OTHER_SPELLING:
            await self._renew_hash(user, credential.changed_ms, password)
        return credential.changed_ms

    async def _renew_hash(self, user: int, changed_ms: int, password: str) -> None:
        """Replace a hash from before passwords were normalised, so that every keyboard works."""
        command = session_commands.RenewHash(user, changed_ms, await self._node.get(Passwords).hash(password))
        await self._node.database.do(partition_of(user), command, grows=False)

    async def change_password(
        self, caller: Caller, current: str, new: str, *, replaces_session: bool, keeps_keys: bool
    ) -> RefreshToken | None:
        """Change the password and end all other sessions, and unless `keeps_keys`, API keys and apps. With
        `replaces_session`, return a new session in place of the caller's: a stolen cookie could follow the
        old one. Raises Problem invalid_password, wrong_credentials, rate_limited, provider_needed, and
        session_too_old for a first password."""
        caller.require_session()
        node = self._node
        check_may_set_password(node, caller.user)
        with node.database.read() as rows:
            user = people.user_view(rows, caller.user, caller.user, node.avatar_url)
        await check_password(node, caller.user, new, user.username, user.display_name, node.site.view().name)
        try:
            changed_ms = await self._confirm_change(caller, current)
        except Problem as problem:
            # A retry after a success names a password that is not the current one any more. The remembered
            # result answers it; if there is none, the command is rejected.
            if caller.retry is None or problem.code != "wrong_credentials":
                raise
            changed_ms = NEVER_MS
        password_hash = await node.get(Passwords).hash(new)
        try:
            # The new session is opened first, so that only the change decides which sessions end. If nobody
            # can decide, the new one stays behind, but its token was never sent.
            token = await self._reopen(caller, changed_ms) if replaces_session else None
            kept = token.session if token else caller.session.session
            command = session_commands.ChangePassword(
                caller.user, kept, changed_ms, password_hash, keeps_keys
            )
            await caller.do(caller.home, command, grows=False)
        except Refused as refusal:
            if refusal.code == "unauthenticated":  # the password was changed during the check
                raise Problem("wrong_credentials") from None
            raise
        await node.get(Mailer).notify(caller.user, "password_changed")
        return token

    async def _confirm_change(self, caller: Caller, current: str) -> int:
        """Like `confirm_password`, but an account without a password needs a recent sign-in instead."""
        with self._node.database.read() as rows:
            credential = people.credential(rows, caller.user)
        if credential is None or credential.password_hash:
            return await self.confirm_password(caller, current)
        if not is_recent(self._node, caller.session):
            raise Problem("session_too_old", "a first password requires a recent sign-in; sign in again")
        return credential.changed_ms

    async def _reopen(self, caller: Caller, changed_ms: int) -> RefreshToken:
        """Open another session for a signed-in user."""
        secret = new_secret(caller.retry)
        command = ReopenSession(
            caller.user, caller.session.session, changed_ms, blake3(secret).digest(), self.expires_ms()
        )
        return await self._open(caller, caller.user, command, secret, caller.retry)

    # --- refresh tokens --------------------------------------------------------------------------------
    async def refresh(self, caller: Caller, device: Device, token: RefreshToken) -> RefreshToken:
        """Replace a token; the old one works once more for a short time. Raises Problem unauthenticated,
        suspended, provider_needed."""
        with self._node.database.read() as rows:
            account = USERS.get(rows, UserKey(token.user))
        must_wait = is_paused(account) and not is_retired(account)
        if must_wait and self.is_renewable(token):  # after a 401, clients would delete the token
            raise Problem(
                "provider_needed", "this account is paused; sign in at the site's identity provider"
            )
        reuse_s = self._node.settings.accounts.refresh_reuse_s
        replaced = await self._replace(caller, token, urandom(SECRET_BYTES), reuse_s)
        with self._node.database.read() as rows:
            account = USERS.get(rows, UserKey(token.user))
        if account is not None:  # its device may have signed in before devices were remembered
            self._mark_device(device, folded(account.username))
        return replaced

    async def renew(self, caller: Caller, token: RefreshToken) -> RefreshToken:
        """Replace a browser's token. A browser may send several requests in parallel, to different nodes, so
        for a day all requests with the old token get the same new one. Raises Problem unauthenticated,
        suspended."""
        return await self._replace(caller, token, token.successor(self._node.signer), BROWSER_REUSE_S)

    async def _replace(
        self, caller: Caller, token: RefreshToken, secret: bytes, reuse_s: float
    ) -> RefreshToken:
        database = self._node.database
        with database.read() as rows:
            if is_suspended(rows, token.user):
                raise Problem("suspended", "This account is suspended. Sign in to read why and to appeal.")
        command = session_commands.RefreshSession(
            token.user, token.session, token.hash, blake3(secret).digest(), self.expires_ms(),
            int(reuse_s * 1000),
        )  # fmt: skip
        refreshed = await caller.do(
            partition_of(token.user), command, session_commands.Refreshed, grows=False
        )
        if refreshed.revoked:
            raise Problem("unauthenticated", "this refresh token was already used; sign in again")
        return RefreshToken(token.user, token.session, secret)

    def is_over(self, token: RefreshToken) -> bool:
        """Return whether the session has ended, as far as this node knows. A suspension is left to
        `renew`, which names it."""
        with self._node.database.read() as rows:
            session = SESSIONS.get(rows, SessionKey(token.user, token.session))
            return session is None and not is_suspended(rows, token.user)

    def is_renewable(self, token: RefreshToken) -> bool:
        """Return whether `renew` would accept the token, as far as this node knows."""
        with self._node.database.read() as rows:
            session = SESSIONS.get(rows, SessionKey(token.user, token.session))
        reuse_ms = int(BROWSER_REUSE_S * 1000)
        return session is not None and session_commands.accepts_token(session, token.hash, reuse_ms, now_ms())

    def tokens(self, token: RefreshToken) -> Tokens:
        access = self._node.keyring.issue(token.user, token.session, now_s())
        expires_in = int(self._node.settings.accounts.access_token_s)
        return Tokens(access, token.text(self._node.signer), "Bearer", expires_in)
