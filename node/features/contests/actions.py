"""What organisers do with contests and seasons. Each action returns when its result can be read, and raises
Problem or Refused."""

from collections.abc import Mapping, Sequence
from typing import Any

import msgspec
from msgspec.structs import asdict, replace

from cluster.partition.commands import Refused
from node.features.contests.access import (
    ContestAccess,
    is_in_audience,
    organisers_in_charge,
    require_contest,
    require_season,
    visible_people,
)
from node.features.contests.commands import ChangeContest, CloseContest, CreateContest
from node.features.contests.deletion_commands import MODERATOR, DeleteContest, DeleteSeason, WithdrawContest
from node.features.contests.entry_commands import DecideEntry, KeepPriorities
from node.features.contests.handover_commands import HandOverSeason, LiftRestrictions, NameOrganiser
from node.features.contests.judge_commands import AddJudge, ChangeJudge, JudgeChange, KeepJudgeLink
from node.features.contests.leaving_reads import leads_group_of, left_by_host
from node.features.contests.reads import suspended_voters, withheld_entries
from node.features.contests.refusals import check_range, refusal
from node.features.contests.result_commands import EndMarking, PublishResults
from node.features.contests.rows import (
    NAME_MAX,
    NOTE_MAX,
    PARTICIPANTS,
    RULES_MAX,
    SEASONS,
    TITLE_MAX,
    ContestTerms,
    Season,
    SeasonKey,
    SeasonTerms,
    named_classes,
)
from node.features.contests.season_commands import AssignClass, ChangeSeason, CreateSeason
from node.features.contests.views import season_name
from node.features.member_groups.actions import chosen_audience
from node.runtime.caller import Caller, is_moderator
from node.runtime.database import ALL_DESTINATIONS
from node.runtime.problems import Problem
from node.runtime.text_input import cleaned, cleaned_name
from node.social.audiences import EVERYONE, group_of
from node.social.feature_levels import Level
from node.social.keys import SITE_PARTITION, UserKey
from node.social.people import usernames
from node.social.records import USERS
from node.social.visibility import has_left, is_remote, remote_among
from storage.ids import partition_of
from storage.rows import Reader


async def send(caller: Caller, target_id: int, command: msgspec.Struct, **options: Any) -> Any:
    """Execute a command in the partition of a season or contest."""
    result = await caller.do(partition_of(target_id), command, Any, delivered_to=ALL_DESTINATIONS, **options)
    await caller.node.database.require_visible(partition_of(target_id))
    return result


async def current_contest(caller: Caller, contest_id: int, *, organised: bool = False) -> ContestAccess:
    await caller.node.database.require_current(partition_of(contest_id))
    with caller.node.database.read() as rows:
        return require_contest(rows, contest_id, caller.user, organised=organised)


def _changed[Terms: (ContestTerms, SeasonTerms)](terms: Terms, changes: Mapping[str, Any]) -> Terms:
    texts = {
        name: cleaned(changes[name], RULES_MAX, lines=name == "description")
        for name in changes.keys() & {"theme", "title", "description"}
    }
    return replace(terms, **{**changes, **texts})


def _class_names(classes: Sequence[str] | None) -> tuple[str, ...] | None:
    return None if classes is None else tuple(cleaned_name(name, NAME_MAX + 1) for name in classes)


async def _audience(caller: Caller, group_id: int | None) -> str:
    return await chosen_audience(caller, EVERYONE, group_id) or EVERYONE


# --- contests ------------------------------------------------------------------------------------------
async def create_contest(
    caller: Caller, changes: Mapping[str, Any], *,
    season_id: int = 0, group_id: int | None = None, classes: Sequence[str] | None = None, copy_of: int = 0,
) -> int:  # fmt: skip
    """`changes` are fields of `ContestTerms`. Missing ones come from `copy_of`, as do season and audience."""
    terms = ContestTerms("", 0)
    if copy_of:
        model = await current_contest(caller, copy_of, organised=True)
        terms = model.contest.terms
        season_id = season_id or (model.contest.season if model.season.terms.title else 0)
        if not season_id:
            group_id = group_of(model.season.audience) if group_id is None else group_id
            classes = named_classes(model.season) if classes is None else classes
    if season_id and (group_id or classes):
        raise Problem("invalid_field", "group_id, classes: a contest in a season has those of the season")
    audience, names = await _audience(caller, group_id), _class_names(classes) or ()
    command = CreateContest(caller.user, _changed(terms, changes), season_id, audience, names)
    return int(await send(caller, season_id or caller.user, command))


