"""What users change about signing in to their account: second factors, recovery codes, passkeys, mail
address.

All changes need a recent sign-in: a phone that somebody found must not lock its owner out. Their owner gets a
mail about each.
"""

from os import urandom
from typing import Final

import msgspec

from cluster.clock import now_ms, now_s
from node.features.accounts import second_factor_commands as second_factors
from node.features.accounts.second_factor_commands import (
    Added,
    AddPasskey,
    AskForPasskey,
    RemoveApp,
    RemovePasskey,
    SetApp,
    SetRecoveryCodes,
    UsedChallenge,
)
from node.features.mail import address_commands as mail_addresses
from node.features.mail.address_commands import RemoveAddress, SetAddress
from node.features.mail.mailer import LINK, Mailer
from node.features.sign_in import passkeys, recovery_codes, totp
from node.features.sign_in.passkeys import BadPasskey, from_text, make_challenge
from node.features.sign_in.recovery_actions import check_level
from node.features.sign_in.second_step_actions import relying_party
from node.http.consistency import add_token
from node.http.request import Request
from node.runtime.node import Node, ReadNode
from node.runtime.problems import Problem
from node.social.keys import UserKey
from node.social.people import rfc3339
from node.social.records import USERS
from storage.ids import partition_of
from storage.rows import Reader


class PasskeyView(msgspec.Struct, frozen=True):
    id: str
    name: str
    added_at: str
    used_at: str | None


class SecurityView(msgspec.Struct, frozen=True):
    authenticator_app: bool
    passkeys: tuple[PasskeyView, ...]
    passkey_after_password: bool  # a passkey is a second factor
    recovery_codes: int  # that are left
    address: str | None  # a confirmed mail address
    unconfirmed_address: str | None
    site_sends_mail: bool


class AppSetup(msgspec.Struct, frozen=True):
    """A new secret for an authenticator app."""

    setup: str  # to be sent back with the first code
    secret: str  # for people who type it
    uri: str  # the content of a QR code


class PasskeySetup(msgspec.Struct, frozen=True):
    """The options for `navigator.credentials.create()`."""

    challenge: str
    rp_id: str
    rp_name: str
    user: str  # the id, in base64url
    username: str
    algorithms: tuple[int, ...]
    known: tuple[str, ...]  # ids of the passkeys that exist


ALGORITHMS: Final = (-7, -8, -257)  # ES256, Ed25519, RS256: every authenticator has one of them


def is_recent(node: ReadNode, request: Request) -> bool:
    age_s = (now_ms() - request.session.opened_ms) / 1000
    return age_s <= node.settings.accounts.admin_session_s


def view_of(node: Node, rows: Reader, user: int) -> SecurityView:
    factors, address = second_factors.read(rows, user), mail_addresses.read(rows, user)
    now = now_ms()
    views = tuple(
        PasskeyView(str(id), one.name, rfc3339(one.made_ms), rfc3339(one.used_ms) if one.used_ms else None)
        for id, one in second_factors.passkeys(rows, user).items()
    )
    is_waiting = address.wanted is not None and address.until_ms > now
    return SecurityView(
        authenticator_app=bool(factors.app),
        passkeys=views,
        passkey_after_password=factors.asks_passkey,
        recovery_codes=len(factors.codes),
        address=address.confirmed.text if address.confirmed else None,
        unconfirmed_address=address.wanted.text if address.wanted and is_waiting else None,
        site_sends_mail=node.get(Mailer).is_configured,
    )


