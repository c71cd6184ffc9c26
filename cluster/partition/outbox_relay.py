"""Delivers the messages in the outboxes of the partitions that this node leads, in order per destination;
pure.

The relay has no clock and no task. Its owner adds sent messages, proposes the batches that it returns, and
reports the results. Only one batch per destination is in progress, which keeps the order. Delivered messages
are trimmed from the outboxes in batches too.
"""

from collections import defaultdict, deque
from collections.abc import Callable, Iterable, Sequence
from typing import Final

from cluster.partition.commands import MESSAGES_PER_DELIVER_MAX, Delivery, Message

DELIVER_BYTES_MAX: Final = 512 << 10
TRIMS_PER_COMMAND_MAX: Final = 500  # rows; half of what one apply may change
# Messages in memory. With more, new commands are rejected until some are delivered.
QUEUED_MAX: Final = 500_000

MessageId = tuple[int, int, int]  # source, destination, sequence


class OutboxRelay:
    """The messages of all outboxes that this node must deliver."""

    def __init__(self) -> None:
        self._queues: dict[int, deque[Delivery]] = {}
        self._in_progress: dict[int, tuple[Delivery, ...]] = {}
        self._ready: deque[int] = deque()  # destinations with messages and no batch in progress
        self._trims: defaultdict[int, list[tuple[int, int]]] = defaultdict(list)
        self._waiters: dict[MessageId, list[Callable[[], None]]] = {}
        self._undelivered: set[MessageId] = set()
        self.repeated = 0

    @property
    def queued(self) -> int:
        return len(self._undelivered)

    @property
    def is_full(self) -> bool:
        return len(self._undelivered) >= QUEUED_MAX

    @property
    def is_idle(self) -> bool:
        return not self._undelivered and not self._trims

    def is_under_way(self, message_id: MessageId) -> bool:
        return message_id in self._undelivered

    def add(self, messages: Iterable[Message]) -> None:
        """Add messages of outboxes, those of each source in the order of their sequences."""
        for destination, delivery in messages:
            queue = self._queues.get(destination)
            if queue is None:
                queue = self._queues[destination] = deque()
            if not queue and destination not in self._in_progress:
                self._ready.append(destination)
            queue.append(delivery)
            self._undelivered.add((delivery.source, destination, delivery.sequence))

    def next_batch(self) -> tuple[int, tuple[Delivery, ...]] | None:
        """Return a destination and the messages to deliver to it now, or None."""
        if not self._ready:
            return None
        destination = self._ready.popleft()
        queue = self._queues[destination]
        batch: list[Delivery] = []
        size = 0
        while queue and len(batch) < MESSAGES_PER_DELIVER_MAX and size < DELIVER_BYTES_MAX:
            delivery = queue.popleft()
            batch.append(delivery)
            size += len(delivery.body)
        self._in_progress[destination] = tuple(batch)
        return destination, tuple(batch)

    def delivered(self, destination: int, cursors: dict[int, int]) -> None:
        """Process the response of a destination: messages up to its cursors are delivered.

        The others, whose previous message is missing there, return to the front of the queue.
        """
        batch = self._in_progress.pop(destination)
        rejected: list[Delivery] = []
        for delivery in batch:
            if delivery.sequence <= cursors.get(delivery.source, 0):
                self._mark_delivered((delivery.source, destination, delivery.sequence))
            else:
                rejected.append(delivery)
        self.repeated += len(rejected)
        self._return(destination, rejected)

    def failed(self, destination: int) -> None:
        """Repeat the batch later, because there was no response."""
        self._return(destination, self._in_progress.pop(destination))

    def _return(self, destination: int, deliveries: Sequence[Delivery]) -> None:
        """Put undelivered messages back to the front of the queue, except those of dropped sources."""
        undelivered, queue = self._undelivered, self._queues[destination]
        queue.extendleft(
            delivery
            for delivery in reversed(deliveries)
            if (delivery.source, destination, delivery.sequence) in undelivered
        )
        if queue:
            self._ready.append(destination)
        else:
            del self._queues[destination]

    def drop_source(self, source: int) -> None:
        """Drop the messages of `source`, because another node leads it now and delivers them."""
        for destination, queue in list(self._queues.items()):
            if any(delivery.source == source for delivery in queue):
                kept = deque(delivery for delivery in queue if delivery.source != source)
                self._queues[destination] = kept
                if not kept and destination not in self._in_progress:
                    del self._queues[destination]
                    self._ready.remove(destination)
        self._undelivered = {message_id for message_id in self._undelivered if message_id[0] != source}
        self._trims.pop(source, None)
        for message_id in [message_id for message_id in self._waiters if message_id[0] == source]:
            for wake in self._waiters.pop(message_id):
                wake()

    def _mark_delivered(self, message_id: MessageId) -> None:
        if message_id not in self._undelivered:
            return  # its source was dropped
        source, destination, sequence = message_id
        self._trims[source].append((destination, sequence))
        self._undelivered.discard(message_id)
        for wake in self._waiters.pop(message_id, ()):
            wake()

    def trims(self) -> Iterable[tuple[int, tuple[tuple[int, int], ...]]]:
        """Return the messages to trim, by source. Each is returned once."""
        trims, self._trims = self._trims, defaultdict(list)
        for source, cuts in trims.items():
            for start in range(0, len(cuts), TRIMS_PER_COMMAND_MAX):
                yield source, tuple(cuts[start : start + TRIMS_PER_COMMAND_MAX])

    def return_trims(self, source: int, cuts: Iterable[tuple[int, int]]) -> None:
        """Return these trims again later, because they were not carried out."""
        self._trims[source] += cuts

    def on_delivery(self, message_id: MessageId, wake: Callable[[], None]) -> bool:
        """Call `wake` once the message is delivered. Returns False, without a call, if it already is."""
        if message_id not in self._undelivered:
            return False
        self._waiters.setdefault(message_id, []).append(wake)
        return True

    def remove_waiter(self, message_id: MessageId, wake: Callable[[], None]) -> None:
        waiters = self._waiters.get(message_id)
        if waiters and wake in waiters:
            waiters.remove(wake)
            if not waiters:
                del self._waiters[message_id]
