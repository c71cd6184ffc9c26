"""Links that mails and admins give to one person: to confirm an address, or to set a new password.

A token names the user and the number of the link, and is signed. It is not stored, so neither rows nor
backups contain a valid link. Whether it can still be used is in the rows of the user.
"""

import re
from typing import Final

from node.runtime.tokens import Signer, TokenError
from storage.ids import time_of

_PURPOSE: Final = "account link"
_ID_CHARACTERS: Final = 16  # an id in hexadecimal
_HEAD: Final = 2 * _ID_CHARACTERS
_PARAMETERS: Final = re.compile("[?#].*", re.DOTALL)
# Up to the last character that a token can have. It is matched from the start, so that its time does not grow
# with the square of the length: anybody can send such a text.
_UP_TO_TOKEN: Final = re.compile(".*[A-Za-z0-9_-]", re.DOTALL)


def make_token(signer: Signer, purpose: str, user: int, link: int) -> str:
    """Return the last part of a link."""
    head = f"{user:0{_ID_CHARACTERS}x}{link:0{_ID_CHARACTERS}x}"
    return head + signer.sign(_PURPOSE, (purpose, head), 0, time_of(link))


def last_part(link: str) -> str:
    """Return the token in a link, or in what was copied of it: messengers add parameters, and people take the
    full stop after a link with them."""
    match = _UP_TO_TOKEN.match(_PARAMETERS.sub("", link.strip()))
    return match[0].rpartition("/")[2] if match else ""


def read_token(signer: Signer, purpose: str, token: str) -> tuple[int, int]:
    """Return the user and the number of the link. `token` may be the whole link. Raises TokenError."""
    token = last_part(token)
    head, signature = token[:_HEAD], token[_HEAD:]
    try:
        user, link = int(head[:_ID_CHARACTERS], 16), int(head[_ID_CHARACTERS:], 16)
    except ValueError:
        raise TokenError("this link is not complete") from None
    signer.verify(_PURPOSE, (purpose, head), 0, signature, -1, time_of(link))
    return user, link
