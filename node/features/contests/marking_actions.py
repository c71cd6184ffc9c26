"""Saves marks."""

from collections.abc import Iterable

from msgspec.structs import replace

from node.features.contests.access import ContestAccess
from node.features.contests.marking_commands import NO_MARK, MarkChange, SetMarks, off_scale, scale_halves
from node.features.contests.rows import NOTE_MAX, ContestTerms
from node.runtime.caller import Caller
from node.runtime.text_input import cleaned
from storage.ids import partition_of


def halves_of(terms: ContestTerms, points: float | None) -> int:
    """Raises Refused `invalid_field`."""
    if points is None:
        return NO_MARK
    if 2 * points not in scale_halves(terms):
        raise off_scale(terms)
    return int(2 * points)


async def save_marks(
    caller: Caller, access: ContestAccess, changes: Iterable[MarkChange], judge_id: int = 0
) -> None:
    """Returns when the marks can be read. Raises Refused like `SetMarks`, and Problem like `Caller.check`."""
    if access.judge:  # an account that is signed in on the judge's device plays no part
        caller = Caller(caller.node, on_write=caller.wrote)
    changes = tuple(
        replace(change, comment=change.comment and cleaned(change.comment, NOTE_MAX, lines=True))
        for change in changes
    )
    command = SetMarks(access.id, caller.user, changes, access.judge.link if access.judge else 0, judge_id)
    await caller.do(partition_of(access.id), command)
    await caller.node.database.require_visible(partition_of(access.id))
