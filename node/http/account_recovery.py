"""New passwords with a link or a recovery code, and the confirmation of mail addresses."""

from node.auth import recovery_codes
from node.auth.account_links import read_token
from node.auth.tokens import TokenError
from node.database import ALL_DESTINATIONS
from node.http.consistency import add_token
from node.http.limits import refused
from node.http.new_passwords import check_length, check_password
from node.http.problems import Problem
from node.http.request import Request
from node.mail.mailer import link_path
from node.services import Services
from node.social import mail_addresses, recovery
from node.social.keys import UserKey
from node.social.mail_addresses import CONFIRM, ConfirmAddress
from node.social.records import USERS
from node.social.recovery import RECOVER, Made, MakeRecoveryLink, UseRecoveryCode, UseRecoveryLink
from node.social.second_factors import LEVEL
from node.social.validation import folded
from storage.ids import partition_of


def check_level(services: Services) -> None:
    """Raises Problem conflict while a node of the cluster has a version without this feature."""
    if services.engine.level < LEVEL:
        raise Problem("conflict", "all nodes must be upgraded first")


class AccountRecovery:
    def __init__(self, services: Services) -> None:
        self._services = services

    async def _count(self, request: Request, *keys: str) -> None:
        """Count an attempt for the client's address and for what it tries to guess. Raises Problem
        rate_limited."""
        for key in (f"{request.address}:recovery", *keys):
            verdict = await self._services.attempts.take("sign_in", key)
            if not verdict.allowed:
                raise refused("sign_in", verdict)
            request.answer_headers.update(verdict.headers())

    async def mail_link(self, request: Request, account: str) -> None:
        """Mail a link to the accounts with this username or address. The response never says whether there is
        one. Raises Problem conflict, rate_limited."""
        if not self._services.mail.is_configured:
            raise Problem("conflict", "this site sends no mails; ask an admin for a link")
        await self._count(request)
        if not self._services.forgotten_passwords.request(account.strip()):
            raise Problem("unavailable", "too many people have forgotten their passwords; try again later")

    async def make_link(self, user: int, *, removes_factors: bool) -> tuple[str, int]:
        """A link for an admin: its path on this site, and the time at which it ends. Raises Refused
        not_found."""
        check_level(self._services)
        command = MakeRecoveryLink(user, removes_factors)
        made = (await self._services.database.do(partition_of(user), command, Made, grows=False)).result
        return link_path(self._services.signer, RECOVER, user, made.link), made.until_ms

    def find_link(self, purpose: str, link: str) -> tuple[int, int]:
        """The user and number of a link. Raises Problem link_ended."""
        try:
            return read_token(self._services.signer, purpose, link)
        except TokenError:
            raise Problem("link_ended", "this link is not complete, or is from another site") from None

    async def use_link(self, request: Request, link: str, password: str) -> None:
        """Raises Problem invalid_password, link_ended."""
        user, number = self.find_link(RECOVER, link)
        await self._count(request, f"user:{user}:recovery")
        await self._check_password(user, password)
        password_hash = await self._services.passwords.hash(password)
        await self._change(request, user, UseRecoveryLink(user, number, password_hash))

    async def use_code(self, request: Request, username: str, code: str, password: str) -> None:
        """Raises Problem invalid_password, wrong_code, second_factor_needed."""
        check_level(self._services)
        check_length(password)
        await self._count(request, f"name:{folded(username)}:recovery")
        home = self._services.partition_of_name(username)
        await self._services.database.require_current(home)
        with self._services.database.read() as rows:
            user = self._services.find_user(rows, username) or 0
        await self._check_password(user, password)
        # All of this takes as long for a username that does not exist.
        password_hash = await self._services.passwords.hash(password)
        digest = recovery_codes.digest(self._services.signer, user, code)
        await self._change(request, user, UseRecoveryCode(user, digest, password_hash))

    async def _check_password(self, user: int, password: str) -> None:
        with self._services.database.read() as rows:
            account = USERS.get(rows, UserKey(user))
        names = (account.username, account.display_name) if account else ()
        await check_password(password, *names, self._services.site.view().name)

    async def _change(
        self, request: Request, user: int, command: recovery.UseRecoveryLink | recovery.UseRecoveryCode
    ) -> None:
        add_token(request, await self._services.database.do(partition_of(user), command, grows=False))
        await self._services.mail.notify(user, "password_reset")

    async def confirm_address(self, request: Request, link: str) -> None:
        """Raises Problem link_ended."""
        services = self._services
        user, number = self.find_link(CONFIRM, link)
        with services.database.read() as rows:
            language = mail_addresses.read(rows, user).language
        notice = services.mail.letter(language, "address_changed", user)
        command = ConfirmAddress(user, number, notice)
        # The account can be found by its address only after the message to that partition.
        done = await services.database.do(
            partition_of(user), command, grows=False, delivered_to=ALL_DESTINATIONS
        )
        add_token(request, done)
        services.mail.hurry()
