"""Decides when a certificate is renewed, and when a failed order is repeated; pure. Times are in seconds."""

import re
from datetime import UTC, datetime
from math import ceil
from typing import Final

import msgspec
from blake3 import blake3

FIRST_DELAY_S: Final = 5.0  # if the CA was not reached, which counts for no rate limit
REFUSED_DELAY_S: Final = 60.0  # Let's Encrypt allows five failed challenges in an hour
DELAY_S_MAX: Final = 6 * 3600.0
LATEST_SHARE: Final = 0.9  # of the lifetime; later advice would leave no time for a second attempt
WAIT_S_MAX: Final = 7 * 86400.0  # of a `Retry-After`; the longest window of Let's Encrypt's limits
# The bounds of the time between requests for advice, and the time after a lasting error (RFC 9773 §4.3).
ADVICE_S_MIN: Final = 60.0
ADVICE_S_MAX: Final = 86400.0
ADVICE_S: Final = 6 * 3600.0
ADVICE_RETRIES_MAX: Final = 6  # after temporary errors, within five minutes
_WAIT: Final = "; the CA allows no order before "


class Validity(msgspec.Struct, frozen=True):
    from_s: float
    until_s: float

    def after(self, share: float) -> float:
        return self.from_s + share * (self.until_s - self.from_s)


class Advice(msgspec.Struct, frozen=True):
    """When the CA wants a certificate renewed (RFC 9773)."""

    certificate_id: str
    window: Validity
    explanation_url: str

    @property
    def renewal_s(self) -> float:
        """A uniformly distributed time in the window. It is the same on all nodes and for every request,
        because the earliest of many draws would not be uniform."""
        return self.window.after(int.from_bytes(blake3(self.certificate_id.encode()).digest(4)) / 2**32)


def advice_delay_s(wait_s: float | None) -> float:
    """Return the time until the next request for advice, after an answer with this `Retry-After`."""
    return ADVICE_S if wait_s is None else min(max(wait_s, ADVICE_S_MIN), ADVICE_S_MAX)


def advice_retry_s(failures: int, *, is_temporary: bool, wait_s: float) -> float:
    """Return the same after an error that followed `failures` others."""
    delay_s = FIRST_DELAY_S * 2.0**failures if is_temporary and failures < ADVICE_RETRIES_MAX else ADVICE_S
    return max(delay_s, min(wait_s, ADVICE_S_MAX))


def with_wait(trouble: str, until_s: float) -> str:
    """Add the end of a `Retry-After` to the reason of a failure. The stored reason thus tells every node
    which part of a delay it must not shorten."""
    return f"{trouble}{_WAIT}{datetime.fromtimestamp(ceil(until_s), UTC):%Y-%m-%dT%H:%M:%SZ}"


def allowed_s(trouble: str) -> float:
    """Return the time that `with_wait` has added; 0 if there is none."""
    until = re.search(_WAIT + r"([0-9T:-]{19}Z)$", trouble)
    return datetime.fromisoformat(until[1]).timestamp() if until else 0


def renewal_s(validity: Validity, advised_s: float | None) -> float:
    """Return the time that the CA advises (RFC 9773), or else that after two thirds of the lifetime."""
    return validity.after(2 / 3) if advised_s is None else min(advised_s, validity.after(LATEST_SHARE))


def retry_delay_s(failures: int, *, is_refused: bool, left_s: float) -> float:
    """Return the delay after an order that followed `failures` failed ones. `left_s`: how long the present
    certificate is still valid. A short-lived one gets several attempts before it expires."""
    first_s = REFUSED_DELAY_S if is_refused else FIRST_DELAY_S
    delay_s = min(first_s * 2.0 ** min(failures, 20), DELAY_S_MAX)
    return min(delay_s, max(left_s / 4, FIRST_DELAY_S)) if left_s > 0 else delay_s
