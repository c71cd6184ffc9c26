"""The judges of a contest, and their links."""

from collections.abc import Callable, Mapping
from typing import Any, Final, Literal

import msgspec
from msgspec.structs import replace

from cluster.partition.apply import Apply
from cluster.partition.commands import Refused
from node.features.contests.access import link_makers, require_contest
from node.features.contests.refusals import refusal
from node.features.contests.rows import (
    BALLOTS,
    CONTESTS,
    JUDGE_COMMENTS,
    JUDGES_MAX,
    NAME_MAX,
    BallotKey,
    Contest,
    ContestKey,
    Judge,
    JudgeCommentsKey,
)
from node.social.feature_levels import Level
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


class KeepJudgeLink(msgspec.Struct, array_like=True, frozen=True, tag=3063):
    """The organiser becomes the link's maker, so that a stopped link works again. Refused `not_found`,
    `forbidden`."""

    organiser: int
    contest: int
    judge: int


def _with_link(apply: Apply, judge: Judge, link: int, maker: int) -> Judge:
    if link and apply.level >= Level.VERSION_1_3:
        return Judge(judge.id, judge.name, link, maker, apply.now)
    return Judge(judge.id, judge.name, link)


def with_stopped_links(contest: Contest, leavers: set[int]) -> Contest:
    """Stop the links of people who cease to be organisers, even if they return."""
    judges = tuple(
        Judge(judge.id, judge.name, judge.link, is_stopped=True)
        if judge.link and leavers & link_makers(contest, judge)
        else judge
        for judge in contest.judges
    )
    return replace(contest, judges=judges)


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
    judge = Judge(others[0].id if is_unnamed else apply.mint(), command.name)
    judge = _with_link(apply, judge, apply.mint(), command.organiser)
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
        judges[command.judge] = _with_link(apply, judges[command.judge], link, command.organiser)
    CONTESTS.put(apply, ContestKey(command.contest), replace(contest, judges=tuple(judges.values())))


def keep_judge_link(apply: Apply, command: KeepJudgeLink) -> None:
    contest = require_contest(apply, command.contest, command.organiser, organised=True).contest
    judges = {judge.id: judge for judge in contest.judges}
    judge = judges.get(command.judge)
    if judge is None or not judge.link:
        raise Refused("not_found", f"there is no link of judge {command.judge}")
    judges[judge.id] = _with_link(apply, judge, judge.link, command.organiser)
    CONTESTS.put(apply, ContestKey(command.contest), replace(contest, judges=tuple(judges.values())))


def put_comments(apply: Apply, key: JudgeCommentsKey, comments: Mapping[int, str]) -> None:
    """Replace the comments on an entry, by judge. Empty ones are deleted."""
    if written := tuple(sorted(pair for pair in comments.items() if pair[1])):
        JUDGE_COMMENTS.put(apply, key, written)
    else:
        JUDGE_COMMENTS.delete(apply, key)


COMMANDS: Final[dict[type, Callable[..., Any]]] = {
    AddJudge: add_judge,
    ChangeJudge: change_judge,
    KeepJudgeLink: keep_judge_link,
}
