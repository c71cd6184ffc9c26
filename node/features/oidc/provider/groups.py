"""Reads the claim with a person's groups, whose form no standard prescribes.

It is one group, a list of groups, or a map. A group is a name, or an object such as IServ's `{id, act, name}`
or SCIM's `{value, display}`. The caller checks the texts.
"""

from collections.abc import Iterator
from typing import Any, Final, Literal

from node.runtime.settings import Oidc

NAME_FIELDS: Final = ("act", "name", "displayName", "display_name", "display", "path")
ID_FIELDS: Final = ("id", "uuid", "gid", "value")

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
        # PHP writes a list with gaps as a map with numbers as keys. Other maps have the names as keys.
        names, ids = [group] if isinstance(group, str) and (key is None or key.isdecimal()) else [], []
    if key is not None:
        yield "id" if names and (key in ids or key.isdecimal()) else "name", key
    yield from (("name", name) for name in names if not _is_disguised(name, group, settings))
    yield from (("id", group_id) for group_id in ids)


def _names(group: dict[str, Any]) -> list[str]:
    return [group[field] for field in NAME_FIELDS if isinstance(group.get(field), str)]


def _ids(group: dict[str, Any]) -> list[str]:
    return [str(group[field]) for field in ID_FIELDS if type(group.get(field)) in (str, int)]


def _is_disguised(name: str, group: Any, settings: Oidc) -> bool:
    """IServ's account names (`act`) are unique and in lower case. A group must not get another's role by
    taking that group's account name as its display name."""
    if not isinstance(group, dict) or group.get("act", name) == name or not name.islower():
        return False
    with_role = (*settings.admin_groups, *settings.moderator_groups)
    return name.removeprefix("/") in (entry.removeprefix("/") for entry in with_role)
