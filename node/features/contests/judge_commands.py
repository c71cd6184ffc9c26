"""The judges of a contest, and their links."""

from collections.abc import Callable, Mapping
from typing import Any, Final, Literal

import msgspec
from msgspec.structs import replace

from cluster.partition.apply import Apply
from cluster.partition.commands import Refused
from node.features.contests.access import require_contest
from node.features.contests.refusals import refusal
from node.features.contests.rows import (
    BALLOTS,
    CONTESTS,
    JUDGE_COMMENTS,
    JUDGES_MAX,
    NAME_MAX,
    BallotKey,
    ContestKey,
    Judge,
    JudgeCommentsKey,
)
from node.social.media import check_text
from node.social.published_texts import Published

JudgeChange = Literal["renew", "revoke", "remove"]


class AddJudge(msgspec.Struct, array_like=True, frozen=True, tag=2935):
    """Returns the judge's id. Refused `not_found`, `forbidden`, `invalid_field`, `conflict`."""

    organiser: int
    contest: int
    name: Published


class ChangeJudge(msgspec.Struct, array_like=True, frozen=True, tag=2936):
    """Each change ends the present link. Only `remove` deletes the judge's marks and comments. Refused
    `not_found`, `forbidden`."""

    organiser: int
    contest: int
    judge: int
    change: JudgeChange


def add_judge(apply: Apply, command: AddJudge) -> int:
    contest = require_contest(apply, command.contest, command.organiser, organised=True).contest
    check_text("name", command.name, NAME_MAX)
    if contest.terms.judging != "judges":
        raise Refused("conflict", "the members vote in this contest, so it has no judges")
    if len(contest.judges) >= JUDGES_MAX:
        raise refusal("full")
    # Marks that were typed before there was a judge are this judge's. A second sheet would be added to them.
    others = contest.judges
    is_unnamed = len(others) == 1 and others[0] == Judge(others[0].id)
    judge = Judge(others[0].id if is_unnamed else apply.mint(), command.name, link=apply.mint())
    judges = (judge,) if is_unnamed else (*others, judge)
    CONTESTS.put(apply, ContestKey(command.contest), replace(contest, judges=judges))
    return judge.id


def change_judge(apply: Apply, command: ChangeJudge) -> None:
    contest = require_contest(apply, command.contest, command.organiser, organised=True).contest
    judges = {judge.id: judge for judge in contest.judges}
    if command.judge not in judges:
        raise Refused("not_found", f"there is no judge {command.judge}")
    if command.change == "remove":
        del judges[command.judge]
        BALLOTS.delete(apply, BallotKey(command.contest, command.judge))
        for key, comments in list(JUDGE_COMMENTS.scan(apply, command.contest)):
            put_comments(apply, key, {**dict(comments), command.judge: ""})
    else:
        link = apply.mint() if command.change == "renew" else 0
        judges[command.judge] = replace(judges[command.judge], link=link)
    CONTESTS.put(apply, ContestKey(command.contest), replace(contest, judges=tuple(judges.values())))


def put_comments(apply: Apply, key: JudgeCommentsKey, comments: Mapping[int, str]) -> None:
    """Replace the comments on an entry, by judge. Empty ones are deleted."""
    if written := tuple(sorted(pair for pair in comments.items() if pair[1])):
        JUDGE_COMMENTS.put(apply, key, written)
    else:
        JUDGE_COMMENTS.delete(apply, key)


COMMANDS: Final[dict[type, Callable[..., Any]]] = {AddJudge: add_judge, ChangeJudge: change_judge}
