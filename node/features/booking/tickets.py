"""Ticket codes, which people show or read out at the door.

A code is computed from the reservation with the cluster's secret. So it is stored nowhere, every node finds
the reservation of a code, and nobody else can compute the code of a reservation.
"""

from collections.abc import Iterable
from typing import Final

from blake3 import blake3

from node.features.sign_in.recovery_codes import ALPHABET, plain
from node.runtime.tokens import Signer
from storage.ids import time_of

GROUP: Final = 4
CHARACTERS: Final = 2 * GROUP  # 40 bits: only organisers can try codes
_CODES: Final = len(ALPHABET) ** CHARACTERS
_PURPOSE: Final = "ticket"


class TicketCodes:
    """The codes of one event."""

    def __init__(self, signer: Signer, event: int) -> None:
        self._key = signer.secret(_PURPOSE, str(event), issued_ms=time_of(event))

    def code(self, reservation: int) -> str:
        """Return the code of a reservation, such as `k4tn-8wqe`."""
        value, letters = self._value(reservation), ""
        for _ in range(CHARACTERS):
            value, at = divmod(value, len(ALPHABET))
            letters = ALPHABET[at] + letters
        return f"{letters[:GROUP]}-{letters[GROUP:]}"

    def find(self, reservations: Iterable[int], text: str) -> int | None:
        """Return the reservation whose code was typed; case, spaces and hyphens do not matter. Takes about a
        microsecond for each reservation."""
        letters = plain(text)
        if len(letters) != CHARACTERS or not set(letters) <= set(ALPHABET):
            return None
        value = 0
        for letter in letters:
            value = value * len(ALPHABET) + ALPHABET.index(letter)
        return next((number for number in reservations if self._value(number) == value), None)

    def _value(self, reservation: int) -> int:
        return int.from_bytes(blake3(reservation.to_bytes(8, "big"), key=self._key).digest(8), "big") % _CODES
