"""A set of the names of blobs in a destination, which takes 8 MB for a million."""

import threading
from array import array
from bisect import bisect_left
from collections.abc import Iterable
from typing import Final

GROUPS: Final = 256  # by a name's first byte, so that sorting one needs little memory


class BlobNames:
    """Keeps 72 bits of each name, which is a keyed hash, so two names practically never collide. A name may
    be combined with a size. `has` is thread-safe."""

    def __init__(self, names: Iterable[str] = ()) -> None:
        self._groups = [array("Q") for _ in range(GROUPS)]
        self._is_sorted = True
        self._sorting = threading.Lock()
        self.update(names)

    def add(self, name: str, size: int = 0) -> None:
        self._groups[int(name[:2], 16)].append(int(name[2:18], 16) ^ size)
        self._is_sorted = False

    def update(self, names: Iterable[str]) -> None:
        for name in names:
            self.add(name)
        self._sort()

    def has(self, name: str, size: int = 0) -> bool:
        self._sort()
        group, short = self._groups[int(name[:2], 16)], int(name[2:18], 16) ^ size
        place = bisect_left(group, short)
        return place < len(group) and group[place] == short

    def _sort(self) -> None:
        with self._sorting:
            if not self._is_sorted:
                for first, group in enumerate(self._groups):
                    self._groups[first] = array("Q", sorted(set(group)))
                self._is_sorted = True
