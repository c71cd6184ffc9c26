"""Passes a season to other organisers, without showing it to more people.

The season's partition knows neither most accounts nor the leaders of groups, so the actions check those, and
say what the former host kept from whom (`leaving_reads.left_by_host`).
"""

from collections.abc import Callable
from typing import Any, Final, get_args

import msgspec
from msgspec.structs import replace

from cluster.partition.apply import Apply
from cluster.partition.commands import Refused
from node.features.contests.access import active_people, is_in_audience, organisers_in_charge, require_season
from node.features.contests.refusals import refusal
from node.features.contests.rows import (
    ORGANISERS_MAX,
    SEASONS,
    UNRESTRICTED,
    Readers,
    Restrictions,
    Season,
    SeasonKey,
    contests_of,
)
from node.features.contests.season_commands import ChangeSeason, change_season, with_organisers
from node.social.audit import AuditEntry, log_action
from node.social.closed_site import KeepSeasonsForMembers
from storage.ids import compose, partition_of
from storage.keys import after

ID_BYTES: Final = 8
STEP_SEASONS: Final = 50  # seasons and contests that one `KeepSeasonsForMembers` passes


class HandOverSeason(ChangeSeason, frozen=True, tag=3060):
    """Like `ChangeSeason`, for a list of organisers without the host."""

    readers: Readers = "all"
    blocker: int = 0


class NameOrganiser(msgspec.Struct, array_like=True, frozen=True, tag=3061):
    """Replaces organisers who are not in charge. Refused `not_found`, `invalid_field`, `conflict`."""

    season: int
    user: int
    former: tuple[int, ...]  # the organisers whom the action has checked
    readers: Readers = "all"
    blocker: int = 0
    logged: AuditEntry | None = None


class LiftRestrictions(msgspec.Struct, array_like=True, frozen=True, tag=3062):
    """Refused `not_found`, `forbidden`."""

    organiser: int
    season: int


def restricted(apply: Apply, season: Season, readers: Readers, blocker: int = 0) -> Season:
    """Add restrictions. If there are too many former hosts, only the organisers read the season."""
    readers = max(season.restrictions.readers, readers, key=get_args(Readers).index)
    blockers = dict(season.restrictions.blockers) | ({blocker: apply.now} if blocker else {})
    if readers == "organisers" or len(blockers) > ORGANISERS_MAX:
        return replace(season, restrictions=Restrictions("organisers"))
    return replace(season, restrictions=Restrictions(readers, tuple(blockers.items())))


def hand_over_season(apply: Apply, command: HandOverSeason) -> None:
    before = require_season(apply, command.season, command.organiser, organised=True)
    change_season(apply, command)
    season = SEASONS.get(apply, SeasonKey(command.season))
    assert season is not None
    blocker = command.blocker if command.blocker in before.organisers else 0  # It may be deleted by now.
    SEASONS.put(apply, SeasonKey(command.season), restricted(apply, season, command.readers, blocker))


def name_organiser(apply: Apply, command: NameOrganiser) -> None:
    season = SEASONS.get(apply, SeasonKey(command.season))
    if season is None:
        raise Refused("not_found", f"there is no season {command.season}")
    has_local = any(partition_of(user) == apply.partition for user in organisers_in_charge(apply, season))
    if has_local or season.organisers != command.former:
        raise refusal("organised")
    if not is_in_audience(apply, season.audience, command.user):
        raise refusal("organiser")
    season = with_organisers(apply, command.season, season, (command.user,))
    SEASONS.put(apply, SeasonKey(command.season), restricted(apply, season, command.readers, command.blocker))
    log_action(apply, command.logged)


def lift_restrictions(apply: Apply, command: LiftRestrictions) -> None:
    season = require_season(apply, command.season, command.organiser, organised=True)
    SEASONS.put(apply, SeasonKey(command.season), replace(season, restrictions=UNRESTRICTED))


def keep_seasons_for_members(apply: Apply, command: KeepSeasonsForMembers) -> int:
    prefix = SeasonKey(compose(0, apply.partition, 0)).encode()[: -ID_BYTES - 1]
    last = command.after
    for _ in range(STEP_SEASONS):
        # The family has the rows of seasons and of contests, those of each together.
        start = after(prefix + last.to_bytes(ID_BYTES))
        key = next((key for key, _ in apply.scan(start, after(prefix))), None)
        if key is None:
            return 0
        last = int.from_bytes(key[len(prefix) :][:ID_BYTES])
        season = SEASONS.get(apply, SeasonKey(last))
        if season and not season.audience and not _is_of_one_account(apply, season):
            SEASONS.put(apply, SeasonKey(last), restricted(apply, season, "members"))
    return last


def _is_of_one_account(apply: Apply, season: Season) -> bool:
    """Return whether only its maker has organised the season, so that their account decides who sees it."""
    contests = contests_of(apply, season).values()
    organisers = {*season.organisers, *(user for contest in contests for user in contest.insiders)}
    local = {user for user in season.organisers if partition_of(user) == apply.partition}
    return len(organisers) == 1 and bool(active_people(apply, local))


COMMANDS: Final[dict[type, Callable[..., Any]]] = {
    KeepSeasonsForMembers: keep_seasons_for_members,
    HandOverSeason: hand_over_season,
    NameOrganiser: name_organiser,
    LiftRestrictions: lift_restrictions,
}
