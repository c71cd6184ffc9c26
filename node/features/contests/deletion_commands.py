"""Deletes contests and seasons, and removes deleted accounts from them.

The photos of a deleted contest stay with their authors, as private uploads with the entries' texts as their
captions. A season outlasts the account of its maker while it has another organiser.
"""

from collections.abc import Callable
from itertools import islice
from typing import Any, Final

import msgspec
from msgspec.structs import replace

from cluster.partition.apply import Apply
from cluster.partition.commands import Refused
from node.features.contests.access import ContestAccess, require_contest, require_season, unchecked_contest
from node.features.contests.commands import put_contest
from node.features.contests.entry_commands import release_photo, remove_entry
from node.features.contests.rows import (
    BALLOTS,
    CONTEST_ENTRIES,
    CONTESTS,
    ELECTORATES,
    ENTRANTS,
    JUDGE_COMMENTS,
    PARTICIPANTS,
    PLACINGS,
    RUNNING_ORDERS,
    SEASONS,
    TALLIES,
    USER_SEASONS,
    BallotKey,
    ContestKey,
    ParticipantKey,
    RunningOrderKey,
    Season,
    SeasonKey,
    TallyKey,
    contests_of,
    own_entry_ids,
)
from node.features.contests.season_commands import ParticipantDeleted, Participates
from node.features.member_groups.sharing_commands import note_audience
from node.social.audiences import ME
from node.social.state_machine import encode
from node.social.stored_notifications import withdraw
from node.social.visibility import NOBODY
from storage.ids import partition_of
from storage.rows import Table

MODERATOR: Final = 0  # in place of an organiser; the action has checked the role
DELETED_MAX: Final = 200  # rows per piece of work, each with up to two messages
CONTEST_CHANGES_MAX: Final = 100  # for removing a member from one contest
_CONTEST_TABLES: Final[tuple[Table[Any, Any], ...]] = (
    CONTEST_ENTRIES, ENTRANTS, BALLOTS, JUDGE_COMMENTS, ELECTORATES, PLACINGS,
)  # fmt: skip


class DeleteContest(msgspec.Struct, array_like=True, frozen=True, tag=2939):
    """Also deletes the season of a single contest. Refused `not_found`, `forbidden`."""

    organiser: int
    contest: int


class DeleteSeason(msgspec.Struct, array_like=True, frozen=True, tag=2940):
    """Deletes a season without contests. Refused `not_found`, `forbidden`, `conflict`."""

    organiser: int
    season: int


class ClearContest(msgspec.Struct, array_like=True, frozen=True, tag=2924):
    """Work: delete the remaining rows of a deleted contest."""

    contest: int


class ClearSeason(msgspec.Struct, array_like=True, frozen=True, tag=2925):
    """Work: delete the participants of a deleted season."""

    season: int


class RemoveParticipant(msgspec.Struct, array_like=True, frozen=True, tag=2926):
    """Work: remove a deleted account from a season."""

    season: int
    user: int
    beyond: int = 0  # the last contest that is done


def delete_contest(apply: Apply, command: DeleteContest) -> None:
    moderated = unchecked_contest(apply, command.contest) if command.organiser == MODERATOR else None
    access = moderated or require_contest(apply, command.contest, command.organiser, organised=True)
    _end_contest(apply, access)
    others = tuple(contest_id for contest_id in access.season.contests if contest_id != access.id)
    if others or access.season.terms.title:
        SEASONS.put(apply, SeasonKey(access.contest.season), replace(access.season, contests=others))
    else:
        _end_season(apply, access.contest.season, access.season)


def delete_season(apply: Apply, command: DeleteSeason) -> None:
    season = require_season(apply, command.season, command.organiser, organised=True)
    if season.contests:
        raise Refused("conflict", "the season has contests; delete them first")
    _end_season(apply, command.season, season)


