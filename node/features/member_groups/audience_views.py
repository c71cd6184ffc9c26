"""Translates between the stored audience of an album or event, and its fields `audience` and `group_id`."""

from typing import Annotated, TypedDict

from msgspec import Meta

from node.features.member_groups.rows import find_group, groups_of
from node.runtime.problems import Problem
from node.social.audiences import GROUP, group_audience, group_of
from node.social.visibility import GUESTS, NOBODY
from storage.rows import Reader

GroupId = Annotated[
    str, Meta(max_length=20, description='One of your groups, in place of `audience`; "" for none')
]


class GroupFields(TypedDict, total=False):
    group_id: str
    group_name: str


def group_fields(rows: Reader, audience: str, viewer: int) -> GroupFields:
    group_id = 0 if viewer in (NOBODY, GUESTS) else group_of(audience)
    group = find_group(rows, group_id) if group_id else None
    return {"group_id": str(group_id), "group_name": group.name} if group else {}


def parse_group_id(text: str | None) -> int | None:
    """Return 0 for no group, and None if the field was left out. Raises Problem invalid_field."""
    if not text:
        return None if text is None else 0
    if group_id := group_of(GROUP + text):
        return group_id
    raise Problem("invalid_field", 'group_id: want the id of a group, or "" for none')


def form_audience(audience: str | None, group_id: str | None) -> str:
    """Return the value of a form's field `audience`, which has both."""
    return group_audience(int(group_id)) if group_id else audience or ""


def group_choices(rows: Reader, user: int, present_id: str | None = None) -> dict[str, str]:
    """Return the names of the groups that a form offers, by audience. The present one is always there."""
    present = int(present_id or 0)
    groups = [
        (group.folded_name, group_audience(group_id), group.name)
        for group_id in {*groups_of(rows, user), present} - {0}
        if (group := find_group(rows, group_id)) and (group_id == present or not group.is_archived)
    ]
    return {audience: name for _, audience, name in sorted(groups)}
