"""Decides who sees an album or event that has had another owner (`node/social/custody.py`); pure."""

from node.features.member_groups.rows import is_member
from node.social.audiences import ME, group_of
from node.social.custody import Custody, has_inherited_block, is_elsewhere
from storage.rows import Reader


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
