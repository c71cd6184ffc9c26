"""Tokens that keep somebody's place: the time at which the first node received the request, signed for one
account and one event.

Any node can check a token, and nothing is stored. It keeps the place for some minutes, also if the node that
issued it is gone.
"""

from typing import Final

from node.runtime.tokens import Signer, TokenError

LIFE_S: Final = 600  # after the request, or after the opening; then a new request gets a new place
FUTURE_S: Final = 60  # by which the clock of another node may be ahead
_PURPOSE: Final = "booking place"
_ENTRY: Final = "booking entry"
_ENTRY_BYTES: Final = 8
_TIME_DIGITS_MAX: Final = 16  # hexadecimal


class PlaceTokens:
    def __init__(self, signer: Signer) -> None:
        self._signer = signer
        self._last_us = 0

    def issue(self, event: int, user: int, now_us: int) -> tuple[int, str]:
        """Return the time of the request in µs, and its token. Of two requests to this node, the first one
        gets the earlier time, even if the clock stands still."""
        at_us = self._last_us = max(now_us, self._last_us + 1)
        return at_us, f"{at_us:x}.{self._signer.sign(_PURPOSE, _fields(event, user, at_us), 0)}"

    def read(self, token: str, event: int, user: int, opens_us: int, now_us: int) -> int | None:
        """Return the time in a token; None if it has expired. Raises TokenError."""
        digits, _, signature = token.partition(".")
        if len(digits) > _TIME_DIGITS_MAX or not digits.isalnum() or not digits.isascii():
            raise TokenError("the token is malformed")
        try:
            at_us = int(digits, 16)
        except ValueError:
            raise TokenError("the token is malformed") from None
        self._signer.verify(_PURPOSE, _fields(event, user, at_us), 0, signature, -1)
        if at_us > now_us + FUTURE_S * 10**6:
            raise TokenError("the token is from the future; compare the clocks")
        return at_us if now_us <= max(at_us, opens_us) + LIFE_S * 10**6 else None

    def entry(self, event: int, user: int) -> int:
        """Return the number that stands for an account in the public log of an event. Nobody can compute it,
        and it is another one for each event."""
        secret = self._signer.secret(_ENTRY, str(event), str(user))
        return int.from_bytes(secret[:_ENTRY_BYTES], "big")


def _fields(event: int, user: int, at_us: int) -> tuple[str, ...]:
    return str(event), str(user), str(at_us)
