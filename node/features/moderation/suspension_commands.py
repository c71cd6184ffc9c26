"""Suspensions without a case. They are decisions like all others, so the person can read and appeal them.

Earlier versions suspended accounts without a decision. Such a suspension gets one when the person appeals, or
when an admin gives a reason.
"""

from collections.abc import Callable
from typing import Any, Final

import msgspec

from cluster.partition.apply import Apply
from cluster.partition.commands import Refused
from node.features.accounts.commands import state_without_suspension
from node.features.moderation.decision_commands import NOTICES, Decide, Decided, NoticeKey, decide, notices
from node.features.moderation.decision_messages import Decision
from node.features.moderation.notices import Notice
from node.social.hiding import SUSPEND
from node.social.people import is_suspended
from storage.rows import Reader


class DecideSuspension(msgspec.Struct, array_like=True, frozen=True, tag=2500):
    """Sent to the user's partition. Returns `Decided`: the decision that suspends the account already, or a
    new one. Refused like `Decide`."""

    user: int
    reason: str
    by: int
    appeal_ms: int
    only_if_suspended: bool = False


def decide_suspension(apply: Apply, command: DecideSuspension) -> Decided:
    user = command.user
    if standing := find_suspension(apply, user):
        return Decided(standing[0])
    if command.only_if_suspended and not is_suspended(apply, user):
        raise Refused("conflict", "this account is not suspended")
    content = Decision((SUSPEND,), (), command.reason, command.by, 0, command.appeal_ms)
    decided = decide(apply, Decide(user, content, as_admin=True))
    # Undoing the decision must also end a suspension that began without one.
    key, state = NoticeKey(user, decided.decision), state_without_suspension(apply, user)
    notice = NOTICES.get(apply, key)
    assert notice is not None
    NOTICES.put(apply, key, msgspec.structs.replace(notice, state_before=state))
    return decided


def find_suspension(rows: Reader, user: int) -> tuple[int, Notice] | None:
    """Return the newest decision that suspends the account, with its id."""
    if not is_suspended(rows, user):
        return None
    return next((entry for entry in notices(rows, user) if entry[1].suspends), None)


COMMANDS: Final[dict[type, Callable[..., Any]]] = {DecideSuspension: decide_suspension}
