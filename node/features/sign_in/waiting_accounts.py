"""The links and one-time passwords with which people claim accounts that an admin has imported."""

import hmac
from typing import Final

from cluster.clock import now_ms
from node.features.accounts import waiting_account_commands
from node.features.accounts.card_rows import card_number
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
CARDS_COMPARED_MAX: Final = 20  # the newest of an account; nobody loses more


def why_claimed(rows: Reader, account: int) -> str:
    waiting = waiting_account_commands.find(rows, account)
    if waiting is None or waiting.kind != waiting_account_commands.IMPORTED:
        return "invitation_used"
    has_ended = waiting.until_ms <= now_ms() or is_retired(USERS.get(rows, UserKey(account)))
    return "invitation_expired" if has_ended else ""


def personal_token(signer: Signer, rows: Reader, account: int) -> str:
    """Return the last part of the link with which the owner of a waiting account chooses a password."""
    id = f"{account:0{ID_CHARACTERS}x}"
    return id + signer.sign(LINK, (id, card_name(rows, account)), 0, time_of(account))


def one_time_password(signer: Signer, rows: Reader, account: int) -> str:
    """Return what the owner can type instead of opening the link, such as `k7pq-m2xv-h9ra`."""
    return _password_on(signer, account, card_name(rows, account))


def _password_on(signer: Signer, account: int, card: str) -> str:
    secret = signer.secret(_PASSWORD, str(account), card, issued_ms=time_of(account))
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
    return not why_claimed(rows, account) and _matches(typed, one_time_password(signer, rows, account))


def is_on_a_card(signer: Signer, rows: Reader, account: int, typed: str) -> bool:
    """Return whether the text is the one-time password of one of the account's cards, also of a used one."""
    numbers = range(card_number(rows, account) + 1)[-CARDS_COMPARED_MAX:]
    cards = (card_name(rows, account, number) for number in numbers)
    return any(_matches(typed, _password_on(signer, account, card)) for card in cards)


def _matches(typed: str, password: str) -> bool:
    plain = "".join(typed.lower().split()).replace("-", "")
    return hmac.compare_digest(plain.encode("utf-8", "replace"), password.replace("-", "").encode())


def card_name(rows: Reader, account: int, number: int | None = None) -> str:
    """Return what is signed for a card, by default the newest. It names the time at which the account was
    created, because an id alone could be that of an invitation."""
    user = USERS.get(rows, UserKey(account)) if 0 <= account <= ID_MAX else None
    if user is None:
        return ""
    number = card_number(rows, account) if number is None else number
    return f"{user.created_ms}/{number}" if number else str(user.created_ms)
