"""Deletes contests and seasons, and removes deleted accounts from them.

The photos of a deleted contest stay with their authors, as private uploads with the entries' texts as their
captions. A season outlasts an account while it has another organiser or other people's entries. The account's
published places stay as gaps.
"""

from collections.abc import Callable
from itertools import islice
from typing import Any, Final

import msgspec
from msgspec.structs import replace

from cluster.partition.apply import Apply
from cluster.partition.commands import Refused
from node.features.contests.access import (
    ContestAccess,
    is_in_audience,
    require_contest,
    require_season,
    unchecked_contest,
)
from node.features.contests.award_commands import delete_awards_piece, unlist_award
from node.features.contests.commands import put_contest
from node.features.contests.entry_commands import release_photo, remove_entry
from node.features.contests.handover_commands import restricted
from node.features.contests.judge_commands import with_stopped_links
from node.features.contests.leaving_reads import ends_with, readers_under
from node.features.contests.rows import (
    BALLOTS,
    CONTEST_ENTRIES,
    CONTESTS,
    ELECTORATES,
    ENTRANTS,
    GAPS,
    JUDGE_COMMENTS,
    LEAVERS,
    PARTICIPANTS,
    PLACINGS,
    RUNNING_ORDERS,
    SEASONS,
    TALLIES,
    USER_SEASONS,
    BallotKey,
    Contest,
    ContestKey,
    Gap,
    GapsKey,
    LeaverKey,
    ParticipantKey,
    Readers,
    Restrictions,
    RunningOrderKey,
    Season,
    SeasonKey,
    TallyKey,
    contests_of,
    entry_numbers,
    gaps_of,
    own_entries,
    own_entry_ids,
)
from node.features.contests.season_commands import ParticipantDeleted, Participates
from node.features.member_groups.sharing_commands import note_audience
from node.social.audiences import ME
from node.social.closed_site import FIRST_WRITES, FirstWriteKey
from node.social.feature_levels import Level
from node.social.records import User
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


class WithdrawContest(DeleteContest, frozen=True, tag=3401):
    """Also refused `conflict` if somebody has entered."""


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


class LeaverDeleted(ParticipantDeleted, frozen=True, tag=3060):
    """Also says who could see the account, in case it was the season's host."""

    readers: Readers


class ForgetParticipant(msgspec.Struct, array_like=True, frozen=True, tag=3060):
    """Work: like `RemoveParticipant`, from level 13 on."""

    season: int
    user: int
    alias: int  # replaces the user in results
    beyond: int = 0


def delete_contest(apply: Apply, command: DeleteContest) -> None:
    moderated = unchecked_contest(apply, command.contest) if command.organiser == MODERATOR else None
    access = moderated or require_contest(apply, command.contest, command.organiser, organised=True)
    _end_contest(apply, access)
    others = tuple(contest_id for contest_id in access.season.contests if contest_id != access.id)
    if others or access.season.terms.title:
        SEASONS.put(apply, SeasonKey(access.contest.season), replace(access.season, contests=others))
    else:
        _end_season(apply, access.contest.season, access.season)


def withdraw_contest(apply: Apply, command: WithdrawContest) -> None:
    require_contest(apply, command.contest, command.organiser, organised=True)
    if next(CONTEST_ENTRIES.scan(apply, command.contest), None):
        raise Refused("conflict", "somebody has entered the contest meanwhile")
    delete_contest(apply, command)


def delete_season(apply: Apply, command: DeleteSeason) -> None:
    season = require_season(apply, command.season, command.organiser, organised=True)
    if season.contests:
        raise Refused("conflict", "the season has contests; delete them first")
    _end_season(apply, command.season, season)


def _end_contest(apply: Apply, access: ContestAccess) -> None:
    put_contest(apply, access, None)
    RUNNING_ORDERS.delete(apply, RunningOrderKey(access.id))
    TALLIES.delete(apply, TallyKey(access.id))
    if gaps_of(apply, access.id):
        GAPS.delete(apply, GapsKey(access.id))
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
            unlist_award(apply, work.contest, key.entry, record.author)
        elif table is ENTRANTS:
            withdraw(apply, key.user, work.contest)
    return work if len(piece) == DELETED_MAX else None


def clear_season(apply: Apply, work: ClearSeason) -> ClearSeason | None:
    keys = [key for key, _ in islice(PARTICIPANTS.scan(apply, work.season), DELETED_MAX)]
    for key in keys:
        PARTICIPANTS.delete(apply, key)
        apply.send(partition_of(key.user), encode(Participates(key.user, work.season, has_ended=True)))
    return work if len(keys) == DELETED_MAX else None


def note_leaver(apply: Apply, user: int, account: User) -> None:
    """Call this with an account before its deletion erases its settings."""
    if apply.level >= Level.VERSION_1_3 and any(USER_SEASONS.scan(apply, user)):
        readers = readers_under(account)
        if readers == "all" and FIRST_WRITES.has(apply, FirstWriteKey(user)):  # The site is for members.
            readers = "members"
        LEAVERS.put(apply, LeaverKey(user), Restrictions(readers))


