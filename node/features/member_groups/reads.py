"""Reads groups and their members, and decides who is in the audience of an album or event; pure."""

from itertools import islice
from typing import Final, Literal

from node.features.member_groups.rows import (
    ARCHIVED_GROUPS,
    GROUP_PEOPLE,
    JOIN_REQUESTS,
    NAMED_GROUPS,
    SITE,
    ArchivedGroupKey,
    GroupPersonKey,
    JoinRequestKey,
    MemberGroup,
    NamedGroupKey,
    find_group,
    is_member,
    joined_or_requested,
    require_group,
)
from node.social.audiences import group_of
from node.social.keys import UserKey
from node.social.records import USERS
from node.social.visibility import Access, audiences, has_left, is_limited
from storage.rows import Reader

FEW_GROUPS: Final = 2  # cost no more to read than a scan

GroupRole = Literal["leader", "member", "requested"]
ListedGroup = tuple[int, MemberGroup]
GroupCursor = tuple[int, str]  # the id and the folded name


def belongs_to(rows: Reader, audience: str, owner: int, viewer: int) -> bool:
    """Return whether the viewer is in an audience of the owner, or in a group; the owner may not be."""
    if group_id := group_of(audience):
        return is_member(rows, group_id, viewer)
    return not audience or audience in audiences(rows, owner, viewer)


def is_shared_with(rows: Reader, audience: str, owner: int, viewer: int, access: Access) -> bool:
    """Return whether an album or event is for a viewer with this access to its owner. A group's members need
    not follow a private owner, unless moderators limited that account."""
    if not access.posts:
        account = USERS.get(rows, UserKey(owner)) if access.account and group_of(audience) else None
        if account is None or is_limited(account):
            return False
    return viewer == owner or belongs_to(rows, audience, owner, viewer)


def role_in(rows: Reader, group_id: int, group: MemberGroup, user: int) -> GroupRole | None:
    if is_member(rows, group_id, user):
        return "leader" if user in group.leaders else "member"
    return "requested" if JOIN_REQUESTS.has(rows, JoinRequestKey(group_id, user)) else None


def own_groups(rows: Reader, user: int) -> list[ListedGroup]:
    """Return the groups that the user belongs to or has requested to join, by name; archived ones last."""
    ids = joined_or_requested(rows, user)
    groups = [(group_id, group) for group_id in ids if (group := find_group(rows, group_id))]
    return sorted(groups, key=lambda listed: (listed[1].is_archived, listed[1].folded_name))


def led_groups(rows: Reader, user: int) -> list[ListedGroup]:
    return [listed for listed in own_groups(rows, user) if user in listed[1].leaders]


def without_leader(rows: Reader, subject: int) -> list[ListedGroup]:
    """Return this group, or those that this user leads, if they are in use and no leader can sign in."""
    named = find_group(rows, subject)
    return [
        (group_id, group)
        for group_id, group in ([(subject, named)] if named else led_groups(rows, subject))
        if not group.is_archived and all(has_left(USERS.get(rows, UserKey(user))) for user in group.leaders)
    ]


def active_groups_of(rows: Reader, user: int) -> list[ListedGroup]:
    """Return the user's groups that are not archived, by name. After years, a teacher has far more archived
    groups than the site has active ones, so this reads the shorter of the two lists."""
    ids = set(joined_or_requested(rows, user))
    if len(ids) > FEW_GROUPS:
        active = [group_id for _, group_id in islice(NAMED_GROUPS.scan(rows, SITE), len(ids))]
        if len(active) < len(ids):
            ids &= set(active)
    groups = [
        (group_id, group)
        for group_id in ids
        if (group := find_group(rows, group_id)) and not group.is_archived and is_member(rows, group_id, user)
    ]
    return sorted(groups, key=lambda listed: listed[1].folded_name)


def site_groups(
    rows: Reader, after: GroupCursor | None, limit: int, *, archived: bool = False
) -> tuple[list[ListedGroup], GroupCursor | None]:
    """Return groups by name, or the archived ones, newest first."""
    if archived:
        older = ARCHIVED_GROUPS.scan(rows, SITE, beyond=ArchivedGroupKey(SITE, after[0]) if after else None)
        ids = [key.group for key, _ in islice(older, limit + 1)]
    else:
        named = NAMED_GROUPS.scan(rows, SITE, beyond=NamedGroupKey(SITE, after[1]) if after else None)
        ids = [group_id for _, group_id in islice(named, limit + 1)]
    page = [(group_id, require_group(rows, group_id)) for group_id in ids[:limit]]
    return page, (page[-1][0], page[-1][1].folded_name) if ids[limit:] else None


def all_groups(rows: Reader) -> list[ListedGroup]:
    """Return the groups by name, then the archived ones; at most GROUPS_MAX."""
    ids = [group_id for _, group_id in NAMED_GROUPS.scan(rows, SITE)]
    ids += (key.group for key, _ in ARCHIVED_GROUPS.scan(rows, SITE))
    return [(group_id, require_group(rows, group_id)) for group_id in ids]


def newest_groups(rows: Reader, after: int | None, limit: int) -> tuple[list[ListedGroup], int | None]:
    """Return groups, also archived ones, and where the next page begins."""
    ids = [group_id for _, group_id in NAMED_GROUPS.scan(rows, SITE)]
    ids += (key.group for key, _ in ARCHIVED_GROUPS.scan(rows, SITE))
    ids = sorted((group_id for group_id in ids if after is None or group_id < after), reverse=True)
    page = [(group_id, require_group(rows, group_id)) for group_id in ids[:limit]]
    return page, ids[limit - 1] if ids[limit:] else None


def people_page(
    rows: Reader, group_id: int, after: int | None, limit: int, *, requests: bool = False
) -> tuple[dict[int, int], int | None]:
    """Return members or applicants with the times at which they came, and where the next page begins."""
    if requests:
        waiting = JOIN_REQUESTS.scan(rows, group_id, beyond=JoinRequestKey(group_id, after or 0))
        people = [(key.user, row.since_ms) for key, row in islice(waiting, limit + 1)]
    else:
        members = GROUP_PEOPLE.scan(rows, group_id, beyond=GroupPersonKey(group_id, after or 0))
        people = [(key.user, row.since_ms) for key, row in islice(members, limit + 1)]
    return dict(people[:limit]), people[limit - 1][0] if people[limit:] else None
