"""The feature level that introduced each command, message and piece of work.

A node whose version does not know a type cannot decode it, and stops at every start until it is upgraded. So
`Database.do` refuses the commands above the cluster's level, and apply functions send no message and add no
work above the level of the command.
"""

from typing import Final, Literal

import msgspec

Kind = Literal["command", "message", "work"]


class Level:
    """The feature levels. Up to 10, each is named after the largest thing that it introduced; later ones
    after their version."""

    SITE: Final = 2  # the site's settings, invitations and the audit log
    SHARED_ATTEMPTS: Final = 3  # nodes count attempts to sign in for each other
    LAYOUTS: Final = 4  # layouts, edge nodes, gossip, and large blobs in parts
    VIDEOS: Final = 5  # videos, resumable uploads, drafts, grids and derived files
    MODERATION: Final = 6  # cases, checks, second factors, archives, imports and guest links
    CONVERSATIONS: Final = 7  # messages, stories, audiences, mentions and stored notifications
    TOPICS: Final = 8  # topics, webhooks and booking
    STRICT: Final = 9  # key generations, and rules that apply functions of level 8 did not enforce
    CONSENT: Final = 10  # who may see contributions to albums, bound mentions, and complete imports
    VERSION_1_1: Final = 11
    VERSION_1_2: Final = 12
    VERSION_1_3: Final = 13
    VERSION_1_4: Final = 14


# (first tag, level): the tags of a new level begin above all tags in use, so the level of a type follows
# from its tag.
_BEGIN: Final = (
    (300, 6), (700, 7), (900, 8), (1000, 9), (2100, 10), (2200, 11), (2600, 12), (3000, 13), (3200, 14),
)  # fmt: skip
# Below the first of them, tags were assigned by topic, and all others are of level 1.
_EARLIER: Final[dict[Kind, dict[int, tuple[int, ...]]]] = {
    "command": {
        2: (15, 16, 145, 200, 201, *range(210, 215), 220, 221),
        4: (146,),
        5: (105, 106, 107, 147, *range(180, 186), *range(190, 195), *range(230, 236)),
        6: (236,),
    },
    "message": {2: (200, 210), 4: (142,)},
    "work": {4: (140,), 5: (121, 141, 230)},
}
_LEVELS: Final = {
    (kind, tag): level for kind, levels in _EARLIER.items() for level, tags in levels.items() for tag in tags
}


def level_of(kind: Kind, type_: type[msgspec.Struct]) -> int:
    """Return the feature level that all nodes must support before a value of this type is proposed or
    sent."""
    tag = type_.__struct_config__.tag
    assert isinstance(tag, int)
    return max((level for first, level in _BEGIN if tag >= first), default=_LEVELS.get((kind, tag), 1))
