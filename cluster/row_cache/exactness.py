"""Tells caches of values whether the rows that are being read are the newest ones, and complete; pure.

Only a node that lacks partitions ever says no, or one that watches what a request reads
(`cluster.routing.footprint`). The state belongs to the code that runs now: it is reset before the event loop
runs another task. Threads may use only `guesses`, which is 0 for them.
"""

from contextvars import ContextVar
from typing import Final

_GUESSES: Final = ContextVar("guesses", default=0)


class Guessed(Exception):
    """Ends a run of `RowCache.whole` that has missed rows. The function runs again when they are here."""


class Exactness:
    # Whether the caches know of exactly those changes that the rows show, apart from `overtaken`.
    is_current = True
    # The first two bytes of the keys of partitions whose rows are older than the caches.
    overtaken: frozenset[bytes] = frozenset()
    attempt = 0  # the same for all runs of one `RowCache.whole`, and 0 outside of them

    @property
    def guesses(self) -> int:
        """How often rows that are not here have passed for absent in this run. A step that leaves the number
        unchanged has seen only true rows."""
        return _GUESSES.get()

    @guesses.setter
    def guesses(self, count: int) -> None:
        _GUESSES.set(count)

    @property
    def is_guess(self) -> bool:
        """Whether the result of this run is thrown away."""
        return _GUESSES.get() > 0

    @property
    def is_exact(self) -> bool:
        """Whether everything that this run has computed may be cached."""
        return self.is_current and not self.overtaken and not self.guesses

    def stop_if_guessed(self, before: int = 0) -> None:
        """End the run if it has made more guesses than `before`."""
        if _GUESSES.get() > before:
            raise Guessed


exactness = Exactness()
