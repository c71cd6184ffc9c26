"""A season's table, as the API shows it: each total with the scores that it adds."""

from typing import Final

import msgspec

from node.features.contests.access import require_season, visible_people
from node.features.contests.entry_views import rounded
from node.features.contests.league import Standing, league_table
from node.features.contests.rows import CONTESTS_MAX, Season, class_names
from node.runtime.node import ReadNode
from node.social.people import ShortUser, short_users
from storage.rows import Reader

ROUND_BYTES: Final = 700  # in memory


class LeagueScore(msgspec.Struct, frozen=True):
    entry_id: str
    score: float
    counts: bool  # towards the total of its contest


class LeagueRound(msgspec.Struct, frozen=True):
    contest_id: str
    total: float
    counts: bool  # towards the total of the season
    entries: tuple[LeagueScore, ...]


class LeagueLine(msgspec.Struct, frozen=True):
    class_name: str
    rank: int
    user: ShortUser
    total: float
    contests: tuple[LeagueRound, ...]  # best first


class LeagueGap(msgspec.Struct, frozen=True):
    """The rank of a member whose account was deleted."""

    class_name: str
    rank: int
    total: float
    contests: tuple[LeagueRound, ...]


class LeaguePage(msgspec.Struct, frozen=True, omit_defaults=True):
    standings: tuple[LeagueLine, ...]
    next_cursor: str | None
    gaps: tuple[LeagueGap, ...] = ()  # among the standings of this page


def league_page(
    node: ReadNode, rows: Reader, season_id: int, viewer: int, start: int, limit: int, class_name: str | None
) -> tuple[list[LeagueLine | LeagueGap], int | None]:
    """Return lines by class and rank, and where the next page starts. People whom the viewer cannot see are
    left out, and keep their ranks. Raises Refused `not_found`."""
    season = require_season(rows, season_id, viewer)
    names, end = class_names(season), start + limit
    table = node.hot.values_for(rows).get(
        rows, ("league", season_id), lambda rows: league_table(rows, season_id), size=_size
    )
    table = [standing for standing in table if class_name in (None, names[standing.class_id])]
    members = {standing.user for standing in table[start:end] if standing.user > 0}
    visible = members if viewer in season.organisers else visible_people(rows, members, viewer)
    users = short_users(rows, visible, node.avatar_url)
    lines: list[LeagueLine | LeagueGap] = []
    for line in table[start:end]:
        name, total = names[line.class_id], rounded(line.total)
        if line.user in users:
            lines.append(LeagueLine(name, line.rank, users[line.user], total, _rounds(season, line)))
        elif line.user < 0:
            lines.append(LeagueGap(name, line.rank, total, _rounds(season, line)))
    return lines, end if table[end:] else None


def _size(table: list[Standing]) -> int:
    return ROUND_BYTES * sum(len(standing.rounds) for standing in table)


def _rounds(season: Season, standing: Standing) -> tuple[LeagueRound, ...]:
    return tuple(
        LeagueRound(
            contest_id=str(played.contest),
            total=rounded(played.total),
            counts=position < (season.terms.best_contests or CONTESTS_MAX),
            entries=tuple(
                LeagueScore(str(entry_id), rounded(score), counts=index < len(played.counted))
                for index, (score, entry_id) in enumerate(played.entries)
            ),
        )
        for position, played in enumerate(standing.rounds)
    )
