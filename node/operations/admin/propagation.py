"""Computes how long a post needed to reach each node, although the nodes' clocks differ; pure.

Each node remembers by its own clock when it first showed a post. It sends this time together with the present
one, so the node that asks can compare the clocks, as in NTP: the response was made between its request and
its arrival. The time of publication comes from the clock of an unknown node. So it may differ as much as the
clocks do, but it cannot be later than the first arrival.
"""

from collections import OrderedDict
from collections.abc import Mapping
from math import ceil
from typing import Final, NamedTuple

REMEMBERED_MAX: Final = 10_000  # arrivals, of about 150 bytes each


class Arrivals:
    """When the latest posts became visible on this node, by its clock (Unix ms)."""

    def __init__(self) -> None:
        self._times: OrderedDict[int, int] = OrderedDict()  # the oldest one comes first

    def note(self, post: int, now_ms: int) -> None:
        self._times.setdefault(post, now_ms)
        if len(self._times) > REMEMBERED_MAX:
            self._times.popitem(last=False)

    def times(self) -> dict[int, int]:
        return dict(self._times)

    def when(self, post: int) -> int:
        """Return 0 if it is not remembered."""
        return self._times.get(post, 0)


class Arrival(NamedTuple):
    """What a node says about a post. All times are in Unix ms."""

    visible_ms: int  # by the node's clock; 0 if it does not remember
    now_ms: int  # of the node's clock, when it responded
    asked_ms: int  # by the clock of the asking node, like the next field
    answered_ms: int

    @property
    def clock_ms(self) -> float:
        """How far the node's clock is ahead."""
        return self.now_ms - (self.asked_ms + self.answered_ms) / 2

    @property
    def error_ms(self) -> float:
        """The greatest error of `clock_ms`."""
        return (self.answered_ms - self.asked_ms) / 2


class Delay(NamedTuple):
    """The time from the publication until a node showed the post."""

    ms: int
    error_ms: int  # it may be this much shorter or longer


def delays(published_ms: int, arrivals: Mapping[bytes, Arrival]) -> dict[bytes, Delay]:
    """Return the delay of each node that remembers its arrival."""
    known = {node: arrival for node, arrival in arrivals.items() if arrival.visible_ms}
    if not known:
        return {}
    clocks = [arrival.clock_ms for arrival in arrivals.values()]
    first = min(arrival.visible_ms - arrival.clock_ms + arrival.error_ms for arrival in known.values())
    earliest, latest = published_ms - max(clocks), min(published_ms - min(clocks), first)
    middle, spread = (earliest + latest) / 2, abs(latest - earliest) / 2
    return {
        node: Delay(
            max(0, round(arrival.visible_ms - arrival.clock_ms - middle)), ceil(arrival.error_ms + spread)
        )
        for node, arrival in known.items()
    }
