"""The newest changes of all timelines, of which each cached feed takes those it needs when it is read; pure.

Changes are numbered in the order of their arrival, and those of one author are linked. So a feed that was
current at some number finds its changes since then in two steps: a set operation selects the authors that
have changed and are followed, and the links lead to their changes. A new post costs the same, however many
cached feeds contain it.

Only a bounded number of changes is kept. A feed that needs older ones, or very many, is merged again.
"""

from array import array
from typing import Final

from node.features.feeds.merge import PLACE_AUTHOR

# Of a change: its author, its place, and their slots in lists and a dictionary.
CHANGE_BYTES: Final = 300
# Changes that one feed takes over at once. More would cost as much as merging the feed again.
TAKEN_MAX: Final = 1000


class RecentChanges:
    """Keeps up to `most` changes. One task owns it."""

    def __init__(self, limit: int) -> None:
        self.next = 0  # the number of the next change
        self._limit = limit
        self._authors: list[bytes] = []
        self._changes: list[bytes] = []
        # For each change, how far back in these lists the same author's previous one is. If that is no longer
        # kept, this leads to a position below 0.
        self._steps = array("q")
        self._latest: dict[bytes, int] = {}  # the position of each author's latest change

    def __len__(self) -> int:
        return len(self._changes)

    def add(self, changes: list[bytes]) -> None:
        """Add changes, each of which begins with a place."""
        latest, steps = self._latest, self._steps
        authors = [change[PLACE_AUTHOR] for change in changes]
        for at, author in enumerate(authors, len(steps)):
            steps.append(at - latest.get(author, -1))
            latest[author] = at
        self._authors += authors
        self._changes += changes
        self.next += len(changes)
        if len(steps) > self._limit:  # drop many at once, because each drop rebuilds the dictionary
            self._drop(max(len(steps) - self._limit, self._limit // 2))

    def since(self, number: int, authors: set[bytes]) -> list[bytes] | None:
        """Return the changes of these authors from `number` on, in order; None if some of them are no longer
        kept, or if there are more than TAKEN_MAX."""
        latest, steps = self._latest, self._steps
        start = number - self.next + len(self._changes)
        if start < 0:
            return None
        if self.next - number < len(authors):
            changed = authors.intersection(self._authors[start:])
        else:
            changed = latest.keys() & authors
        positions: list[int] = []
        for author in changed:
            at = latest[author]
            while at >= start:
                positions.append(at)
                at -= steps[at]
                if len(positions) > TAKEN_MAX:
                    return None
        positions.sort()
        changes = self._changes
        return [changes[at] for at in positions]

    def clear(self) -> None:
        self._drop(len(self._changes))

    def _drop(self, count: int) -> None:
        """Drop the oldest changes."""
        del self._authors[:count], self._changes[:count], self._steps[:count]
        self._latest = {author: at - count for author, at in self._latest.items() if at >= count}
