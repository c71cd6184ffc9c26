"""Chooses the news that each message carries, within a limited number of bytes; pure.

New items are *hot*: they go first, and are sent a limited number of times, after which nearly every node has
them. The rest of a message repeats known items in rotation. So an item that was lost everywhere still arrives
in the end, and a node that has just started soon knows all others.
"""

from collections import OrderedDict
from collections.abc import Iterable
from typing import Final

import msgspec

from cluster.gossip.messages import encode

REPEATED: Final = 2  # known items in each message


class _Entry[Item: msgspec.Struct]:
    __slots__ = ("item", "sent", "size")

    def __init__(self, item: Item) -> None:
        self.item = item
        self.size = len(encode(item))
        self.sent = 0


class NewsQueue[Item: msgspec.Struct]:
    """The latest item about each node."""

    def __init__(self) -> None:
        self._entries: OrderedDict[bytes, _Entry[Item]] = OrderedDict()  # the next one to repeat comes first
        self._hot: OrderedDict[bytes, _Entry[Item]] = OrderedDict()  # the next one to send comes first

    def put(self, node: bytes, item: Item, *, is_hot: bool = True) -> None:
        """Replace the item about a node. If it is not hot, it is only sent in rotation."""
        entry = self._entries[node] = _Entry(item)
        if is_hot:
            self._hot[node] = entry
            self._hot.move_to_end(node, last=False)
        else:
            self._hot.pop(node, None)

    def remove(self, node: bytes) -> None:
        self._entries.pop(node, None)
        self._hot.pop(node, None)

    def get(self, node: bytes) -> Item | None:
        entry = self._entries.get(node)
        return entry.item if entry is not None else None

    def sent_least(self) -> int | None:
        """Return how often the next hot item was sent; None if there is none."""
        return next(iter(self._hot.values())).sent if self._hot else None

    def take(self, bytes_max: int, times_max: int, first: Iterable[bytes] = ()) -> tuple[list[Item], int]:
        """Return the items for one message, and their size. Items about the nodes in `first` are always
        among them. A hot item is sent `times_max` times."""
        taken = {node: self._entries[node] for node in first if node in self._entries}
        size = sum(entry.size for entry in taken.values())
        sent = []
        for node, entry in self._hot.items():
            if node not in taken:
                if size + entry.size > bytes_max:
                    break
                size += entry.size
                taken[node] = entry
            entry.sent += 1
            sent.append(node)
        for node in sent:
            if taken[node].sent >= times_max:
                del self._hot[node]
            else:
                self._hot.move_to_end(node)
        for _ in range(min(REPEATED, len(self._entries))):
            node, entry = next(iter(self._entries.items()))
            if size + entry.size > bytes_max:
                break
            self._entries.move_to_end(node)
            if node not in taken:
                size += entry.size
                taken[node] = entry
        return [entry.item for entry in taken.values()], size
