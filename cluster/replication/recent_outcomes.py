"""The results of the last commands that a node has applied, for nodes without a replica; pure.

Such a node cannot watch the log for a command whose response was lost, so it asks the leader. That a command
is not here proves something only if no result since its proposal was forgotten. So each partition has an
index after which all results are known.
"""

from collections import OrderedDict
from collections.abc import Iterable, Mapping
from typing import Final

import msgspec

from cluster.partition.apply import Applied
from cluster.partition.commands import Accepted, Outcome

BYTES_MAX: Final = 16 << 20  # about 40,000 results: more than a node applies while a command waits
RESULT_BYTES: Final = 400  # of memory for each, besides what the state machine has returned
MESSAGE_BYTES: Final = 100


class Result(msgspec.Struct, frozen=True, gc=False):
    at: int  # index
    outcome: Outcome
    sent: tuple[tuple[int, int], ...]  # (destination, sequence) of each message

    @property
    def size(self) -> int:
        returned = self.outcome.result if isinstance(self.outcome, Accepted) else self.outcome.detail
        return RESULT_BYTES + len(returned) + MESSAGE_BYTES * len(self.sent)


class RecentOutcomes:
    """`applied`: for each partition, the index after which `add` gets all commands."""

    def __init__(self, applied: Mapping[int, int], bytes_max: int = BYTES_MAX) -> None:
        self._complete_after = dict(applied)
        self._results: OrderedDict[tuple[int, bytes], Result] = OrderedDict()
        self._bytes_left = bytes_max

    def add(self, commands: Iterable[Applied]) -> None:
        results = self._results
        for applied in commands:
            if (repeated := results.pop((applied.partition, applied.id), None)) is not None:
                self._bytes_left += repeated.size
            sent = tuple([(message.destination, message.delivery.sequence) for message in applied.sent])
            result = results[applied.partition, applied.id] = Result(applied.index, applied.outcome, sent)
            self._bytes_left -= result.size
        while self._bytes_left < 0:
            (partition, _), oldest = results.popitem(last=False)
            self._bytes_left += oldest.size
            self.skip_to(partition, oldest.at)

    def skip_to(self, partition: int, index: int) -> None:
        """Note that results up to this index may be missing, for example because of a snapshot."""
        self._complete_after[partition] = max(index, self._complete_after[partition])

    def find(self, partition: int, command_id: bytes, after: int) -> Result | None:
        result = self._results.get((partition, command_id))
        return result if result is not None and result.at > after else None

    def has_all(self, partition: int, after: int) -> bool:
        return self._complete_after[partition] <= after
