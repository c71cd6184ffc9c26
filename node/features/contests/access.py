"""Decides who sees a contest and its entries, and who votes; pure.

Until the results are published, the choice of entries ignores blocks, mutes and the privacy of their authors.
Otherwise, a voter could block somebody and watch which entry disappears.
"""

from collections.abc import Mapping
from typing import NamedTuple

from msgspec.structs import replace

from cluster.partition.apply import Apply
from cluster.partition.commands import Refused
from node.features.contests.rows import (
    CONTESTS,
    ELECTORATES,
    SEASONS,
    Contest,
    ContestEntry,
    ContestKey,
    ElectorateKey,
    Judge,
    Season,
    SeasonKey,
    entries_with_ids,
    published_placings,
)
from node.features.member_groups.rows import ROLL_PARTS, is_member
from node.social.audiences import group_of
from node.social.keys import BlockKey, PostKey, UserKey
from node.social.records import BLOCKS, POSTS, USERS
from node.social.visibility import NOBODY, is_gone, listed
from storage.ids import partition_of, time_of
from storage.rows import Reader


class ContestAccess(NamedTuple):
    """A contest with somebody who may see it."""

    id: int
    contest: Contest
    season: Season
    user: int  # NOBODY for a visitor or a judge
    judge: Judge | None = None

    @property
    def is_organiser(self) -> bool:
        return self.user in self.season.organisers


class ShownEntry(NamedTuple):
    entry: ContestEntry
    is_sensitive: bool  # moderators have covered the photo
    is_withheld: bool  # from all but its author: it is still being processed, or moderators have hidden it
    is_removed: bool  # by moderators, so that even its author sees only the texts


def visible_people(rows: Reader, users: set[int], viewer: int) -> set[int]:
    """Return those of the users whom a list may name to the viewer."""
    accounts = USERS.get_many(rows, [UserKey(user) for user in users])
    blocks = BLOCKS.get_many(rows, [BlockKey(user, viewer) for user in users]) if viewer else {}
    return listed(rows, {key.user: row for key, row in accounts.items()}, viewer) - {
        key.user for key in blocks
    }


def is_in_audience(rows: Reader, audience: str, viewer: int) -> bool:
    return not audience or is_member(rows, group_of(audience), viewer)


def sees_season(rows: Reader, season: Season, viewer: int) -> bool:
    """Apply functions read only the organisers in their partition, so actions check, too."""
    if not is_in_audience(rows, season.audience, viewer):
        return False
    if viewer in season.organisers:
        return True
    for host in season.organisers:
        if isinstance(rows, Apply) and rows.partition != partition_of(host):
            return True
        if visible_people(rows, {host}, viewer):
            return True
        if active_people(rows, {host}):
            break
    return False


def require_season(rows: Reader, season_id: int, viewer: int, *, organised: bool = False) -> Season:
    """Raises Refused `not_found`, and with `organised`, `forbidden` for other members."""
    season = SEASONS.get(rows, SeasonKey(season_id))
    if season is None or viewer == NOBODY or not sees_season(rows, season, viewer):
        raise Refused("not_found", f"there is no season {season_id}")
    if organised and viewer not in season.organisers:
        raise Refused("forbidden", "only the season's organisers can do this")
    return season


def unchecked_contest(rows: Reader, contest_id: int, user: int = NOBODY) -> ContestAccess | None:
    """Return a contest without checking that the user may see it."""
    contest = CONTESTS.get(rows, ContestKey(contest_id))
    season = SEASONS.get(rows, SeasonKey(contest.season)) if contest else None
    return ContestAccess(contest_id, contest, season, user) if contest and season else None


def find_contest(rows: Reader, contest_id: int, viewer: int) -> ContestAccess | None:
    access = unchecked_contest(rows, contest_id, viewer)
    if access is None or (viewer == NOBODY and access.contest.state != "published"):
        return None
    return access if sees_season(rows, access.season, viewer) else None


