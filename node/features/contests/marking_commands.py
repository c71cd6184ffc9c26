"""Marks, comments and held entries: judges and voters give them, and organisers type them for a judge."""

from collections.abc import Callable, Iterable
from typing import Any, Final

import msgspec
from blake3 import blake3
from msgspec.structs import replace

from cluster.partition.apply import Apply
from cluster.partition.commands import Refused
from node.features.contests.access import ContestAccess, is_voter, require_contest, require_judge
from node.features.contests.judge_commands import put_comments
from node.features.contests.refusals import check_range, refusal
from node.features.contests.rows import (
    BALLOTS,
    CONTESTS,
    ENTRIES_MAX,
    JUDGE_COMMENTS,
    NOTE_MAX,
    VOTERS_MAX,
    Ballot,
    BallotKey,
    ContestEntry,
    ContestKey,
    ContestTerms,
    Judge,
    JudgeCommentsKey,
    ballot_of,
    comments_on,
    entries_with_ids,
    entry_numbers,
    running_order,
)
from node.features.contests.season_commands import note_participant
from node.social.media import check_text
from node.social.published_texts import Unreviewed
from storage.rows import Reader

NO_MARK: Final = -1  # as `halves`, it clears a mark


class MarkChange(msgspec.Struct, array_like=True, frozen=True):
    """None leaves a field unchanged."""

    entry: int
    halves: int | None = None
    comment: Unreviewed | None = None
    held: bool | None = None


class SetMarks(msgspec.Struct, array_like=True, frozen=True, tag=2970):
    """Applies all changes or none. Refused `not_found`, `link_ended`, `forbidden`, `invalid_field`,
    `conflict`."""

    contest: int
    user: int  # a voter or an organiser; ignored with a link
    changes: tuple[MarkChange, ...]
    link: int = 0  # of a judge
    judge: int = 0  # for whom an organiser types; 0: the only one, who is added if there is none


class SetMarksIfUnchanged(SetMarks, frozen=True, tag=3000):
    """Like `SetMarks`, but refused `conflict` unless the entries have the values that the sender saw."""

    seen: bytes = b""  # `marks_digest` of these values, in the order of `changes`


MarkValues = tuple[int | None, str, bool]  # the half points, the comment and the hold of an entry


def marks_digest(values: Iterable[MarkValues]) -> bytes:
    return blake3(msgspec.msgpack.encode(list(values))).digest()


def scale_halves(terms: ContestTerms) -> range:
    """Return the marks that a contest allows."""
    return range(2 * terms.mark_min, 2 * terms.mark_max + 1, 1 if terms.half_marks else 2)


def off_scale(terms: ContestTerms) -> Refused:
    steps = "whole or half" if terms.half_marks else "whole"
    return Refused("invalid_field", f"mark: want {steps} points from {terms.mark_min} to {terms.mark_max}")


def require_marker(rows: Reader, access: ContestAccess, judge_id: int = 0) -> int:
    """Return the id of the ballot that the viewer can change now, or 0 for an organiser of a contest without
    judges. Raises Refused `forbidden`, `invalid_field`, `conflict`."""
    contest = access.contest
    if contest.state == "open":
        raise refusal("open")
    if contest.terms.judging == "judges" and access.is_organiser:
        judge_ids = [judge.id for judge in contest.judges] or [0]
        if judge_id not in judge_ids and (judge_id or len(judge_ids) > 1):
            raise refusal("judge")
        return judge_id or judge_ids[0]
    if contest.terms.judging == "judges" and access.judge is None:
        raise Refused("forbidden", "judges mark this contest; members do not vote")
    if contest.state != "judging":
        raise refusal("counted")
    if access.judge is None and not is_voter(rows, access):
        raise refusal("vote")
    if judge_id and (access.judge is None or judge_id != access.judge.id):
        raise Refused("forbidden", "only organisers can choose a judge")
    return access.judge.id if access.judge else access.user


def set_marks(apply: Apply, command: SetMarks) -> None:
    if command.link:
        access = require_judge(apply, command.contest, command.link)
    else:
        access = require_contest(apply, command.contest, command.user)
    marker = require_marker(apply, access, command.judge)
    check_range("number of marks", len(command.changes), 1, ENTRIES_MAX)
    entries = entries_with_ids(apply, access.id, {change.entry: None for change in command.changes})
    for change in command.changes:
        _check_change(access, change, entries.get(change.entry))
    if isinstance(command, SetMarksIfUnchanged):
        _require_unchanged(apply, command, marker)
    if not marker:
        marker = apply.mint()
        CONTESTS.put(apply, ContestKey(access.id), replace(access.contest, judges=(Judge(marker),)))
    order, ballot = running_order(apply, access.id), ballot_of(apply, access.id, marker)
    # Invariant: a ballot has one byte for each position of the running order.
    marks, held = bytearray(ballot.marks or len(order)), set(ballot.held)
    for change in command.changes:
        number = order.index(change.entry) + 1
        if change.halves is not None:
            marks[number - 1] = change.halves + 1
        if change.held is not None:
            (held.add if change.held else held.discard)(number)
        if change.comment is not None:
            comments = comments_on(apply, access.id, change.entry) | {marker: change.comment}
            put_comments(apply, JudgeCommentsKey(access.id, change.entry), comments)
    _put_ballot(apply, access, marker, Ballot(bytes(marks), tuple(sorted(held))))


def _check_change(access: ContestAccess, change: MarkChange, entry: ContestEntry | None) -> None:
    terms = access.contest.terms
    if entry is None or entry.status != "entered":
        raise Refused("not_found", f"there is no entry {change.entry}")
    if change.halves not in (None, NO_MARK) and change.halves not in scale_halves(terms):
        raise off_scale(terms)
    check_text("comment", change.comment or "", NOTE_MAX)
    if terms.judging == "members":
        if entry.author == access.user:
            raise refusal("own")
        if change.comment or change.held:
            raise Refused("invalid_field", "comment, held: voters give only marks")


def _require_unchanged(rows: Reader, command: SetMarksIfUnchanged, marker: int) -> None:
    """A contest without a judge has blank values, like one whose new judge has not marked these entries."""
    ballot, numbers = ballot_of(rows, command.contest, marker), entry_numbers(rows, command.contest)
    values = []
    for change in command.changes:
        number, comments = numbers[change.entry], comments_on(rows, command.contest, change.entry)
        values.append((ballot.halves(number), comments.get(marker, ""), number in ballot.held))
    if marks_digest(values) != command.seen:
        raise refusal("changed")


def _put_ballot(apply: Apply, access: ContestAccess, marker: int, ballot: Ballot) -> None:
    """An empty ballot is deleted, so that a trial mark does not fix the contest's terms forever."""
    key, contest = BallotKey(access.id, marker), access.contest
    is_used = any(ballot.marks) or bool(ballot.held)
    if contest.terms.judging == "judges":
        is_used = is_used or any(marker in dict(row) for _, row in JUDGE_COMMENTS.scan(apply, access.id))
    elif growth := is_used - BALLOTS.has(apply, key):
        if contest.voters + growth > VOTERS_MAX:
            raise refusal("full")
        note_participant(apply, contest.season, marker)
        CONTESTS.put(apply, ContestKey(access.id), replace(contest, voters=contest.voters + growth))
    if is_used:
        BALLOTS.put(apply, key, ballot)
    else:
        BALLOTS.delete(apply, key)


COMMANDS: Final[dict[type, Callable[..., Any]]] = {SetMarks: set_marks, SetMarksIfUnchanged: set_marks}
