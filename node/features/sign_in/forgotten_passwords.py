"""Mails links for new passwords to people who name their account or their address.

The response to such a request comes before anything is looked up. So neither its content nor its time reveals
whether there is an account or an address.
"""

from functools import partial
from typing import Final

import trio

from cluster.partition.commands import Refused
from cluster.replication.engine import Stopped
from node.features.mail import address_commands
from node.features.mail.mailer import LINK, Mailer
from node.features.sign_in.provider_rules import needs_provider
from node.features.sign_in.recovery_commands import MailRecoveryLink
from node.runtime.database import Behind
from node.runtime.logs import get_logger
from node.runtime.node import Node
from node.runtime.supervision import Backlog, Skipped
from node.social import people, validation
from node.social.keys import SITE_PARTITION
from storage.ids import partition_of

WAITING_MAX: Final = 100  # requests
MAILED_MAX: Final = 20  # accounts of one address, the newest first, so that a request cannot flood an inbox
POSTPONED_S_MAX: Final = 3600.0  # for an unreachable partition; later, nobody expects the mail

log = get_logger("mail")


class ForgottenPasswords:
    def __init__(self, node: Node) -> None:
        self._node = node
        self._mailer = node.get(Mailer)
        self._database = node.database
        self._requests, self._waiting = trio.open_memory_channel[str](WAITING_MAX)
        self.backlog = Backlog(node.database, "recovery mail", POSTPONED_S_MAX)

    def request(self, account: str) -> bool:
        """Mail links to the accounts with this username or address. Returns False if too many requests
        wait."""
        try:
            self._requests.send_nowait(account)
        except trio.WouldBlock:
            return False
        return True

    async def run(self) -> None:
        """Run until cancelled."""
        async for account in self._waiting:
            try:
                await self.backlog.attempt(account, partial(self._mail_all, account, {}))
            except Stopped as error:
                log.warning("recovery_not_mailed", reason=str(error))

    async def _mail_all(self, account: str, mailed: dict[int, bool], skipped: Skipped) -> None:
        """The client was told that a mail will come, so the request outlasts an outage."""
        with skipped.if_unavailable(SITE_PARTITION):  # the errors name the partition that is missing
            for user in sorted(set(await self._find(account)) - set(mailed), reverse=True):
                if sum(mailed.values()) >= MAILED_MAX:
                    break
                with skipped.if_unavailable(partition_of(user)):
                    mailed[user] = await self._mail(user)

    async def _find(self, account: str) -> list[int]:
        address = self._mailer.find_address(account)
        if address is not None:
            await self._require_current(address.home)
            with self._database.read() as rows:
                return address_commands.owners(rows, address.home, address.digest)
        try:
            validation.check_username(account)
        except Refused:
            return []
        home = self._node.partition_of_name(account)
        await self._require_current(home)
        with self._database.read() as rows:
            user = people.user_named(rows, home, account)
        return [user] if user else []

    async def _require_current(self, partition: int) -> None:
        """Raises Behind, without keeping other requests waiting if the partition is unreachable."""
        if not self._database.is_reachable(partition):
            raise Behind(partition)
        await self._database.require_current(partition)

    async def _mail(self, user: int) -> bool:
        """Return whether the account gets a link."""
        await self._require_current(partition_of(user))
        if needs_provider(self._node, user):
            log.info("recovery_not_mailed", reason="provider_needed")
            return False
        with self._database.read() as rows:
            language = address_commands.read(rows, user).language
        letter = self._mailer.letter(language, "recovery", user, link=LINK)
        try:
            await self._database.do(partition_of(user), MailRecoveryLink(user, letter), grows=False)
        except Refused as refusal:
            log.info("recovery_not_mailed", reason=refusal.code)
            return False
        return True
