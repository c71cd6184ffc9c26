"""The members of a group, as its log defines them, and the changes that are possible.

A configuration takes effect when it is appended to the log, not when it is committed (§4.1 of Ongaro's
dissertation). If its entry is truncated, the configuration before it is in effect again. So a replica
remembers the last applied configuration and all that follow it in the log.
"""

from cluster.raft.messages import (
    CONFIGURATION_MARK,
    MEMBERS_MAX,
    Configuration,
    decode_configuration,
)
from cluster.raft.ready import AddLearner, Change, ChangeRefused, Demote, Promote, Remove


class Configurations:
    """`current` is the configuration in effect, and `index` the index of its entry."""

    __slots__ = ("_known", "current", "index")

    def __init__(self, index: int, configuration: Configuration) -> None:
        self.reset(index, configuration)

    def reset(self, index: int, configuration: Configuration) -> None:
        """Forget all others: this one is from the state as of `index`."""
        self._known = [(index, configuration)]
        self._use_last()

    def read(self, first: int, entries: list[bytes] | tuple[bytes, ...]) -> None:
        """Find the configurations among new entries, the first of which has the index `first`."""
        for index, entry in enumerate(entries, first):
            if entry and entry[0] == CONFIGURATION_MARK:
                self._known.append((index, decode_configuration(entry)))
                self._use_last()

    def truncate(self, index: int) -> None:
        """The entries from `index` on were removed from the log."""
        while self._known[-1][0] >= index and len(self._known) > 1:
            self._known.pop()
        self._use_last()

    def applied(self, index: int) -> None:
        """Forget what can no longer come back: entries up to `index` are committed."""
        while len(self._known) > 1 and self._known[1][0] <= index:
            del self._known[0]

    def any_has_voter(self, node: bytes) -> bool:
        return any(node in configuration.voters for _, configuration in self._known)

    def _use_last(self) -> None:
        self.index, self.current = self._known[-1]


def changed(configuration: Configuration, change: Change) -> Configuration:
    """Return the configuration after a change of one member. Raises ChangeRefused if the change is
    impossible."""
    voters, learners, node = set(configuration.voters), set(configuration.learners), change.node
    match change:
        case AddLearner():
            if node in voters | learners or len(configuration.members) >= MEMBERS_MAX:
                raise ChangeRefused(f"{node.hex()} is a member, or there are {MEMBERS_MAX} already")
            learners.add(node)
        case Promote():
            if node not in learners:
                raise ChangeRefused(f"{node.hex()} is not a learner")
            learners.remove(node)
            voters.add(node)
        case Demote():
            if node not in voters or len(voters) == 1:
                raise ChangeRefused(f"{node.hex()} is not a voter, or the last one")
            voters.remove(node)
            learners.add(node)
        case Remove():
            if node not in voters | learners or voters == {node}:
                raise ChangeRefused(f"{node.hex()} is not a member, or the last voter")
            voters.discard(node)
            learners.discard(node)
    return Configuration(tuple(sorted(voters)), tuple(sorted(learners)))
