"""Reads the claim with a person's groups, whose form no standard prescribes.

It is one group, a list of groups, or a map. A group is a name, or an object such as IServ's `{id, act, name}`
or SCIM's `{value, display}`. The caller checks the texts.
"""

import re
from collections.abc import Iterator
from typing import Any, Final, Literal

from node.features.member_groups.provided_names import mappings
from node.runtime.settings import Oidc

NAME_FIELDS: Final = ("act", "name", "displayName", "display_name", "display", "path")
ID_FIELDS: Final = ("id", "uuid", "gid", "value")
UNIQUE_FIELDS: Final = ("act", "gid", "path")  # unlike display names, no two groups share these
_UUID: Final = re.compile("[0-9a-f]{8}(-[0-9a-f]{4}){3}-[0-9a-f]{12}", re.IGNORECASE)
_ID: Final = re.compile(rf"\d+|{_UUID.pattern}", re.IGNORECASE)  # PHP writes a list with gaps as a map
_ACT: Final = re.compile("[a-z0-9._-]+")  # IServ's unique names

Label = tuple[Literal["name", "id"], str]


def entries(claim: Any) -> list[tuple[str | None, Any]]:
    """Return each group with its key, if it is in a map."""
    if isinstance(claim, list):
        return [(None, group) for group in claim]
    if isinstance(claim, dict) and not (_names(claim) and _ids(claim)):
        return list(claim.items())
    return [(None, claim)]


def labels(key: str | None, group: Any, settings: Oidc) -> Iterator[Label]:
    """Yield the names and ids by which the settings can mean this group."""
    if isinstance(group, dict):
        names, ids = _names(group), _ids(group)
    else:
        # The keys of a map are the names, unless they look like ids.
        names = [group] if isinstance(group, str) and (key is None or _ID.fullmatch(key)) else []
        ids = [str(group)] if key is None and type(group) is int else []
    if key is not None:
        yield "id" if names and (key in ids or _ID.fullmatch(key)) else "name", key
    if ids or (key is not None and _UUID.fullmatch(key)):  # a display name must not pass for another's id
        names = [name for name in names if not _UUID.fullmatch(name.removeprefix("/"))]
    yield from (("name", name) for name in names if not _is_disguised(name, group, settings))
    yield from (("id", group_id) for group_id in ids)


def _names(group: dict[str, Any]) -> list[str]:
    return [group[field] for field in NAME_FIELDS if isinstance(group.get(field), str)]


def _ids(group: dict[str, Any]) -> list[str]:
    return [str(group[field]) for field in ID_FIELDS if type(group.get(field)) in (str, int)]


def _is_disguised(name: str, group: Any, settings: Oidc) -> bool:
    """A group must not get another's rights by taking that group's unique name as its display name. Beside a
    `gid` or `path`, any display name could be such a name, so only roles are protected."""
    unique = [group[field] for field in UNIQUE_FIELDS if field in group] if isinstance(group, dict) else []
    if not unique or name in unique:
        return False
    plain, protected = name.removeprefix("/"), [*settings.admin_groups, *settings.moderator_groups]
    if "act" in group:
        if not _ACT.fullmatch(plain):
            return False
        protected += [*settings.allowed_groups, *(theirs for theirs, _ in mappings(settings))]
    return plain in (entry.removeprefix("/") for entry in protected)
