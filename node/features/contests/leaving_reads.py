"""Finds the seasons that have no organiser in charge, or will have none after a deletion; pure."""

from itertools import islice
from typing import Final

from node.features.contests.access import host_of, organisers_in_charge
from node.features.contests.rows import (
    CONTESTS,
    LISTED_CONTESTS,
    SEASONS,
    SITE,
    USER_SEASONS,
    ContestKey,
    ListedContestKey,
    Readers,
    Season,
    SeasonKey,
    has_entries_of_others,
    own_entry_ids,
)
from node.features.member_groups.rows import GROUP_SEASONS, find_group
from node.social.audiences import group_of
from node.social.records import BLOCKS, User
from node.social.visibility import is_limited, is_members_only
from storage.rows import Reader

EXAMINED_MAX: Final = 2000  # contests for one page of the admins' list


def ends_with(rows: Reader, season: Season, user: int) -> bool:
    """Return whether deleting a participant's account deletes the season."""
    return season.organisers in ((), (user,)) and not has_entries_of_others(rows, season, user)


def seasons_of_leaver(rows: Reader, user: int) -> tuple[list[int], list[int]]:
    """Return the seasons that would wait for an organiser after the account's deletion, and those that would
    be deleted. Both include those of single contests."""
    waiting, ending = [], []
    for season_id, season in _seasons(rows, [key.season for key, _ in USER_SEASONS.scan(rows, user)]).items():
        if ends_with(rows, season, user):
            ending.append(season_id)
        elif user in season.organisers and organisers_in_charge(rows, season) <= {user}:
            waiting.append(season_id)
    return waiting, ending


def count_entries(rows: Reader, user: int) -> int:
    """Count the user's entries in all contests."""
    seasons = _seasons(rows, [key.season for key, _ in USER_SEASONS.scan(rows, user)]).values()
    return sum(len(own_entry_ids(rows, key, user)) for season in seasons for key in season.contests)


def seasons_without_organiser(rows: Reader, group_id: int) -> list[int]:
    """Return the seasons that the group's leaders can take over, newest first."""
    seasons = _seasons(rows, [key.season for key, _ in GROUP_SEASONS.scan(rows, group_id)])
    return [season_id for season_id, season in seasons.items() if not organisers_in_charge(rows, season)]


def waiting_seasons_page(rows: Reader, after: int | None, limit: int) -> tuple[dict[int, Season], int | None]:
    """Return the site's seasons without an organiser in charge, by their newest contests, and where the next
    page begins. A page can be short, or empty, before the end."""
    scan = LISTED_CONTESTS.scan(rows, SITE, beyond=ListedContestKey(SITE, after) if after else None)
    keys = [ContestKey(key.contest) for key, _ in islice(scan, EXAMINED_MAX + 1)]
    contests = CONTESTS.get_many(rows, keys[:EXAMINED_MAX])
    seasons = _seasons(rows, sorted({contest.season for contest in contests.values()}))
    newest = {season.contests[-1]: season_id for season_id, season in seasons.items() if season.contests}
    page: dict[int, Season] = {}
    for position, key in enumerate(keys):
        season_id = newest.get(key.contest)
        is_waiting = season_id and not organisers_in_charge(rows, seasons[season_id])
        if position == EXAMINED_MAX or (is_waiting and len(page) == limit):
            return page, keys[position - 1].contest
        if season_id and is_waiting:
            page[season_id] = seasons[season_id]
    return page, None


def _seasons(rows: Reader, season_ids: list[int]) -> dict[int, Season]:
    keys = [SeasonKey(season_id) for season_id in season_ids]
    seasons = SEASONS.get_many(rows, keys)
    return {key.season: seasons[key] for key in keys if key in seasons}


def leads_group_of(rows: Reader, season: Season, user: int) -> bool:
    group_id = group_of(season.audience)
    group = find_group(rows, group_id) if group_id else None
    return group is not None and user in group.leaders


def season_to_take_over(rows: Reader, season_id: int, user: int) -> Season | None:
    """Return the season if the user can take it over, even if it is hidden from them."""
    season = SEASONS.get(rows, SeasonKey(season_id))
    is_led = season is not None and leads_group_of(rows, season, user)
    return season if season and is_led and not organisers_in_charge(rows, season) else None


def readers_under(account: User) -> Readers:
    """Return readers who all see a season of this host. The followers of a limited one cannot be kept."""
    return "organisers" if is_limited(account) else "members" if is_members_only(account) else "all"


def left_by_host(rows: Reader, season: Season, staying: tuple[int, ...]) -> tuple[Readers, int]:
    """Return who may read the season if only these of its organisers stay, and the former host if their
    blocks keep anybody out."""
    host = host_of(rows, season)
    if host is None:
        return "organisers" if season.organisers else "all", 0
    if host.user in staying:
        return "all", 0
    is_hidden = host.account.state != "active" and not has_entries_of_others(rows, season, host.user)
    has_blocks = host.is_inside and any(BLOCKS.scan(rows, host.user))
    return "organisers" if is_hidden else readers_under(host.account), host.user if has_blocks else 0
