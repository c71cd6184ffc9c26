"""Follows the commands that a node has appended to its logs until their outcome is certain; pure.

A *ticket* is any object passed with a command. `cluster.replication.multiraft` returns it with the outcome.
"""

from collections import defaultdict, deque
from collections.abc import Sequence
from typing import Any, NamedTuple

Ticket = Any


class _Proposed(NamedTuple):
    """The position at which a command was appended to this node's log."""

    index: int  # type: ignore[assignment]
    term: int
    ticket: Ticket


class Tickets:
    def __init__(self) -> None:
        self._proposed: defaultdict[int, deque[_Proposed]] = defaultdict(deque)
        # Commands whose entries were truncated here, although another node may still commit them.
        self._undecided: dict[int, list[_Proposed]] = {}

    def add(self, number: int, first: int, term: int, tickets: Sequence[Ticket]) -> None:
        self.truncated(number, first)
        self._proposed[number] += [_Proposed(at, term, ticket) for at, ticket in enumerate(tickets, first)]

    def drop(self, number: int) -> list[Ticket]:
        """Remove and return all tickets of a group."""
        return [p.ticket for p in (*self._proposed.pop(number, ()), *self._undecided.pop(number, ()))]

    def committed(self, number: int, first: int, term: int, count: int, lost: list[Ticket]) -> list[Ticket]:
        """Return the tickets for `count` committed entries of `term`, as `Committed` describes them. Add the
        tickets of commands that can no longer be committed to `lost`."""
        taken: list[_Proposed] = []
        waiting = self._proposed.get(number)
        while waiting and waiting[0].index < first + count:
            taken.append(waiting.popleft())
        taken += self.decided(number, first + count, term)
        if not taken:
            return []
        tickets: list[Ticket] = [None] * count
        for index, proposed_in, ticket in taken:
            if index >= first and proposed_in == term:
                tickets[index - first] = ticket
            else:
                lost.append(ticket)
        return tickets

    def decided(self, number: int, end: int, term: int) -> list[_Proposed]:
        """Remove and return the undecided commands whose outcome is certain now. All entries before the index
        `end` are committed, the last of them in `term`. This decides every command before `end`. A command of
        an earlier term can no longer be committed at any index, because terms never decrease in a log."""
        undecided = self._undecided.pop(number, None)
        if undecided is None:
            return []
        remaining = [proposed for proposed in undecided if proposed.index >= end and proposed.term >= term]
        if remaining:
            self._undecided[number] = remaining
        return [proposed for proposed in undecided if proposed.index < end or proposed.term < term]

    def truncated(self, number: int, index: int) -> None:
        """Note that this node truncates its log from `index` on. The commands there are not lost yet: a node
        that still has their entries may become the leader and commit them (figure 8 of the Raft paper). They
        are decided when other entries are committed."""
        waiting = self._proposed.get(number)
        while waiting and waiting[-1].index >= index:
            self._undecided.setdefault(number, []).append(waiting.pop())
