"""What the link of an invitation stands for: an invitation to sign up, or the account of somebody in an
imported list, who must choose a password.

The personal links and the one-time passwords of such accounts are computed from the cluster's secret, so
nothing is stored for them. They work until the account has a password.
"""

import hmac
from typing import Final

import msgspec

from cluster.clock import now_ms
from cluster.partition.commands import Refused
from node.auth.account_links import last_part
from node.auth.tokens import Signer, TokenError
from node.services import ReadServices
from node.social import invitations, waiting_accounts
from node.social.invitations import SignUpInvitation
from node.social.keys import UserKey
from node.social.records import USERS
from storage.ids import ID_MAX, partition_of, time_of
from storage.rows import Reader

_LINK: Final = "personal invitation"
_PASSWORD: Final = "one-time password"
_ID_CHARACTERS: Final = 16  # of a token; the signature follows
# Without characters that look alike on paper: 12 of them are 59 bits, and each account has few attempts.
_ALPHABET: Final = "abcdefghjkmnpqrstuvwxyz23456789"
_GROUPS: Final = 3
_GROUP_CHARACTERS: Final = 4


class FoundInvitation(msgspec.Struct, frozen=True):
    """An invitation that belongs to this site. `ended` is the problem code that says why it cannot be used;
    empty if it can."""

    ended: str
    id: int = 0  # of an ordinary invitation
    row: SignUpInvitation | None = None
    account: int = 0  # of a personal link

    @property
    def is_for_first_admin(self) -> bool:
        return self.row is not None and self.row.role == "admin"


UNKNOWN: Final = FoundInvitation("invitation_unknown")


def partition_of_link(link: str) -> int | None:
    """The partition with the rows of an invitation; None if this is no link."""
    try:
        return partition_of(int(last_part(link)[:_ID_CHARACTERS], 16))
    except ValueError:
        return None


def read_invitation(services: ReadServices, rows: Reader, link: str) -> FoundInvitation:
    if account := _account_of(services, rows, last_part(link)):
        return FoundInvitation(_why_claimed(rows, account), account=account)
    try:
        id = services.site.find_invitation(link)
    except Refused:
        return UNKNOWN
    row = invitations.find(rows, id)
    if row is None:
        return msgspec.structs.replace(UNKNOWN, id=id)
    maker = USERS.get(rows, UserKey(row.by)) if row.by else None
    is_suspended = maker is not None and maker.state == "suspended"
    ended = invitations.why_ended(row, now_ms()) or (UNKNOWN.ended if is_suspended else "")
    return FoundInvitation(ended, id, row)


def _why_claimed(rows: Reader, account: int) -> str:
    waiting = waiting_accounts.find(rows, account)
    if waiting is None or waiting.kind != waiting_accounts.IMPORTED:
        return "invitation_used"
    return "" if waiting.until_ms > now_ms() else "invitation_expired"


# --- people of an imported list ------------------------------------------------------------------------
def personal_token(signer: Signer, rows: Reader, account: int) -> str:
    """The last part of the link with which the owner of a waiting account chooses a password."""
    id = f"{account:0{_ID_CHARACTERS}x}"
    return id + signer.sign(_LINK, (id, _created(rows, account)), 0, time_of(account))


def one_time_password(signer: Signer, rows: Reader, account: int) -> str:
    """What the owner can type instead of opening the link, such as `k7pq-m2xv-h9ra`."""
    secret = signer.secret(_PASSWORD, str(account), _created(rows, account), issued_ms=time_of(account))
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
    """Whether the text is the one-time password of an account that can still be claimed. Case, spaces and
    hyphens do not matter."""
    if _why_claimed(rows, account):
        return False
    plain = "".join(typed.lower().split()).replace("-", "")
    expected = one_time_password(signer, rows, account).replace("-", "")
    return hmac.compare_digest(plain.encode("utf-8", "replace"), expected.encode())


def _account_of(services: ReadServices, rows: Reader, token: str) -> int:
    """The account of a personal link; 0 for any other text."""
    id, signature = token[:_ID_CHARACTERS], token[_ID_CHARACTERS:]
    try:
        account = int(id, 16)
        services.signer.verify(_LINK, (id, _created(rows, account)), 0, signature, -1, time_of(account))
    except (TokenError, ValueError):
        return 0
    return account


def _created(rows: Reader, account: int) -> str:
    """When the account was created: an id alone could be that of an invitation."""
    user = USERS.get(rows, UserKey(account)) if 0 <= account <= ID_MAX else None
    return str(user.created_ms) if user else ""
