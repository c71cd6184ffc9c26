"""Saves marks."""

from collections.abc import Iterable

from msgspec.structs import replace

from node.features.contests.access import ContestAccess
from node.features.contests.marking_commands import (
    NO_MARK,
    MarkChange,
    SetMarks,
    SetMarksIfUnchanged,
    off_scale,
    scale_halves,
)
from node.features.contests.rows import NOTE_MAX, ContestTerms
from node.runtime.caller import Caller
from node.runtime.text_input import cleaned
from node.social.feature_levels import Level
from storage.ids import partition_of


def halves_of(terms: ContestTerms, points: float | None) -> int:
    """Raises Refused `invalid_field`."""
    if points is None:
        return NO_MARK
    if 2 * points not in scale_halves(terms):
        raise off_scale(terms)
    return int(2 * points)


async def save_marks(
    caller: Caller, access: ContestAccess, changes: Iterable[MarkChange], judge_id: int = 0, seen: bytes = b""
) -> None:
    """Returns when the marks can be read. Raises Refused like `SetMarks`, and Problem like `Caller.check`.
    `seen` is that of `SetMarksIfUnchanged`, and is ignored until all nodes know that command."""
    if access.judge:  # an account that is signed in on the judge's device plays no part
        caller = Caller(caller.node, on_write=caller.wrote)
    changes = tuple(
        replace(change, comment=change.comment and cleaned(change.comment, NOTE_MAX, lines=True))
        for change in changes
    )
    fields = access.id, caller.user, changes, access.judge.link if access.judge else 0, judge_id
    is_guarded = seen and caller.node.database.level >= Level.VERSION_1_3
    command = SetMarksIfUnchanged(*fields, seen) if is_guarded else SetMarks(*fields)
    await caller.do(partition_of(access.id), command)
    await caller.node.database.require_visible(partition_of(access.id))
