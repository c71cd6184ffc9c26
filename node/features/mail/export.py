"""What archives contain of the rows of this feature."""

from collections.abc import Iterator
from typing import Any

from node.features.mail import address_commands
from node.features.mail.address_commands import ADDRESS_OWNERS
from node.features.mail.queue_commands import FAILED_MAILS, MAILS, MAILS_DUE
from node.social.sections import exclude, section
from storage.rows import Reader


@section("mail_address", address_commands.MAIL_ADDRESSES, own=True)
def mail_address(rows: Reader, user: int) -> Iterator[Any]:
    stored = address_commands.read(rows, user)
    for address, is_confirmed in ((stored.confirmed, True), (stored.wanted, False)):
        if address is not None:
            yield {"address": address.text, "confirmed": is_confirmed}


exclude("mails and links that end soon", MAILS, MAILS_DUE, FAILED_MAILS)
exclude("an index of mail addresses", ADDRESS_OWNERS)
