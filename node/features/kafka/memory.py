"""Limits the memory of requests and responses of all connections together."""

from typing import Final

import trio

REQUEST_BYTES_MAX: Final = 128 << 20  # announced or received, but not completed
RESPONSE_BYTES_MAX: Final = 64 << 20  # read, but not sent
SHARE: Final = 2  # an account may have half of it, so that nobody blocks all others with slow connections


class Held:
    """The memory of one request or response."""

    __slots__ = ("_budget", "_who", "size")

    def __init__(self, budget: MemoryBudget, who: int, size: int) -> None:
        self.size = size
        self._budget = budget
        self._who = who

    def resize(self, size: int) -> None:
        """Does not wait, so it is for less, or for a little more."""
        self._budget.change(self._who, size - self.size)
        self.size = size

    def give_back(self) -> None:
        self.resize(0)


class MemoryBudget:
    """Whoever needs memory waits until there is enough, in the order of arrival."""

    def __init__(self, size: int) -> None:
        self.free = size
        self._share = size // SHARE
        self._held: dict[int, int] = {}  # by account
        self._turn = trio.Lock()
        self._waiting = trio.lowlevel.ParkingLot()

    async def take(self, size: int, who: int) -> Held:
        """`who` is the account, or 0 before it is known. `size` must be less than the share of an account."""
        while self._held.get(who, 0) + size > self._share:
            await self._waiting.park()
        held = Held(self, who, 0)
        self._held[who] = self._held.get(who, 0) + size  # from now on, others of this account wait
        try:
            async with self._turn:
                while self.free < size:
                    await self._waiting.park()
                self.free -= size
        except BaseException:
            self._forget(who, size)
            raise
        held.size = size
        return held

    def change(self, who: int, size: int) -> None:
        """`size`: how much more the account has."""
        self.free -= size
        self._forget(who, -size)

    def _forget(self, who: int, size: int) -> None:
        self._held[who] = self._held.get(who, 0) - size
        if not self._held[who]:
            del self._held[who]
        self._waiting.unpark_all()
