"""Lets authors agree to all sizes and downloads, and to feeds, for uploads that they added without these."""

from collections.abc import Callable
from typing import Any, Final

import msgspec

from cluster.partition.apply import Apply
from node.features.album_access.consent_rows import FULL_SIZES, LISTINGS, FullSizeKey, ListingKey
from node.features.album_access.rows import has_photos, require_album
from node.features.albums.card_commands import RefillCards, refill_cards, today
from storage.rows import PRESENT


class AgreeToFullSize(msgspec.Struct, array_like=True, frozen=True, tag=2440):
    """Gives or withdraws the agreement. Refused `not_found`."""

    user: int
    album: int
    agrees: bool


class AgreeToListing(AgreeToFullSize, frozen=True, tag=2840):
    """The same for feeds, mails and the search. The uploads appear on today's card."""


def agree_to_full_size(apply: Apply, command: AgreeToFullSize) -> None:
    key = FullSizeKey(command.album, command.user)
    if not has_photos(apply, key.album, key.user):  # former contributors decide about theirs, too
        require_album(apply, key.album, key.user)
    elif command.agrees:
        FULL_SIZES.put(apply, key, PRESENT)
    else:
        FULL_SIZES.delete(apply, key)


def agree_to_listing(apply: Apply, command: AgreeToListing) -> None:
    key = ListingKey(command.album, command.user)
    day = LISTINGS.get(apply, key)
    if not has_photos(apply, key.album, key.user):
        require_album(apply, key.album, key.user)
    elif command.agrees and day is None:
        LISTINGS.put(apply, key, today(apply))
        refill_cards(apply, RefillCards(key.album, (today(apply),)))
    elif not command.agrees and day is not None:
        LISTINGS.delete(apply, key)
        refill_cards(apply, RefillCards(key.album, (day,)))


COMMANDS: Final[dict[type, Callable[..., Any]]] = {
    AgreeToFullSize: agree_to_full_size,
    AgreeToListing: agree_to_listing,
}