def _end_contest(apply: Apply, access: ContestAccess) -> None:
    put_contest(apply, access, None)
    RUNNING_ORDERS.delete(apply, RunningOrderKey(access.id))
    TALLIES.delete(apply, TallyKey(access.id))
    apply.add_work(encode(ClearContest(access.id)))


def _end_season(apply: Apply, season_id: int, season: Season) -> None:
    for contest_id, contest in contests_of(apply, season).items():
        _end_contest(apply, ContestAccess(contest_id, contest, season, NOBODY))
    SEASONS.delete(apply, SeasonKey(season_id))
    note_audience(apply, "season", season_id, NOBODY, season.audience, ME)
    apply.add_work(encode(ClearSeason(season_id)))


def clear_contest(apply: Apply, work: ClearContest) -> ClearContest | None:
    remaining = ((table, *row) for table in _CONTEST_TABLES for row in table.scan(apply, work.contest))
    piece = list(islice(remaining, DELETED_MAX))
    for table, key, record in piece:
        table.delete(apply, key)
        if table is CONTEST_ENTRIES:
            release_photo(apply, record, deletes=False)
        elif table is ENTRANTS:
            withdraw(apply, key.user, work.contest)
    return work if len(piece) == DELETED_MAX else None


def clear_season(apply: Apply, work: ClearSeason) -> ClearSeason | None:
    keys = [key for key, _ in islice(PARTICIPANTS.scan(apply, work.season), DELETED_MAX)]
    for key in keys:
        PARTICIPANTS.delete(apply, key)
        apply.send(partition_of(key.user), encode(Participates(key.user, work.season, has_ended=True)))
    return work if len(keys) == DELETED_MAX else None


def leave_seasons_piece(apply: Apply, user: int, limit: int) -> bool:
    """Notify the seasons of an account that is being deleted. Returns whether there were none, so that this
    apply has room for something else."""
    keys = [key for key, _ in islice(USER_SEASONS.scan(apply, user), limit)]
    for key in keys:
        USER_SEASONS.delete(apply, key)
        apply.send(partition_of(key.season), encode(ParticipantDeleted(key.season, user)))
    return not keys


def participant_deleted(apply: Apply, _: int, message: ParticipantDeleted) -> None:
    PARTICIPANTS.delete(apply, ParticipantKey(message.season, message.user))
    apply.add_work(encode(RemoveParticipant(message.season, message.user)))


def remove_participant(apply: Apply, work: RemoveParticipant) -> RemoveParticipant | None:
    season, user = SEASONS.get(apply, SeasonKey(work.season)), work.user
    if season is None:
        return None
    if season.organisers == (user,):
        _end_season(apply, work.season, season)
        return None
    if user in season.organisers:
        SEASONS.put(
            apply, SeasonKey(work.season), replace(season, organisers=_without(season.organisers, user))
        )
    for contest_id, contest in contests_of(apply, season).items():
        if contest_id <= work.beyond:
            continue
        if not apply.has_room(CONTEST_CHANGES_MAX):
            return work
        for entry_id in own_entry_ids(apply, contest_id, user):
            remove_entry(apply, contest_id, entry_id, user)
        voters = contest.voters - BALLOTS.has(apply, BallotKey(contest_id, user))
        BALLOTS.delete(apply, BallotKey(contest_id, user))
        insiders = _without(contest.insiders, user)
        CONTESTS.put(apply, ContestKey(contest_id), replace(contest, insiders=insiders, voters=voters))
        work = replace(work, beyond=contest_id)
    return None


def _without(users: tuple[int, ...], user: int) -> tuple[int, ...]:
    return tuple(other for other in users if other != user)


_Functions = dict[type, Callable[..., Any]]
COMMANDS: Final[_Functions] = {DeleteContest: delete_contest, DeleteSeason: delete_season}
MESSAGES: Final[_Functions] = {ParticipantDeleted: participant_deleted}
WORK: Final[_Functions] = {
    ClearContest: clear_contest,
    ClearSeason: clear_season,
    RemoveParticipant: remove_participant,
}
