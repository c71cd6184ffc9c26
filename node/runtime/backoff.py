"""A delay that grows with each failure in a row; pure."""

from typing import Final, NamedTuple

STEPS_MAX: Final = 30  # every delay has reached its maximum by then, and the power stays small


class Backoff(NamedTuple):
    first_ms: int
    max_ms: int
    factor: int = 2

    def delay_ms(self, failures: int, requested_ms: int = 0) -> int:
        """Return the delay after one or more failures. The receiver may request a longer delay."""
        growth: int = self.factor ** min(failures - 1, STEPS_MAX)
        return min(max(self.first_ms * growth, requested_ms), self.max_ms)
