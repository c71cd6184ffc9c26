"""The links and one-time passwords with which people claim accounts that an admin has imported."""

import hmac
from typing import Final

from cluster.clock import now_ms
from node.features.accounts import waiting_account_commands
from node.runtime.tokens import Signer
from node.social.keys import UserKey
from node.social.records import USERS
from node.social.visibility import is_retired
from storage.ids import ID_MAX, time_of
from storage.rows import Reader

LINK: Final = "personal invitation"
_PASSWORD: Final = "one-time password"
ID_CHARACTERS: Final = 16  # of a token; the signature follows
# Without characters that look alike on paper: 12 of them are 59 bits, and each account has few attempts.
_ALPHABET: Final = "abcdefghjkmnpqrstuvwxyz23456789"
_GROUPS: Final = 3
_GROUP_CHARACTERS: Final = 4


def why_claimed(rows: Reader, account: int) -> str:
    waiting = waiting_account_commands.find(rows, account)
    if waiting is None or waiting.kind != waiting_account_commands.IMPORTED:
        return "invitation_used"
    has_ended = waiting.until_ms <= now_ms() or is_retired(USERS.get(rows, UserKey(account)))
    return "invitation_expired" if has_ended else ""


def personal_token(signer: Signer, rows: Reader, account: int) -> str:
    """Return the last part of the link with which the owner of a waiting account chooses a password."""
    id = f"{account:0{ID_CHARACTERS}x}"
    return id + signer.sign(LINK, (id, created(rows, account)), 0, time_of(account))


def one_time_password(signer: Signer, rows: Reader, account: int) -> str:
    """Return what the owner can type instead of opening the link, such as `k7pq-m2xv-h9ra`."""
    secret = signer.secret(_PASSWORD, str(account), created(rows, account), issued_ms=time_of(account))
    number = int.from_bytes(secret, "big")
    groups = []
    for _ in range(_GROUPS):
        letters = ""
        for _ in range(_GROUP_CHARACTERS):
            number, letter = divmod(number, len(_ALPHABET))
            letters += _ALPHABET[letter]
        groups.append(letters)
    return "-".join(groups)


def is_one_time_password(signer: Signer, rows: Reader, account: int, typed: str) -> bool:
    """Return whether the text is the one-time password of an account that can still be claimed. Case, spaces
    and hyphens do not matter."""
    if why_claimed(rows, account):
        return False
    plain = "".join(typed.lower().split()).replace("-", "")
    expected = one_time_password(signer, rows, account).replace("-", "")
    return hmac.compare_digest(plain.encode("utf-8", "replace"), expected.encode())


def created(rows: Reader, account: int) -> str:
    """Return when the account was created: an id alone could be that of an invitation."""
    user = USERS.get(rows, UserKey(account)) if 0 <= account <= ID_MAX else None
    return str(user.created_ms) if user else ""