class AccountSecurity:
    def __init__(self, node: Node) -> None:
        self._node = node

    def check(self, request: Request) -> None:
        """Raises Problem session_too_old, conflict."""
        if not is_recent(self._node, request):
            detail = "changing how you sign in requires a recent sign-in; sign in again"
            raise Problem("session_too_old", detail)
        check_level(self._node)

    async def view(self, request: Request) -> SecurityView:
        await self._node.database.require_visible(partition_of(request.viewer))
        with self._node.database.read() as rows:
            return view_of(self._node, rows, request.viewer)

    async def _change(self, request: Request, command: msgspec.Struct, notice: str) -> None:
        user = request.viewer
        add_token(request, await self._node.database.do(partition_of(user), command, grows=False))
        if notice:
            await self._node.get(Mailer).notify(user, notice)

    def _username(self, user: int) -> str:
        with self._node.database.read() as rows:
            account = USERS.get(rows, UserKey(user))
        return account.username if account else ""

    # --- authenticator app and recovery codes ----------------------------------------------------------
    def new_app(self, request: Request, setup: str = "") -> AppSetup:
        """A new secret, or again the one of `setup`."""
        self.check(request)
        signer = self._node.signer
        random = urandom(totp.NUMBER_BYTES)
        number = self._number(setup) if setup else totp.new_number(signer, random, now_ms())
        secret = totp.secret_of(signer, request.viewer, number)
        site = self._node.site.view().name or "Heliograph"
        uri = totp.setup_uri(secret, self._username(request.viewer), site)
        return AppSetup(number.hex(), totp.key_text(secret), uri)

    def _number(self, setup: str) -> bytes:
        try:
            number = bytes.fromhex(setup)
        except ValueError:
            number = b""
        if len(number) not in (totp.NUMBER_BYTES, totp.NUMBER_BYTES + totp.TIME_BYTES):
            raise Problem("invalid_field", "setup: send the value that belongs to the secret")
        return number

    async def set_app(self, request: Request, setup: str, code: str) -> tuple[str, ...]:
        """Use an app, whose first code proves that it has the secret. Returns new recovery codes if the
        account has none yet. Raises Problem wrong_code."""
        self.check(request)
        node, user, number = self._node, request.viewer, self._number(setup)
        step = totp.find_step(totp.secret_of(node.signer, user, number), code, now_s())
        if not step:
            raise Problem("wrong_code", "this code is wrong; if that persists, check the clock of your phone")
        with node.database.read() as rows:
            needs_codes = not second_factors.read(rows, user).codes
        codes = recovery_codes.make_codes() if needs_codes else ()
        command = SetApp(user, request.session.session, number, step, self._digests(user, codes))
        await self._change(request, command, "app_added")
        return codes

    def _digests(self, user: int, codes: tuple[str, ...]) -> tuple[bytes, ...]:
        return tuple(recovery_codes.digest(self._node.signer, user, code) for code in codes)

    async def remove_app(self, request: Request) -> None:
        self.check(request)
        await self._change(request, RemoveApp(request.viewer), "app_removed")

    async def new_codes(self, request: Request) -> tuple[str, ...]:
        """Replace the recovery codes."""
        self.check(request)
        codes = recovery_codes.make_codes()
        command = SetRecoveryCodes(request.viewer, self._digests(request.viewer, codes))
        await self._change(request, command, "codes_made")
        return codes

    # --- passkeys --------------------------------------------------------------------------------------
    def new_passkey(self, request: Request) -> PasskeySetup:
        self.check(request)
        node, user = self._node, request.viewer
        site = relying_party(node, request)
        with node.database.read() as rows:
            known = [one.credential for one in second_factors.passkeys(rows, user).values()]
        return PasskeySetup(
            challenge=make_challenge(node.signer, passkeys.ADD, now_s()),
            rp_id=site.id,
            rp_name=node.site.view().name or "Heliograph",
            user=passkeys.to_text(user.to_bytes(8, "big")),
            username=self._username(user),
            algorithms=ALGORITHMS,
            known=tuple(passkeys.to_text(passkeys.credential_id(one)) for one in known),
        )

    async def add_passkey(self, request: Request, name: str, client_data: str, attestation: str) -> int:
        """Returns the id of the passkey. Raises Problem invalid_field, conflict."""
        self.check(request)
        node, user = self._node, request.viewer
        site = relying_party(node, request)
        try:
            found = passkeys.check_new(
                node.signer, site, from_text(client_data), from_text(attestation), now_s()
            )
        except BadPasskey as error:
            raise Problem("invalid_field", str(error)) from None
        used = UsedChallenge(found.challenge.number, found.challenge.until_ms)
        command = AddPasskey(
            user,
            request.session.session,
            found.credential,
            found.count,
            name.strip(),
            found.is_verified,
            used,
        )
        done = await node.database.do(partition_of(user), command, Added, grows=False)
        add_token(request, done)
        await node.get(Mailer).notify(user, "passkey_added")
        return done.result.passkey

    async def remove_passkey(self, request: Request, passkey: int) -> None:
        self.check(request)
        await self._change(request, RemovePasskey(request.viewer, passkey), "passkey_removed")

    async def ask_for_passkey(self, request: Request, *, is_required: bool) -> None:
        """Whether a passkey is required after the password. Raises Problem conflict."""
        self.check(request)
        notice = "passkey_required" if is_required else "passkey_not_required"
        await self._change(request, AskForPasskey(request.viewer, is_required), notice)

    # --- mail address ----------------------------------------------------------------------------------
    async def set_address(self, request: Request, text: str, language: str) -> None:
        """Mail a link that confirms the address. Raises Problem invalid_field, conflict, rate_limited."""
        self.check(request)
        mail, user = self._node.get(Mailer), request.viewer
        if not mail.is_configured:
            raise Problem("conflict", "this site sends no mails")
        address = mail.find_address(text)
        if address is None:
            raise Problem("invalid_field", "address: expected a mail address such as ada@example.org")
        letter = mail.letter(language, "confirm", user, link=LINK)
        await self._change(request, SetAddress(user, address, language, letter), "")
        mail.hurry()

    async def remove_address(self, request: Request) -> None:
        self.check(request)
        mail, user = self._node.get(Mailer), request.viewer
        with self._node.database.read() as rows:
            language = mail_addresses.read(rows, user).language
        notice = mail.letter(language, "address_changed", user)
        await self._change(request, RemoveAddress(user, notice), "")
        mail.hurry()
