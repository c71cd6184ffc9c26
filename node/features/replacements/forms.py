"""The multipart form with a photo's new file, for the API and the page."""

from typing import Any, Final

import msgspec

from node.features.media.own_views import Edit
from node.features.posts.photo_form import PHOTO_FORM
from node.runtime.problems import Problem
from node.social.records import PhotoEdit

EDIT_MAX: Final = 500  # characters
REPLACEMENT_FORM: Final[dict[str, dict[str, Any]]] = {
    "photo": PHOTO_FORM["photo"],
    "edit": {
        "type": "string", "maxLength": EDIT_MAX,
        "description": "the new file's crop, as the JSON of `PUT /v1/media/{id}/edit`; else the old one",
    },
}  # fmt: skip


def edit_in(text: str) -> PhotoEdit | None:
    """Return None for an empty field. Raises Problem invalid_field."""
    try:
        return msgspec.json.decode(text, type=Edit).stored() if text else None
    except msgspec.DecodeError as error:
        raise Problem("invalid_field", f"edit: {error}") from None
