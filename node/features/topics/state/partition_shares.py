"""Shares the partitions of a topic among the members of a group; pure.

Each member gets the same number, or one more. Members keep what they have if possible, so a change disturbs
few of them; a member that returns gets what it had before.
"""

from collections import Counter
from collections.abc import Mapping, Sequence
from typing import Final

NOBODY: Final = 0


def share(present: Sequence[int], members: Sequence[int], wishes: Mapping[int, Sequence[int]]) -> list[int]:
    """Return who should have each log. `present`: who has it now; `wishes`: the logs that members had
    before."""
    if not members:
        return [NOBODY] * len(present)
    counts = Counter(present)
    least, remainder = divmod(len(present), len(members))
    by_count = sorted(members, key=lambda member: (-counts[member], member))
    due = {member: least + (place < remainder) for place, member in enumerate(by_count)}
    wished = {
        log: True for member in members if counts[member] < due[member] for log in wishes.get(member, ())
    }
    shared = [member if member in due else NOBODY for member in present]
    for member in members:
        own = [log for log, has in enumerate(shared) if has == member]
        own.sort(key=lambda log: (log not in wished, -log))
        for log in own[: max(0, len(own) - due[member])]:
            shared[log] = NOBODY
    for member in members:
        for log in wishes.get(member, ()):
            if log < len(shared) and shared[log] == NOBODY and shared.count(member) < due[member]:
                shared[log] = member
    free = iter([log for log, has in enumerate(shared) if has == NOBODY])
    for member in members:
        for _ in range(due[member] - shared.count(member)):
            shared[next(free)] = member
    return shared