async def change_contest(
    caller: Caller, contest_id: int, changes: Mapping[str, Any], classes: Sequence[str] | None = None
) -> None:
    terms = (await current_contest(caller, contest_id, organised=True)).contest.terms
    command = ChangeContest(caller.user, contest_id, _changed(terms, changes), _class_names(classes))
    await send(caller, contest_id, command, checked=terms)


async def close_contest(caller: Caller, contest_id: int) -> None:
    await send(caller, contest_id, CloseContest(caller.user, contest_id))


async def delete_contest(caller: Caller, contest_id: int) -> None:
    """Moderators can delete any contest, which the audit log records."""
    try:
        await send(caller, contest_id, DeleteContest(caller.user, contest_id), grows=False)
    except Refused:
        if not is_moderator(caller.signed):
            raise
        caller.require_admin(moderators=True)
        await send(caller, contest_id, DeleteContest(MODERATOR, contest_id), grows=False, step="moderated")
        await caller.audit("delete_contest", str(contest_id))


async def withdraw_contest(caller: Caller, contest_id: int) -> None:
    """Delete a contest that nobody has entered. Raises Refused `not_found`, `forbidden`, `conflict`."""
    await send(caller, contest_id, WithdrawContest(caller.user, contest_id), grows=False)


async def decide_entry(
    caller: Caller, contest_id: int, entry_id: int, *, reason: str = "", **decision: Any
) -> None:
    """`decision` has fields of `DecideEntry`."""
    command = DecideEntry(caller.user, contest_id, entry_id, reason=cleaned(reason, NOTE_MAX), **decision)
    await send(caller, contest_id, command)


async def keep_priorities(caller: Caller, contest_id: int, entries_each: int) -> None:
    await send(caller, contest_id, KeepPriorities(caller.user, contest_id, entries_each))


async def add_judge(caller: Caller, contest_id: int, name: str) -> int:
    return int(await send(caller, contest_id, AddJudge(caller.user, contest_id, cleaned(name, NAME_MAX))))


async def change_judge(caller: Caller, contest_id: int, judge_id: int, change: JudgeChange) -> None:
    await send(caller, contest_id, ChangeJudge(caller.user, contest_id, judge_id, change), grows=False)


async def keep_judge_link(caller: Caller, contest_id: int, judge_id: int) -> None:
    await send(caller, contest_id, KeepJudgeLink(caller.user, contest_id, judge_id))


async def end_marking(caller: Caller, contest_id: int, *, publishes: bool = False) -> None:
    """Moderated entries and the ballots of suspended accounts do not count."""
    access, database = await current_contest(caller, contest_id, organised=True), caller.node.database
    with database.read() as rows:
        people = [key.user for key, _ in PARTICIPANTS.scan(rows, access.contest.season)]
    await database.require_current(*map(partition_of, people))  # a photo that is missing here would not count
    barred = await database.with_rows(
        lambda rows: (withheld_entries(rows, access), suspended_voters(rows, access))
    )
    await send(
        caller, contest_id, (PublishResults if publishes else EndMarking)(caller.user, contest_id, *barred)
    )


# --- seasons -------------------------------------------------------------------------------------------
async def create_season(
    caller: Caller, changes: Mapping[str, Any], *, group_id: int | None, classes: Sequence[str] | None
) -> int:
    """`changes` are fields of `SeasonTerms`."""
    terms = _changed(SeasonTerms(), changes)
    check_range("characters of title", len(terms.title), 1, TITLE_MAX)
    command = CreateSeason(caller.user, terms, await _audience(caller, group_id), _class_names(classes) or ())
    return int(await send(caller, caller.user, command))


