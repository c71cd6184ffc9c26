"""What the functions that answer requests get, besides the request."""

from collections.abc import Iterable, Iterator, Sequence
from dataclasses import dataclass, field
from typing import Final

import trio

from cluster.clock import now_s
from cluster.partition.commands import Refused
from node.features.kafka.brokers import Brokers
from node.features.kafka.errors import Code
from node.features.kafka.memory import REQUEST_BYTES_MAX, RESPONSE_BYTES_MAX, MemoryBudget
from node.features.kafka.wire import Malformed
from node.features.topics.service import TopicInfo, Topics
from node.runtime.caller import Caller
from node.runtime.node import Node
from node.social.people import Signed
from storage.rows import Reader

PACE_S: Final = 0.05  # until a client that sends too many requests is looked at again
THREADS_MAX: Final = 2  # that check or convert records, so that others get processor time
PER_TURN: Final = 100  # topics or partitions that are looked up in one turn of the event loop: some ms


class FoundTopics(dict[str, TopicInfo]):
    """Topics by their names."""

    is_complete = True

    def absence(self, undecided: Code) -> Code:
        """Return the code for a topic that was not found. `undecided`: for one that may exist, because this
        node lags and no leader says more. Clients must try again, and not give up the topic."""
        return Code.UNKNOWN_TOPIC if self.is_complete else undecided


@dataclass(frozen=True)
class KafkaServer:
    """The state of this node that all connections of Kafka's clients share."""

    node: Node
    brokers: Brokers
    requests: MemoryBudget = field(default_factory=lambda: MemoryBudget(REQUEST_BYTES_MAX))
    responses: MemoryBudget = field(default_factory=lambda: MemoryBudget(RESPONSE_BYTES_MAX))
    threads: trio.CapacityLimiter = field(default_factory=lambda: trio.CapacityLimiter(THREADS_MAX))

    def caller(self, call: Call) -> Caller:
        """Return the sender of a request, for actions."""
        return Caller(self.node, call.signed, address=call.host)

    def find(self, rows: Reader, name: str, user: int, *, writes: bool = False) -> TopicInfo | None:
        """Return a topic that the user may read, or with `writes` read or write. Built-in ones are left out:
        their offsets would tell how much happens on the site."""
        try:
            topic = self.node.get(Topics).find(rows, name, user, writes=writes)
        except Refused:
            return None
        return topic if topic.built_in is None else None

    async def find_all(self, names: Iterable[str], user: int, *, writes: bool = False) -> FoundTopics:
        """Return the topics with these names that the user may read. Those that were created on another node
        a moment ago are found, too."""
        node, missing = self.node, list(dict.fromkeys(names))
        visible = FoundTopics()
        for is_last in (False, True):
            for some in in_turns(missing):
                with node.database.read() as rows:
                    for name in some:
                        if topic := self.find(rows, name, user, writes=writes):
                            visible[name] = topic
                if len(some) < len(missing):
                    await trio.lowlevel.checkpoint()
            missing = [name for name in missing if name not in visible]
            if not missing:
                visible.is_complete = True
            if is_last or not missing:
                break
            homes = {node.get(Topics).home(name) for name in missing}
            visible.is_complete = await node.database.catch_up(None, tuple(homes))
        return visible

    async def pace(self, limit: str, key: str, count: int = 1) -> None:
        """Count requests of a user or an address, and wait while there are too many. Clients then send fewer,
        larger ones."""
        for _ in range(count):
            while not self.node.limits.count(limit, key, now_s()).allowed:
                await trio.sleep(PACE_S)


@dataclass(frozen=True)
class Call:
    """Who sent a request, and how."""

    user: int
    version: int
    client: str  # chosen by the client
    host: str
    may_publish: bool = False  # the user has accepted the site's present texts
    signed: Signed | None = None  # the API key


# --- requests that name many topics or partitions ------------------------------------------------------
def in_turns[T](items: Sequence[T]) -> Iterator[Sequence[T]]:
    """Return pieces of a list, for a turn of the event loop each."""
    return (items[at : at + PER_TURN] for at in range(0, len(items), PER_TURN))


async def pause_at(place: int) -> None:
    """Call this for each element of a list, so that others get their turn."""
    if place % PER_TURN == PER_TURN - 1:
        await trio.lowlevel.checkpoint()


def check_places(places: Iterable[tuple[str, int]]) -> None:
    """Raise Malformed if a request names a partition of a topic twice. No client does so, and the answer
    could be much larger than the request."""
    places = list(places)
    if len(set(places)) < len(places):
        raise Malformed("a request names the same partition twice")
