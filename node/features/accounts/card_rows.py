"""Numbers the cards of an imported account. A card's link and one-time password are computed from its number,
so a new number ends them."""

from typing import Final

from cluster.partition.apply import Apply
from node.social.feature_levels import Level
from node.social.keys import USER_ROWS, WaitingKey
from node.social.records import WAITING
from storage.keys import Id, Key
from storage.records import Codec
from storage.rows import Reader, Table

IMPORTED: Final = "imported"  # the kind of `Waiting` that has cards


class CardNumberKey(Key, kind=0x49, family=USER_ROWS):
    user: Id


CARD_NUMBERS: Final = Table(CardNumberKey, Codec(int))


def card_number(rows: Reader, user: int) -> int:
    """Return the number of the newest card; the first one has 0."""
    return CARD_NUMBERS.get(rows, CardNumberKey(user)) or 0


def end_card(apply: Apply, user: int) -> None:
    """End the card of an account that has got another way in before its owner used the card."""
    waiting = WAITING.get(apply, WaitingKey(user))
    if apply.level >= Level.VERSION_1_4 and waiting is not None and waiting.kind == IMPORTED:
        CARD_NUMBERS.put(apply, CardNumberKey(user), card_number(apply, user) + 1)


def clear(apply: Apply, user: int) -> None:
    if CARD_NUMBERS.has(apply, CardNumberKey(user)):
        CARD_NUMBERS.delete(apply, CardNumberKey(user))