def leave_seasons_piece(apply: Apply, user: int, limit: int) -> bool:
    """Notify the seasons of an account that is being deleted, and delete its list of awards. Returns whether
    there was nothing to do, so that this apply has room for something else."""
    keys = [key for key, _ in islice(USER_SEASONS.scan(apply, user), limit)]
    noted = LEAVERS.get(apply, LeaverKey(user))  # None if the deletion began below level 13
    for key in keys:
        USER_SEASONS.delete(apply, key)
        message = ParticipantDeleted(key.season, user)
        if apply.level >= Level.VERSION_1_3:
            message = LeaverDeleted(key.season, user, noted.readers if noted else "members")
        apply.send(partition_of(key.season), encode(message))
    if noted and not keys:
        LEAVERS.delete(apply, LeaverKey(user))
    return not keys and delete_awards_piece(apply, user, limit)


def participant_deleted(apply: Apply, _: int, message: ParticipantDeleted) -> None:
    PARTICIPANTS.delete(apply, ParticipantKey(message.season, message.user))
    apply.add_work(encode(RemoveParticipant(message.season, message.user)))


def leaver_deleted(apply: Apply, _: int, message: LeaverDeleted) -> None:
    PARTICIPANTS.delete(apply, ParticipantKey(message.season, message.user))
    _begin_forgetting(apply, message.season, message.user, message.readers)


def _begin_forgetting(apply: Apply, season_id: int, user: int, readers: Readers) -> None:
    if season := SEASONS.get(apply, SeasonKey(season_id)):
        inside = [other for other in season.organisers if is_in_audience(apply, season.audience, other)]
        if user in (inside or season.organisers)[:1]:
            SEASONS.put(apply, SeasonKey(season_id), restricted(apply, season, readers))
        apply.add_work(encode(ForgetParticipant(season_id, user, -apply.mint())))


def forget_participant(apply: Apply, work: ForgetParticipant) -> ForgetParticipant | None:
    """The user leaves the list of organisers last, so a season without a host appears only when its
    descriptions are deleted."""
    season, user = SEASONS.get(apply, SeasonKey(work.season)), work.user
    if season is None:
        return None
    if ends_with(apply, season, user):
        _end_season(apply, work.season, season)
        return None
    for contest_id, contest in contests_of(apply, season).items():
        if contest_id <= work.beyond:
            continue
        if not apply.has_room(CONTEST_CHANGES_MAX):
            return work
        _leave_gaps(apply, contest_id, user, work.alias)
        if contest.writer == user or (not contest.writer and season.organisers == (user,)):
            contest = replace(contest, terms=replace(contest.terms, description=""), describer=0)
        _remove_from_contest(apply, contest_id, with_stopped_links(contest, {user}), user)
        work = replace(work, beyond=contest_id)
    blockers = tuple(blocker for blocker in season.restrictions.blockers if blocker[0] != user)
    restrictions = replace(season.restrictions, blockers=blockers)
    rest = replace(season, organisers=_without(season.organisers, user), restrictions=restrictions)
    if rest != season:
        SEASONS.put(apply, SeasonKey(work.season), rest)
    return None


def _leave_gaps(apply: Apply, contest_id: int, user: int, alias: int) -> None:
    """Keep the user's published places under the alias. The lines lose their entries, which are removed
    next, so they take the negated ids."""
    entries, placed = own_entries(apply, contest_id, user), set()
    for key, part in list(PLACINGS.scan(apply, contest_id)) if entries else ():
        if own := {line.entry for line in part if line.author == user}:
            placed |= own
            lines = (
                replace(line, entry=-line.entry, author=alias) if line.entry in own else line for line in part
            )
            PLACINGS.put(apply, key, tuple(lines))
    numbers = entry_numbers(apply, contest_id) if placed else {}
    gaps = [
        Gap(numbers[entry_id], -entry_id, alias, entry.class_id, entry.award)
        for entry_id, entry in entries.items()
        if entry_id in placed and entry.status == "entered"
    ]
    if gaps:
        GAPS.put(apply, GapsKey(contest_id), (*gaps_of(apply, contest_id), *gaps))


def remove_participant(apply: Apply, work: RemoveParticipant) -> RemoveParticipant | None:
    season, user = SEASONS.get(apply, SeasonKey(work.season)), work.user
    if season is None:
        return None
    if apply.level >= Level.VERSION_1_3:
        _begin_forgetting(apply, work.season, user, "members")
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
        _remove_from_contest(apply, contest_id, contest, user)
        work = replace(work, beyond=contest_id)
    return None


def _remove_from_contest(apply: Apply, contest_id: int, contest: Contest, user: int) -> None:
    for entry_id in own_entry_ids(apply, contest_id, user):
        remove_entry(apply, contest_id, entry_id, user)
    voters = contest.voters - BALLOTS.has(apply, BallotKey(contest_id, user))
    BALLOTS.delete(apply, BallotKey(contest_id, user))
    insiders = _without(contest.insiders, user)
    CONTESTS.put(apply, ContestKey(contest_id), replace(contest, insiders=insiders, voters=voters))


def _without(users: tuple[int, ...], user: int) -> tuple[int, ...]:
    return tuple(other for other in users if other != user)


_Functions = dict[type, Callable[..., Any]]
COMMANDS: Final[_Functions] = {
    DeleteContest: delete_contest,
    WithdrawContest: withdraw_contest,
    DeleteSeason: delete_season,
}
MESSAGES: Final[_Functions] = {ParticipantDeleted: participant_deleted, LeaverDeleted: leaver_deleted}
WORK: Final[_Functions] = {
    ClearContest: clear_contest,
    ClearSeason: clear_season,
    RemoveParticipant: remove_participant,
    ForgetParticipant: forget_participant,
}
