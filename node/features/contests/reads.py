"""The lists of contests and seasons that a member sees; pure."""

from collections.abc import Iterable
from itertools import chain, islice, zip_longest
from typing import Final

import msgspec

from node.features.contests.access import (
    ContestAccess,
    active_people,
    find_contest,
    is_in_audience,
    sees_season,
)
from node.features.contests.rows import (
    BALLOTS,
    CURRENT_CONTESTS,
    LISTED_CONTESTS,
    SEASONS,
    SITE,
    USER_SEASONS,
    ContestState,
    CurrentContestKey,
    ListedContestKey,
    Season,
    SeasonKey,
    all_entries,
    published_placings,
)
from node.features.contests.season_commands import SEASONS_MAX
from node.social.keys import PostKey
from node.social.people import rfc3339
from node.social.records import POSTS
from node.social.visibility import muted
from storage.rows import Reader

SCANNED_MAX: Final = 1000  # listings per page, so that the contests of other groups cost little
CURRENT_READ_MAX: Final = 12  # contests among which a feed looks for those that its reader may see
CURRENT_SHOWN_MAX: Final = 3


class ContestTeaser(msgspec.Struct, frozen=True):
    id: str
    theme: str
    state: ContestState
    deadline: str


def contests_page(
    rows: Reader, viewer: int, after: int | None, limit: int
) -> tuple[list[ContestAccess], int | None]:
    """Return the site's contests, newest first, and where the next page begins."""
    scan = LISTED_CONTESTS.scan(rows, SITE, beyond=ListedContestKey(SITE, after) if after else None)
    contest_ids: list[int] = []
    for scanned, (key, listing) in enumerate(scan):
        if len(contest_ids) == limit or scanned == SCANNED_MAX:
            return _visible(rows, contest_ids, viewer), after
        if is_in_audience(rows, listing.audience, viewer):
            contest_ids.append(key.contest)
        after = key.contest
    return _visible(rows, contest_ids, viewer), None


def current_contests(rows: Reader, viewer: int, now_ms: int) -> tuple[ContestTeaser, ...]:
    """Return new results, running votes and the next deadlines, without the contests of muted people."""
    scan = islice(CURRENT_CONTESTS.scan(rows, SITE, beyond=CurrentContestKey(SITE, now_ms, 0)), SCANNED_MAX)
    contest_ids = (key.contest for key, audience in scan if is_in_audience(rows, audience, viewer))
    by_state: dict[ContestState, list[ContestTeaser]] = {"open": [], "judging": [], "published": []}
    for access in _visible(rows, islice(contest_ids, CURRENT_READ_MAX), viewer):
        state, terms = access.contest.state, access.contest.terms
        if state in by_state and not muted(rows, viewer, access.season.organisers[:1]):
            by_state[state].append(
                ContestTeaser(str(access.id), terms.theme, state, rfc3339(terms.deadline_ms))
            )
    by_state["published"].reverse()
    in_turns = chain.from_iterable(zip_longest(*by_state.values()))
    return tuple(islice(filter(None, in_turns), CURRENT_SHOWN_MAX))


def _visible(rows: Reader, contest_ids: Iterable[int], viewer: int) -> list[ContestAccess]:
    return [access for contest_id in contest_ids if (access := find_contest(rows, contest_id, viewer))]


def own_seasons(rows: Reader, user: int) -> dict[int, Season]:
    """Return the user's newest seasons, without those of single contests."""
    keys = [SeasonKey(key.season) for key, _ in islice(USER_SEASONS.scan(rows, user), SEASONS_MAX)]
    seasons = SEASONS.get_many(rows, keys)
    return {
        key.season: season
        for key in keys
        if (season := seasons.get(key)) and season.terms.title and sees_season(rows, season, user)
    }


def organised_seasons(rows: Reader, user: int) -> dict[int, Season]:
    """Return all seasons to which the user can add a contest, newest first."""
    keys = [SeasonKey(key.season) for key, _ in USER_SEASONS.scan(rows, user)]
    seasons = SEASONS.get_many(rows, keys)
    return {
        key.season: season
        for key in keys
        if (season := seasons.get(key)) and season.terms.title and user in season.organisers
        if sees_season(rows, season, user)
    }


def withheld_entries(rows: Reader, access: ContestAccess) -> tuple[int, ...]:
    """Return the entries that cannot compete, because moderators have hidden them or suspended their authors.
    A suspension does not cost a result that is already published."""
    entries = all_entries(rows, access.id)
    posts = POSTS.get_many(rows, [PostKey(entry.photo.post) for entry in entries.values()])
    shown = {key.post for key, post in posts.items() if post.published and not post.deleting}
    authors = active_people(rows, {entry.author for entry in entries.values()})
    authors.update(line.author for line in published_placings(rows, access.id))
    return tuple(
        key for key, entry in entries.items() if entry.photo.post not in shown or entry.author not in authors
    )


def suspended_voters(rows: Reader, access: ContestAccess) -> tuple[int, ...]:
    voters = {key.marker for key, _ in BALLOTS.scan(rows, access.id)} if access.contest.voters else set()
    return tuple(sorted(voters - active_people(rows, voters)))
