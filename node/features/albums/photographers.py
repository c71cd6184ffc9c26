"""The filter by photographer in requests, and the cached results of reads that cover a whole album."""

from collections.abc import Sequence
from itertools import chain
from typing import Annotated, Final

from msgspec import Meta

from node.features.album_access.reads import Listed
from node.features.albums.consent_reads import count_awaited
from node.features.albums.photographer_reads import (
    Contribution,
    Contributions,
    Downloadable,
    Survey,
    added_by,
    read_contributions,
)
from node.features.albums.reads import seen_media, shown_order
from node.runtime.derived_values import DerivedValues
from node.runtime.node import ReadNode
from node.runtime.problems import Problem
from node.social.visibility import GUESTS, members_only_among
from storage.ids import IdError, parse_id
from storage.rows import Reader

BY_GUESTS: Final = "guests"
CONTRIBUTION_BYTES: Final = 150
ID_BYTES: Final = 40  # in a list
# Larger albums show their total, because counting checks each photo for each viewer.
COUNTED_MAX: Final = 500  # photos, on the album's page
LISTED_COUNTED_MAX: Final = 10  # in a list of 30 albums

By = Annotated[str, Meta(max_length=20, description=f"only the photos of this user id, or of `{BY_GUESTS}`")]


def media_by(
    node: ReadNode, rows: Reader, listed: Listed, by: str, viewer: int, link: int = 0
) -> set[int] | None:
    """Return the media of a photographer, with hidden ones; None for "". Raises Problem invalid_field."""
    if not by:
        return None
    if _parse(by) not in survey_album(node, rows, listed, viewer, link, "", may_download=False)[0]:
        return set()  # otherwise each request would check thousands of hidden photos
    contributions = _contributions(node.hot.values_for(rows), rows, listed[0])
    return {photo.media for photo in contributions.get(_parse(by), ())}


def survey_album(
    node: ReadNode, rows: Reader, listed: Listed, viewer: int, link: int, by: str, *, may_download: bool
) -> tuple[list[int], Downloadable]:
    """Return the photographers named to the viewer, and how many photos within the filter are offered."""
    derived, chosen = node.hot.values_for(rows), _parse(by) if by else None

    def compute(rows: Reader) -> tuple[list[int], Downloadable]:
        survey = Survey(rows, listed, _contributions(derived, rows, listed[0]), viewer, link)
        photographers = survey.photographers()
        unnamed = (
            members_only_among(rows, {*photographers} - {GUESTS, listed[1].owner}) if viewer == GUESTS else ()
        )
        named = [user for user in photographers if user not in unnamed]
        offering = photographers if chosen is None else [user for user in named if user == chosen]
        return named, survey.downloadable(offering if may_download else [])

    name = "album survey", listed[0], viewer, link, chosen, may_download
    return derived.get(rows, name, compute, stamp=listed[1])


def own_photos(node: ReadNode, rows: Reader, album_id: int, user: int) -> list[Contribution]:
    return added_by(_contributions(node.hot.values_for(rows), rows, album_id), user)


def numbered_media(node: ReadNode, rows: Reader, listed: Listed, viewer: int, link: int) -> Sequence[int]:
    """Return the media that the viewer's counts and positions are about: those that the viewer sees. The
    owner sees hidden ones as placeholders. For guests, size does not matter, so that no gap reveals one."""
    if viewer == listed[1].owner or (viewer != GUESTS and listed[1].photos > COUNTED_MAX):
        return shown_order(rows, listed)
    return node.hot.values_for(rows).get(
        rows, ("seen media", listed[0], viewer, link), lambda rows: seen_media(rows, listed, viewer, link),
        stamp=listed[1], size=lambda media: ID_BYTES * len(media),
    )  # fmt: skip


def count_on_card(node: ReadNode, rows: Reader, listed: Listed, viewer: int) -> int:
    """Return the number of photos for a list of albums."""
    if viewer in (GUESTS, listed[1].owner) or not 0 < listed[1].photos <= LISTED_COUNTED_MAX:
        return listed[1].photos
    return len(numbered_media(node, rows, listed, viewer, 0))


def awaited_authors(node: ReadNode, rows: Reader, listed: Listed) -> dict[int, int]:
    """Return the authors who have yet to agree, with the numbers of their photos that wait."""
    derived = node.hot.values_for(rows)

    def compute(rows: Reader) -> dict[int, int]:
        return count_awaited(rows, listed, chain(*_contributions(derived, rows, listed[0]).values()))

    name = "awaited authors", listed[0]
    return derived.get(rows, name, compute, stamp=listed[1], size=lambda counts: 2 * ID_BYTES * len(counts))


def _parse(by: str) -> int:
    try:
        return GUESTS if by == BY_GUESTS else parse_id(by)
    except IdError:
        raise Problem("invalid_field", f"by: want the id of a user, or {BY_GUESTS}") from None


def _contributions(derived: DerivedValues, rows: Reader, album_id: int) -> Contributions:
    return derived.get(
        rows, ("album contributions", album_id), lambda rows: read_contributions(rows, album_id),
        size=lambda contributions: CONTRIBUTION_BYTES * sum(map(len, contributions.values())),
    )  # fmt: skip
