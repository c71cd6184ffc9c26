"""Mails to users. Each is a row until the mail server has accepted it (`sender.py`).

A mail goes only to a confirmed address, in the language in which its owner used the site. Callers need not
know whether there is a mail server or an address: `notify` and `send` say whether a mail was queued.
"""

from typing import Final

from cluster.partition.commands import Refused
from cluster.replication.engine import Stopped
from cluster.replication.waiters import Postponed
from node.features.mail import address_commands
from node.features.mail.address_commands import CONFIRM, NOTICE_MS, RECOVER, Address
from node.features.mail.addresses import checked, with_digest
from node.features.mail.queue_commands import SUBJECT_MAX, TEXT_MAX, Letter, QueueMail
from node.runtime.account_links import make_token
from node.runtime.database import Database
from node.runtime.logs import get_logger
from node.runtime.settings import Http
from node.runtime.settings import Mail as MailSettings
from node.runtime.site_settings import SiteReader
from node.runtime.text_input import cut
from node.runtime.tokens import Signer
from node.social.keys import UserKey
from node.social.records import USERS
from node.web.i18n import Catalogue, Words
from storage.ids import partition_of

LINK: Final = "{link}"  # in the text of a letter
PATHS: Final = {CONFIRM: "/sign-in/address/", RECOVER: "/sign-in/new-password/"}

log = get_logger("mail")


def link_path(signer: Signer, purpose: str, user: int, link: int) -> str:
    """Return the path of a link on this site."""
    return PATHS[purpose] + make_token(signer, purpose, user, link)


class Mailer:
    def __init__(
        self,
        settings: MailSettings,
        http: Http,
        database: Database,
        site: SiteReader,
        signer: Signer,
        partitions: int,
        catalogue: Catalogue,
    ) -> None:
        self.settings = settings
        self.public_url = http.public_url.rstrip("/")
        self.signer = signer
        self._database = database
        self._site = site
        self._partitions = partitions
        self._catalogue = catalogue

    @property
    def is_configured(self) -> bool:
        """Whether this node has a mail server."""
        return bool(self.settings.host)

    # --- texts -----------------------------------------------------------------------------------------
    def language(self, chosen: str | None, accepted: str | None) -> str:
        """Return the language for mails to somebody whose browser says this."""
        return self._catalogue.choose(chosen, accepted).language

    def words(self, language: str) -> Words:
        return self._catalogue.choose(language, None).named(self._site.view().name)

    def letter(self, language: str, name: str, user: int, /, **values: object) -> Letter:
        """Return the texts `mail_NAME` and `mail_NAME_subject`, with a greeting and the site's address."""
        t = self.words(language)
        with self._database.read() as rows:
            account = USERS.get(rows, UserKey(user))
        username = account.username if account else ""
        lines = (
            t("mail_greeting", username=username),
            t(f"mail_{name}", **values),
            f"{t('name')}\n{self.public_url}",
        )
        # A long translation must not make the queue refuse the change that the mail is about.
        subject = cut(t(f"mail_{name}_subject", site=t("name")), SUBJECT_MAX)
        return Letter(subject, cut("\n\n".join(lines) + "\n", TEXT_MAX))

    # --- addresses -------------------------------------------------------------------------------------
    def find_address(self, text: str) -> Address | None:
        """None if the text is not a mail address."""
        address = checked(text)
        return with_digest(self.signer, address, self._partitions) if address else None

    # --- sending ---------------------------------------------------------------------------------------
    async def notify(self, user: int, name: str, /, **values: object) -> bool:
        """Queue the mail `mail_NAME` (see `letter`). Returns False if the user gets none."""
        language = self._language_of(user)
        return language is not None and await self._queue(user, self.letter(language, name, user, **values))

    async def send(self, user: int, subject: str, text: str) -> bool:
        """Queue a mail. Returns False if the user gets none."""
        return self._language_of(user) is not None and await self._queue(user, Letter(subject, text))

    async def answer_application(
        self, user: int, email: str, language: str, name: str, /, **values: object
    ) -> bool:
        """Queue the mail `mail_NAME` for somebody who asked for an account and gave this address. It is the
        only mail to an address that nobody has confirmed: a moderator's decision causes it, once."""
        if not email or not self.is_configured:
            return False
        return await self._send_to(user, email, self.letter(language, name, user, **values))

    def _language_of(self, user: int) -> str | None:
        """Return the language of the user's mails; None without a confirmed address or a mail server."""
        if not self.is_configured:
            return None
        with self._database.read() as rows:
            stored = address_commands.read(rows, user)
        return stored.language if stored.confirmed else None

    async def _queue(self, user: int, letter: Letter) -> bool:
        """What the mail is about has happened, so a failure is logged and not raised."""
        with self._database.read() as rows:
            address = address_commands.read(rows, user).confirmed
        return address is not None and await self._send_to(user, address.text, letter)

    async def _send_to(self, user: int, address: str, letter: Letter) -> bool:
        try:
            await self._database.do(
                partition_of(user), QueueMail(user, address, letter, NOTICE_MS), grows=False
            )
        except (Refused, Postponed, Stopped) as error:
            log.warning("mail_not_queued", reason=str(error))
            return False
        return True
