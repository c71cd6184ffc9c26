"""Decides who sees an album or event that has had another owner (`node/social/custody.py`), and whether its
owner is still in its group; pure."""

from typing import Final

from cluster.partition.apply import Apply
from cluster.partition.commands import Refused
from node.features.member_groups.rows import is_member
from node.social.audiences import ME, group_of
from node.social.custody import Custody, has_inherited_block, is_elsewhere
from node.social.feature_levels import Level
from storage.rows import Reader

OUTSIDE: Final = "you have left its group, so only a leader who takes it over can do this"


def custody_verdict(
    rows: Reader, custody: Custody, owner: int, audience: str, viewer: int, *, is_invited: bool = False
) -> bool | None:
    """Return whether the viewer sees it, or None if the owner's rows decide as usual. If an apply function
    lacks these, it checks the rest, and the proposer has checked them."""
    if viewer != owner and has_inherited_block(rows, custody, viewer):
        return False
    if not is_elsewhere(rows, owner):
        return None
    if viewer == owner or is_invited:
        return True
    return is_member(rows, group_id, viewer) if (group_id := group_of(audience)) else audience != ME


def is_outside(rows: Reader, audience: str, owner: int) -> bool:
    """Return whether an album or event is for a group to which its owner does not belong."""
    return bool(group_id := group_of(audience)) and not is_member(rows, group_id, owner)


def require_in_charge(apply: Apply, audience: str, owner: int) -> None:
    """Raise Refused `forbidden` for an owner who has left the group. Such an owner may neither show the
    others' part to anybody, nor take it from the group."""
    if apply.level >= Level.VERSION_1_3 and is_outside(apply, audience, owner):
        raise Refused("forbidden", OUTSIDE)
