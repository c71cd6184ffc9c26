"""Parses the form with selected photos, for members and guests. A URL would be too short for their ids."""

from collections.abc import Iterable
from typing import Final
from urllib.parse import urlencode

from node.features.albums.commands import PHOTOS_MAX
from node.http.problems import checked_id
from node.http.request import Request

FORM_FIELDS_MAX: Final = PHOTOS_MAX + 1  # with `csrf`
FORM_BYTES_MAX: Final = 32 * FORM_FIELDS_MAX


def selected_media(fields: Iterable[str]) -> set[int]:
    """Raises Problem invalid_field."""
    return {checked_id("photo", name.removeprefix("photo_")) for name in fields if name.startswith("photo_")}


def retry_path(album_path: str, request: Request) -> str:
    """Return the page that asks again after an empty selection."""
    return f"{album_path}?{urlencode({'select': 'empty', 'by': request.query.get('by', '')})}"
