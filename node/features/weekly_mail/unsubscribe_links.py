"""The link that turns a member's weekly mail off. It never expires, and its key is never replaced."""

import re
from typing import Final

from node.runtime.account_links import last_part
from node.runtime.problems import Problem
from node.runtime.tokens import Signer, TokenError

SETTINGS: Final = "/settings/weekly-mail"
UNSUBSCRIBE: Final = f"{SETTINGS}/off"
_PURPOSE: Final = "unsubscribe link"
_TOKEN: Final = re.compile("([0-9a-f]{16})(.+)")  # the user and the signature


def unsubscribe_path(signer: Signer, user: int) -> str:
    head = f"{user:016x}"
    return f"{UNSUBSCRIBE}/{head}{signer.sign(_PURPOSE, (head,), expires=0)}"


def user_of(signer: Signer, token: str) -> int:
    """Raises Problem not_found for a token that this site has not signed."""
    match = _TOKEN.fullmatch(last_part(token))
    head, signature = match.groups() if match else ("", "")
    try:
        signer.verify(_PURPOSE, (head,), expires=0, signature=signature, now=-1)
    except TokenError:
        raise Problem("not_found", "this link is not valid; turn the mail off in the settings") from None
    return int(head, 16)
