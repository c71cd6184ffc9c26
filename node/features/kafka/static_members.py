"""Members of groups that keep their name when they start again (`group.instance.id`).

Such a client does not leave its group when it ends. A member that joins under the same name takes its place,
so the group does not wait until the old one is given up. The name is part of the member's id, and needs no
row.
"""

from collections.abc import Iterable
from typing import Final
from uuid import uuid4

from node.features.topics.state.kafka_groups import MEMBER_ID_MAX

_UUID_CHARACTERS: Final = 36
_MARK: Final = "~"  # other ids have a hyphen there
INSTANCE_BYTES_MAX: Final = MEMBER_ID_MAX - _UUID_CHARACTERS - len(_MARK)


def new_id(instance: str) -> str:
    return f"{instance}{_MARK}{uuid4()}"


def instance_of(member: str) -> str | None:
    """Return the name that the client with this id has kept; None if it has none."""
    at = len(member) - _UUID_CHARACTERS - len(_MARK)
    return member[:at] if at > 0 and member[at] == _MARK else None


def predecessors(instance: str, members: Iterable[str], own: str = "") -> tuple[str, ...]:
    """Other members with this name."""
    return tuple(name for name in members if name != own and instance_of(name) == instance)
