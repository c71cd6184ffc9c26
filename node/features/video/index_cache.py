"""Keeps the indexes of videos that are played: reading one takes a request to a thread, and all parts of a
video need it."""

from collections import OrderedDict
from typing import Final

from node.features.video.fragments import Index

INDEXES_MAX: Final = 256  # a video of an hour has 900 fragments, which take 100 KB


class IndexCache:
    """The indexes that were used last, by the hash of their file."""

    def __init__(self) -> None:
        self._indexes: OrderedDict[bytes, Index] = OrderedDict()

    def get(self, digest: bytes) -> Index | None:
        index = self._indexes.get(digest)
        if index is not None:
            self._indexes.move_to_end(digest)
        return index

    def add(self, digest: bytes, index: Index) -> None:
        self._indexes[digest] = index
        if len(self._indexes) > INDEXES_MAX:
            self._indexes.popitem(last=False)
