"""Reads the filters in a page's address, and the forms that change photos without scripts."""

from collections.abc import Mapping
from contextlib import suppress
from typing import Any, Final
from urllib.parse import parse_qsl

import msgspec

from node.features.library.changes import CHANGED_MAX, LibraryChange
from node.features.library.queries import LibraryQuery
from node.http.problems import checked_id, of_validation
from node.http.request import Request
from node.runtime.problems import Problem

LIBRARY: Final = "/library"
FILTERS: Final = ("q", "year", "month", "camera", "lens", "keyword", "kind", "in_no_album")
CHOSEN: Final = "photo_"  # and an id: the name of a checkbox
FORM_FIELDS_MAX: Final = CHANGED_MAX + 20
FORM_BYTES_MAX: Final = 64 << 10
SHIFT_UNITS_S: Final = {"days": 86_400, "hours": 3600, "minutes": 60, "seconds": 1}


def query_fields(request: Request) -> dict[str, str]:
    """Return the valid parameters of the list. Like an invalid cursor, any other one is ignored."""
    fields = {}
    for name in (*FILTERS, "sort", "until"):
        if value := request.query.get(name, "").strip():
            with suppress(msgspec.ValidationError):
                query_of({name: value})
                fields[name] = value
    return fields


def query_of(fields: Mapping[str, str]) -> LibraryQuery:
    numbers = {name: fields[name].lstrip("0") or "0" for name in ("year", "until") if name in fields}
    return msgspec.convert({**fields, **numbers}, LibraryQuery, strict=False)


def chosen_ids(request: Request) -> list[int]:
    """Return the values of the repeated parameter `media`, each once. Raises Problem invalid_field."""
    pairs = parse_qsl(request.query_string.decode("latin-1"))
    return list(dict.fromkeys(checked_id(name, value) for name, value in pairs if name == "media"))


def ticked_ids(fields: Mapping[str, str]) -> list[int]:
    """Raises Problem invalid_field."""
    return [checked_id("photo", name.removeprefix(CHOSEN)) for name in fields if name.startswith(CHOSEN)]


def change_of(fields: Mapping[str, str]) -> LibraryChange:
    """`static/library_changes.js` reads the same fields. Raises Problem invalid_field."""
    names = ("action", "album_id", "caption", "keyword_mode", "license", "audience", "taken", "file_texts")
    values: dict[str, Any] = {name: fields[name].replace("\r\n", "\n") for name in names if name in fields}
    values["for_guests"] = fields.get("for_guests") == "true"
    if "keywords" in fields:
        values["keywords"] = [word for part in fields["keywords"].split(",") if (word := part.strip())]
    try:
        if "direction" in fields:
            shift_s = sum(int(fields.get(name) or 0) * unit_s for name, unit_s in SHIFT_UNITS_S.items())
            values["shift_s"] = -shift_s if fields["direction"] == "earlier" else shift_s
        values["media_ids"] = [str(media_id) for media_id in ticked_ids(fields)]
        return msgspec.convert(values, LibraryChange, strict=False)
    except msgspec.ValidationError as error:
        raise of_validation(error) from None
    except ValueError:
        raise Problem("invalid_field", "shift_s: expected a number") from None
