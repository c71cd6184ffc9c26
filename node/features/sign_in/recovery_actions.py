"""New passwords with a link or a recovery code, and the confirmation of mail addresses."""

from cluster.clock import now_ms
from node.features.accounts.username_actions import user_signing_in
from node.features.mail import address_commands
from node.features.mail.address_commands import CONFIRM, RECOVER, ConfirmAddress
from node.features.mail.mailer import Mailer, link_path
from node.features.sign_in import recovery_codes, recovery_commands
from node.features.sign_in.forgotten_passwords import ForgottenPasswords
from node.features.sign_in.new_passwords import check_length, check_password
from node.features.sign_in.passwords import Passwords
from node.features.sign_in.provider_rules import check_may_set_password
from node.features.sign_in.recovery_commands import Made, MakeRecoveryLink, UseRecoveryCode, UseRecoveryLink
from node.runtime.account_links import read_token
from node.runtime.attempts import Attempts
from node.runtime.caller import Caller
from node.runtime.database import ALL_DESTINATIONS
from node.runtime.node import Node
from node.runtime.problems import Problem
from node.runtime.tokens import TokenError
from node.social import people
from node.social.keys import UserKey
from node.social.records import USERS
from node.social.validation import folded
from storage.ids import partition_of


class AccountRecovery:
    def __init__(self, node: Node) -> None:
        self._node = node

    async def _count(self, caller: Caller, *keys: str) -> None:
        """Count an attempt for the client's address and for what it tries to guess. Raises Problem
        rate_limited."""
        for key in (f"{caller.address_key}:recovery", *keys):
            await self._node.get(Attempts).require(caller, "sign_in", key)

    async def mail_link(self, caller: Caller, account: str) -> None:
        """Mail a link to the accounts with this username or address. The response never says whether there is
        one. Raises Problem conflict, rate_limited."""
        if not self._node.get(Mailer).is_configured:
            raise Problem("conflict", "this site sends no mails; ask an admin for a link")
        await self._count(caller)
        if not self._node.get(ForgottenPasswords).request(account.strip()):
            raise Problem("unavailable", "too many people have forgotten their passwords; try again later")

    async def make_link(self, caller: Caller, user: int, *, removes_factors: bool) -> tuple[str, int]:
        """Return a link for an admin: its path on this site, and the time at which it ends. Raises Refused
        not_found."""
        caller.require_admin()
        check_may_set_password(self._node, user)
        command = MakeRecoveryLink(user, removes_factors)
        link = await caller.do(partition_of(user), command, Made, grows=False)
        with self._node.database.read() as rows:
            username = people.usernames(rows, {user}).get(user, str(user))
        await caller.audit(
            "make_recovery_link", username, "removes the second factor" if removes_factors else ""
        )
        return link_path(self._node.signer, RECOVER, user, link.link), link.until_ms

    def find_link(self, purpose: str, link: str) -> tuple[int, int]:
        """Return the user and number of a link. Raises Problem link_ended."""
        try:
            return read_token(self._node.signer, purpose, link)
        except TokenError:
            raise Problem("link_ended", "this link is not complete, or is from another site") from None

    async def check_link(self, purpose: str, link: str) -> None:
        """Raises Problem or Refused link_ended if the link cannot be used any more."""
        user, number = self.find_link(purpose, link)
        require = recovery_commands.require_link if purpose == RECOVER else address_commands.require_link
        await self._node.database.require_current(partition_of(user))
        with self._node.database.read() as rows:
            require(rows, user, number, now_ms())

    async def use_link(self, caller: Caller, link: str, password: str) -> None:
        """Raises Problem invalid_password, link_ended."""
        user, number = self.find_link(RECOVER, link)
        await self._count(caller, f"user:{user}:recovery")
        await self._check_password(user, password)
        password_hash = await self._node.get(Passwords).hash(password)
        await self._change(caller, user, UseRecoveryLink(user, number, password_hash))

    async def use_code(self, caller: Caller, username: str, code: str, password: str) -> None:
        """Raises Problem invalid_password, wrong_code, second_factor_needed."""
        check_length(password)
        await self._count(caller, f"name:{folded(username)}:recovery")
        user = await user_signing_in(self._node, username)
        await self._check_password(user, password)
        # All of this takes as long for a username that does not exist.
        password_hash = await self._node.get(Passwords).hash(password)
        digest = recovery_codes.digest(self._node.signer, user, code)
        await self._change(caller, user, UseRecoveryCode(user, digest, password_hash))

    async def _check_password(self, user: int, password: str) -> None:
        check_may_set_password(self._node, user)
        with self._node.database.read() as rows:
            account = USERS.get(rows, UserKey(user))
        names = (account.username, account.display_name) if account else ()
        await check_password(self._node, user, password, *names, self._node.site.view().name)

    async def _change(
        self,
        caller: Caller,
        user: int,
        command: recovery_commands.UseRecoveryLink | recovery_commands.UseRecoveryCode,
    ) -> None:
        await caller.do(partition_of(user), command, grows=False)
        await self._node.get(Mailer).notify(user, "password_reset")

    async def confirm_address(self, caller: Caller, link: str) -> None:
        """Raises Problem link_ended."""
        node = self._node
        user, number = self.find_link(CONFIRM, link)
        with node.database.read() as rows:
            language = address_commands.read(rows, user).language
        notice = node.get(Mailer).letter(language, "address_changed", user)
        command = ConfirmAddress(user, number, notice)
        # The account can be found by its address only after the message to that partition.
        await caller.do(partition_of(user), command, grows=False, delivered_to=ALL_DESTINATIONS)
