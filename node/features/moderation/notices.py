"""Notices of decisions: what the person reads, and what undoing a decision needs.

Several decisions can hide the same post, or limit the same account. Each notice knows how that was before its
decision. When a decision is undone while others stand, `DecisionsInForce` passes this on to them. So
decisions can be undone in any order.
"""

from collections.abc import Iterable, Iterator, Sequence
from typing import Final

import msgspec

from node.social.findings import COMMENT
from node.social.hiding import DELETE, DISMISS, HIDE, LIMIT, REMOVE, REVIEW, SENSITIVE, SUSPEND
from node.social.post_states import MODERATION, REMOVED

MARKED: Final = "sensitive"  # in `NoticeItem.before` of a post that was marked already
SUSPENDED: Final = "suspended"
_HIDDEN_BY: Final = {HIDE: MODERATION, REMOVE: REMOVED}  # action → why the post is hidden

replace = msgspec.structs.replace


class NoticeItem(msgspec.Struct, array_like=True, frozen=True):
    kind: str
    id: int
    text: str  # the beginning of a caption or comment; of a profile, all of it
    before: str  # how it was hidden, for undoing; of a profile, its picture (`profile_pictures.py`)


class Notice(msgspec.Struct, array_like=True, frozen=True):
    """A decision as the person reads it, and what undoing it needs."""

    actions: tuple[str, ...]
    reason: str
    by: int
    at_ms: int
    items: tuple[NoticeItem, ...]
    state_before: str  # of the account; empty if an admin has ended the suspension meanwhile
    limited_before: bool
    delete_at_ms: int  # when removed posts are deleted; 0: nothing waits for it
    appeal_until_ms: int  # 0: it cannot be appealed
    appeal: str
    appealed_ms: int  # 0 without an appeal
    answer: str  # to the appeal: "" | "granted" | "rejected"
    undone_ms: int  # 0 while it stands

    @property
    def suspends(self) -> bool:
        """Whether it is a suspension that has not ended."""
        return SUSPEND in self.actions and bool(self.state_before) and not self.undone_ms

    @property
    def is_spent(self) -> bool:
        """Whether it was only a suspension, which has ended, so that an appeal could change nothing."""
        may_withhold = any(item.before == REVIEW or item.kind == COMMENT for item in self.items)
        return self.actions == (SUSPEND,) and not self.suspends and not may_withhold


def hidden_by(actions: Sequence[str], before: str) -> str:
    """Return why a decision hides a post or comment; empty if it does not. `before`: why it was hidden
    already. What a check has held back stays hidden if the decision is only about the account."""
    for action in actions:
        if action in _HIDDEN_BY:
            return _HIDDEN_BY[action]
    answers_finding = before == REVIEW and not {DELETE, SENSITIVE, DISMISS} & set(actions)
    return MODERATION if answers_finding else ""


class DecisionsInForce:
    """The decisions about an account that stand while another one is undone."""

    def __init__(self, notices: Iterable[tuple[int, Notice]]) -> None:
        self._before = {decision: notice for decision, notice in notices if not notice.undone_ms}
        self._after = dict(self._before)
        self._places: dict[int, list[tuple[int, int]]] | None = None

    def changed(self) -> Iterator[tuple[int, Notice, Notice]]:
        """Yield the decisions with other notices than before: (id, before, after)."""
        for decision, before in self._before.items():
            if self._after[decision] != before:
                yield decision, before, self._after[decision]

    def limits(self, was_limited: bool) -> bool:
        """Return whether one of them limits the account. `was_limited`: before the one that is undone."""
        limiting = [decision for decision, notice in self._after.items() if LIMIT in notice.actions]
        if not was_limited:
            for decision in limiting:
                self._after[decision] = replace(self._after[decision], limited_before=False)
        return bool(limiting)

    def suspends(self, state_before: str) -> bool:
        """Return whether one of them suspends the account."""
        suspending = [
            id for id, notice in self._after.items() if SUSPEND in notice.actions and notice.state_before
        ]
        if state_before != SUSPENDED:
            for decision in suspending:
                self._after[decision] = replace(self._after[decision], state_before=state_before)
        return bool(suspending)

    def covers(self, item_id: int) -> bool:
        """Return whether one of them marks the item as sensitive."""
        return any(SENSITIVE in self._after[decision].actions for decision, _ in self._items(item_id))

    def marks(self, post: int) -> bool:
        """Return whether one of them marks the post as sensitive, which it was not before."""
        positions = [
            position for position in self._items(post) if SENSITIVE in self._after[position[0]].actions
        ]
        for place in positions:
            self._set_before(place, "")
        return bool(positions)

    def why_hidden(self, actions: Sequence[str], item: NoticeItem, *, grants: bool) -> str | None:
        """Return why a post or comment is hidden after a decision with these actions was undone; empty if it
        is not, None if the decision did not hide it. `grants`: an appeal, which also publishes what a check
        held back."""
        if not hidden_by(actions, item.before):
            return None
        before, reasons = "" if grants else item.before, []
        for place in self._items(item.id):
            decision, number = place
            other = self._after[decision]
            if why := hidden_by(other.actions, other.items[number].before):
                reasons.append(why)
                if item.before in ("", REVIEW) and other.items[number].before not in ("", REVIEW):
                    self._set_before(place, before)
        return max(reasons, key=(MODERATION, REMOVED).index, default=before)

    def _items(self, item_id: int) -> list[tuple[int, int]]:
        """Return the places of a post or comment in the notices: (decision, number)."""
        if self._places is None:
            self._places = {}
            for decision, notice in self._before.items():
                for number, item in enumerate(notice.items):
                    self._places.setdefault(item.id, []).append((decision, number))
        return self._places.get(item_id, [])

    def _set_before(self, place: tuple[int, int], before: str) -> None:
        decision, number = place
        notice = self._after[decision]
        items = list(notice.items)
        items[number] = replace(items[number], before=before)
        self._after[decision] = replace(notice, items=tuple(items))