def require_contest(rows: Reader, contest_id: int, viewer: int, *, organised: bool = False) -> ContestAccess:
    """Raises Refused `not_found`, and with `organised`, `forbidden` for other members."""
    access = find_contest(rows, contest_id, viewer)
    if access is None:
        raise Refused("not_found", f"there is no contest {contest_id}")
    if organised and not access.is_organiser:
        raise Refused("forbidden", "only the contest's organisers can do this")
    return access


def require_judge(rows: Reader, contest_id: int, link: int) -> ContestAccess:
    """Raises Refused `link_ended`."""
    access = unchecked_contest(rows, contest_id)
    if access and link and access.contest.state != "published":
        for judge in access.contest.judges:
            if judge.link == link:
                return access._replace(judge=judge)
    raise Refused("link_ended", "this link was revoked, or the results are published")


def is_voter(rows: Reader, access: ContestAccess) -> bool:
    """Return whether the user could vote when the contest closed, and has never organised it."""
    contest, user = access.contest, access.user
    if contest.terms.judging != "members" or user == NOBODY or user in contest.insiders:
        return False
    if access.season.audience:
        return user in (ELECTORATES.get(rows, ElectorateKey(access.id, user % ROLL_PARTS)) or ())
    return time_of(user) <= contest.closed_ms


def shown_entries(
    rows: Reader, access: ContestAccess, entries: Mapping[int, ContestEntry]
) -> dict[int, ShownEntry]:
    """Return those of the entries that the viewer may see, in the given order."""
    if access.contest.state == "published":  # the organisers' later decisions count once they are published
        placed = {line.entry for line in published_placings(rows, access.id)}
        competing = {key for key, entry in entries.items() if key in placed and entry.is_listed}
    else:
        competing = {entry_id for entry_id, entry in entries.items() if entry.status == "entered"}
    entries = {key: entry for key, entry in entries.items() if _is_addressed(access, entry, key in competing)}
    posts = POSTS.get_many(rows, [PostKey(entry.photo.post) for entry in entries.values()])
    authors = {entry.author for entry in entries.values()}
    if access.contest.state == "published" and not access.is_organiser:
        authors = visible_people(rows, authors, access.user)
        if access.user == NOBODY:  # consent lapses while its author cannot reach the page that revokes it
            authors = {author for author in authors if sees_season(rows, access.season, author)}
    else:
        authors = active_people(rows, authors)
    shown = {}
    for entry_id, entry in entries.items():
        post = posts.get(PostKey(entry.photo.post))
        if post is None or post.deleting or entry.author not in authors:
            continue
        if post.published or entry.author == access.user:
            is_sensitive = bool(post.more and post.more.sensitive)
            shown[entry_id] = ShownEntry(entry, is_sensitive, not post.published, is_gone(post))
    return shown


def as_announced(entry: ContestEntry, *, is_placed: bool) -> ContestEntry:
    """Return an entry for its author, who is told of a disqualification at once, but that it was dropped only
    when it leaves the published results."""
    is_pending = is_placed and entry.awaits_correction and entry.status == "dropped"
    return replace(entry, status="entered", reason="") if is_pending else entry


def active_people(rows: Reader, users: set[int]) -> set[int]:
    accounts = USERS.get_many(rows, [UserKey(user) for user in users])
    return {key.user for key, account in accounts.items() if account.state == "active"}


def _is_addressed(access: ContestAccess, entry: ContestEntry, competes: bool) -> bool:
    contest = access.contest
    if entry.author == access.user or access.is_organiser:
        return True
    if not competes or contest.state == "open":
        return False
    if contest.state == "published":
        return access.user != NOBODY or entry.is_public
    return access.judge is not None or contest.terms.judging == "members"


def require_shown_entry(rows: Reader, access: ContestAccess, entry_id: int) -> ShownEntry:
    """Return an entry whose photo the viewer may see. Raises Refused `not_found`."""
    shown = shown_entries(rows, access, entries_with_ids(rows, access.id, [entry_id]))
    if not shown or shown[entry_id].is_removed:
        raise Refused("not_found", f"there is no entry {entry_id}")
    return shown[entry_id]
