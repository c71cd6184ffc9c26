"""What moderators can decide, and the messages about it between the partition of the account and the site's.

hide       only its author sees the post
remove     nobody sees it, and it is deleted after the time for an appeal
delete     it is deleted at once; for illegal content
sensitive  its pictures are covered until a reader uncovers them
warn       the person reads the reason, and nothing else changes
limit      only accepted followers see the account's posts and comments, and no list contains it
suspend    the account is hidden, and its sessions end
dismiss    the reports are unfounded; what a check held back is published
restore    an appeal is granted: the decision is undone

The first three also apply to albums and events. A topic can only be deleted.
"""

from typing import Final

import msgspec

from cluster.partition.commands import Refused
from node.features.moderation.case_commands import ITEMS_MAX
from node.social.feature_levels import Level
from node.social.findings import ALBUM, COMMENT, DECISION, EVENT, GUEST_PHOTO, MESSAGE, POST, TOPIC, USER
from node.social.hiding import DELETE, DISMISS, HIDE, LIMIT, REMOVE, RESTORE, SENSITIVE, SUSPEND, WARN
from node.social.media import check_text

OF_CONTENT: Final = (HIDE, REMOVE, DELETE, SENSITIVE)  # a decision has at most one of them …
OF_ACCOUNT: Final = (WARN, LIMIT, SUSPEND)  # … and at most one of these
ALONE: Final = (DISMISS, RESTORE)  # or only one of these
REASON_MAX: Final = 1000  # characters
NO_REASON: Final = "–"  # stored for an empty reason, which `check` refuses; it needs no translation

_KINDS: Final = (POST, COMMENT, USER, MESSAGE, GUEST_PHOTO, DECISION)
_LATER_KINDS: Final = (EVENT, TOPIC)


class Item(msgspec.Struct, array_like=True, frozen=True):
    # "post" | "comment" | "user" | "message" | "guest_photo" | "event" | "topic" | "album"
    # | "decision" (its appeal)
    kind: str
    id: int


class Decision(msgspec.Struct, array_like=True, frozen=True):
    """What a moderator decided about an account."""

    actions: tuple[str, ...]
    items: tuple[Item, ...]
    reason: str  # the person reads it
    by: int  # the moderator; 0: the operator, on the node's own machine
    case: int  # 0 without one
    appeal_ms: int  # how long the person can appeal; 0: not at all


def check(decision: Decision, level: int) -> None:
    """Raises Refused `invalid_field`."""
    actions = decision.actions
    kinds: tuple[str, ...] = _KINDS + _LATER_KINDS if level >= Level.TOPICS else _KINDS
    if level >= Level.VERSION_1_1:
        kinds += (ALBUM,)
    known = [[action for action in actions if action in some] for some in (OF_CONTENT, OF_ACCOUNT, ALONE)]
    if not actions or sum(map(len, known)) != len(actions) or any(len(some) > 1 for some in known):
        raise Refused("invalid_field", "actions: want one about content, one about the account, or both")
    if known[2] and len(actions) > 1:
        raise Refused("invalid_field", f"actions: {known[2][0]} goes with no other one")
    if len(decision.items) > ITEMS_MAX or any(item.kind not in kinds for item in decision.items):
        raise Refused("invalid_field", f"items: want at most {ITEMS_MAX} posts, comments and accounts")
    if known[0] and not decision.items:
        raise Refused("invalid_field", f"items: empty; {known[0][0]} needs posts or comments")
    if RESTORE in actions and any(item.kind != DECISION for item in decision.items):
        raise Refused("invalid_field", "actions: only an appeal can be granted with restore")
    if DISMISS not in actions and not decision.reason.strip():
        raise Refused("invalid_field", "reason: empty; the person reads it")
    check_text("reason", decision.reason, REASON_MAX)


class DecisionMade(msgspec.Struct, array_like=True, frozen=True, tag=303):
    """Sent to SITE_PARTITION: for the log, and for the case that the decision answers."""

    decision: int
    user: int
    content: Decision


class DecisionUndone(msgspec.Struct, array_like=True, frozen=True, tag=304):
    """Sent to SITE_PARTITION."""

    decision: int
    by: int
    reopens: bool  # its items have to be decided again; False if an appeal was granted


class Sentenced(msgspec.Struct, array_like=True, frozen=True, tag=305):
    """Sent to each member of a group that was decided as one."""

    decision: int
    user: int
    content: Decision
    as_admin: bool


class Unsentenced(msgspec.Struct, array_like=True, frozen=True, tag=306):
    """Sent to each member of a group whose decision was undone."""

    decision: int
    user: int


class SetLimited(msgspec.Struct, array_like=True, frozen=True, tag=307):
    """Sent to accounts of a flood, and when it is released."""

    user: int
    limited: bool


class ItemReleased(msgspec.Struct, array_like=True, frozen=True, tag=309):
    """Sent to the author's partition when a flood was dismissed: publishes what a check held back."""

    kind: str  # "post" | "user"
    id: int


def shown_reason(stored: str) -> str:
    return "" if stored == NO_REASON else stored