async def change_season(
    caller: Caller, season_id: int, changes: Mapping[str, Any], *,
    classes: Sequence[str] | None = None, organisers: tuple[int, ...] | None = None,
) -> None:  # fmt: skip
    season, database = await _organised_season(caller, season_id, organisers or ()), caller.node.database
    before, terms = season.terms, _changed(season.terms, changes)
    check_range("characters of title", len(terms.title), 1 if before.title else 0, TITLE_MAX)
    command = ChangeSeason(caller.user, season_id, terms, _class_names(classes), organisers)
    if organisers and {*organisers} != {*season.organisers}:
        await database.require_current(*map(partition_of, season.organisers))
        with database.read() as rows:
            _require_able(rows, season, {*organisers} - {*season.organisers})
            readers, blocker = left_by_host(rows, season, organisers)
        if (readers != "all" or blocker) and database.level >= Level.VERSION_1_3:
            command = HandOverSeason(**asdict(command), readers=readers, blocker=blocker)
    await send(caller, season_id, command, checked=before)


async def take_over_season(caller: Caller, season_id: int) -> None:
    """Make a leader of the season's group its organiser."""
    season = await _current_season(caller, season_id, caller.user)
    with caller.node.database.read() as rows:
        if not leads_group_of(rows, season, caller.user):
            require_season(rows, season_id, caller.user)
            raise Refused("forbidden", "only the leaders of a season's group can take it over")
    await _name_organiser(caller, season_id, season, caller.user, "take_over_season")


async def name_organiser(caller: Caller, season_id: int, user: int) -> None:
    caller.require_admin()
    season = await _current_season(caller, season_id, user)
    await _name_organiser(caller, season_id, season, user, "name_season_organiser")


async def _current_season(caller: Caller, season_id: int, user: int) -> Season:
    """Return a season whose organisers and group can be read, as can the user. Nobody's access is checked."""
    database = caller.node.database
    await database.require_current(partition_of(season_id))
    season = await database.with_rows(lambda rows: SEASONS.get(rows, SeasonKey(season_id)))
    if season is None:
        raise Refused("not_found", f"there is no season {season_id}")
    await database.require_current(SITE_PARTITION, *map(partition_of, (user, *season.organisers)))
    return season


async def _name_organiser(caller: Caller, season_id: int, season: Season, user: int, event: str) -> None:
    """Naming the only organiser again succeeds, so that a request can be repeated."""
    with caller.node.database.read() as rows:
        if in_charge := organisers_in_charge(rows, season):
            if in_charge == {user}:
                return
            raise refusal("organised")
        _require_able(rows, season, {user})
        subject, username = f"{season_id} {season_name(rows, season)}", usernames(rows, {user})[user]
        logged = caller.log_entry(event, subject, username)
        command = NameOrganiser(season_id, user, season.organisers, *left_by_host(rows, season, ()), logged)
    await send(caller, season_id, command)


def _require_able(rows: Reader, season: Season, users: set[int]) -> None:
    """Require that the users could act as organisers."""
    for user in users:
        account = USERS.get(rows, UserKey(user))
        is_outside = account is None or is_remote(account) or not is_in_audience(rows, season.audience, user)
        if is_outside or has_left(account):
            raise refusal("organiser")


async def lift_restrictions(caller: Caller, season_id: int) -> None:
    await send(caller, season_id, LiftRestrictions(caller.user, season_id))


async def assign_class(caller: Caller, season_id: int, user: int, class_name: str) -> None:
    await _organised_season(caller, season_id, [user] if class_name else [])
    await send(caller, season_id, AssignClass(caller.user, season_id, user, class_name))


async def delete_season(caller: Caller, season_id: int) -> None:
    await send(caller, season_id, DeleteSeason(caller.user, season_id), grows=False)


async def _organised_season(caller: Caller, season_id: int, named: Sequence[int]) -> Season:
    """Also require that the `named` users are members of this site, whom the caller can see."""
    database = caller.node.database
    await database.require_current(*map(partition_of, (season_id, *named)))
    with database.read() as rows:
        season = require_season(rows, season_id, caller.user, organised=True)
        users = {*named} - {*season.organisers}
        if visible_people(rows, users, caller.user) - remote_among(rows, users) != users:
            raise refusal("member")
    return season
