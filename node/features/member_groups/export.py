"""The section of archives with a user's groups."""

from collections.abc import Iterator
from typing import Any

from node.features.member_groups import rows as tables
from node.features.member_groups.reads import own_groups, role_in
from node.social.sections import exclude, section
from storage.rows import Reader


@section("groups", tables.MEMBER_GROUPS, tables.GROUP_PEOPLE, tables.JOIN_REQUESTS, own=True)
def groups(rows: Reader, user: int) -> Iterator[Any]:
    for group_id, group in own_groups(rows, user):
        role = role_in(rows, group_id, group, user)
        yield {"name": group.name, "description": group.description, "role": role}


exclude("indexes of groups", tables.NAMED_GROUPS, tables.ARCHIVED_GROUPS, tables.USER_GROUPS, tables.ROLLS)
exclude(
    "indexes of groups", tables.GROUP_ALBUMS, tables.GROUP_EVENTS, tables.GROUP_SEASONS, tables.HAS_GROUPS
)
exclude("a setting of the site", tables.GROUP_POLICIES)
