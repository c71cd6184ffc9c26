"""Decisions of moderators in the partition of the account that they concern.

The command checks the account, and changes its posts at once; work does what does not fit into one apply. The
account keeps a notice of each decision: the person can read the reason and appeal, and the decision can be
undone. Messages inform the queue (`decision_log_commands.py`) and the partitions of comments
(`posts/held_comment_commands.py`).

Removed posts exist until the time for an appeal is over, because an appeal can only be granted as long as
they exist. Then the leader of the partition proposes `DeleteRemoved` (`node/features/moderation/tasks.py`).
"""

from collections.abc import Callable, Iterable
from itertools import islice
from typing import Any, Final

import msgspec

from cluster.partition.apply import Apply
from cluster.partition.commands import Refused
from node.features.accounts import commands as accounts
from node.features.accounts import held_text_rows, session_commands
from node.features.accounts.outside_commands import with_more
from node.features.moderation import profile_pictures
from node.features.moderation.cover_commands import send_cover
from node.features.moderation.decision_messages import (
    OF_ACCOUNT,
    Decision,
    DecisionMade,
    DecisionUndone,
    Item,
    ItemReleased,
    Sentenced,
    SetLimited,
    Unsentenced,
    check,
)
from node.features.moderation.endings import (
    DropShared,
    EndShared,
    HideShared,
    drop_later,
    drop_shared,
    end_item,
    end_shared,
    has_room_for,
    hide_item,
    hide_shared,
)
from node.features.moderation.message_report_commands import ModerateMessage
from node.features.moderation.notices import (
    MARKED,
    SUSPENDED,
    DecisionsInForce,
    Notice,
    NoticeItem,
    hidden_by,
)
from node.features.posts.commands import begin_deletion
from node.features.posts.held_comment_commands import CommentHeld, DropComment, HoldComment, ShowComment
from node.features.posts.warning_rows import note_moderators
from node.social import changes, guest_photos, hiding, story_rows
from node.social.conversation_rows import DELETED as MESSAGE_DELETED
from node.social.feature_levels import Level
from node.social.findings import (
    ALBUM,
    APPEAL,
    COMMENT,
    DECISION,
    EVENT,
    GUEST_PHOTO,
    MESSAGE,
    POST,
    TEXT_MAX,
    TOPIC,
    USER,
    Finding,
    send_finding,
)
from node.social.hiding import (
    DELETE,
    DISMISS,
    HIDE,
    LIMIT,
    REMOVE,
    RESTORE,
    REVIEW,
    SENSITIVE,
    SUSPEND,
)
from node.social.keys import SITE_PARTITION, USER_ROWS, PostKey, UserKey
from node.social.media import RESERVED_ROWS, check_text, has_room
from node.social.medium_uses import set_avatar
from node.social.post_states import MODERATION, REMOVED, is_deleted, why_hidden
from node.social.records import POSTS, USERS, Post, User
from node.social.state_machine import encode
from node.social.stored_notifications import notify
from node.social.upload_marks import other_uploads
from node.social.visibility import is_custodian, is_limited, story_of
from node.social.websites import website_of
from storage.ids import partition_of
from storage.keys import U16, U64, Descending, Id, Key
from storage.records import Codec
from storage.rows import PRESENT, Present, Reader, Table

NOTICES_MAX: Final = 100  # stored per account; the oldest are deleted
BEFORE_WEBSITE: Final = "\n\t"  # in the text of a cleared profile; no name or bio contains a tab
TEXTS_MAX: Final = 20  # items of a notice with the beginning of their text
TEXT_KEPT: Final = 200  # characters of it, so that the author recognises a post
APPEAL_MAX: Final = 2000  # characters
WAITS_MS: Final = 24 * 3600 * 1000  # how long a removed post stays after its time while an appeal is open
DUE_PER_COMMAND_MAX: Final = 20

GRANTED: Final = "granted"
REJECTED: Final = "rejected"

replace = msgspec.structs.replace


# --- rows ----------------------------------------------------------------------------------------------
class NoticeKey(Key, kind=0x40, family=USER_ROWS):
    """Decisions about an account, newest first."""

    user: Id
    decision: Descending


class RemovedDueKey(Key, kind=0x55):
    """When the posts and comments that a decision removed are deleted."""

    partition: U16
    at_ms: U64
    user: U64
    decision: U64


NOTICES: Final = Table(NoticeKey, Codec(Notice))
REMOVED_DUE: Final = Table(RemovedDueKey, Codec(Present))


# --- commands, messages, work --------------------------------------------------------------------------
class Decide(msgspec.Struct, array_like=True, frozen=True, tag=300):
    """Sent to the user's partition, by a node that checked the moderator's role. Returns `Decided`. Refused
    `not_found`, `forbidden`, `invalid_field`, `conflict`."""

    user: int
    content: Decision
    as_admin: bool  # may decide about moderators and admins


class Decided(msgspec.Struct, array_like=True, frozen=True):
    decision: int


class UndoDecision(msgspec.Struct, array_like=True, frozen=True, tag=301):
    """Refused `not_found`, `forbidden`, `conflict`. Undoing twice changes nothing."""

    user: int
    decision: int
    by: int
    as_admin: bool
    notifies: bool = False  # older logs have commands that notified nobody


class Appeal(msgspec.Struct, array_like=True, frozen=True, tag=302):
    """Sent by the person, who may be suspended. Refused `not_found`, `conflict`, `invalid_field`."""

    user: int
    decision: int
    text: str


class DeleteRemoved(msgspec.Struct, array_like=True, frozen=True, tag=303):
    """Deletes what was removed and cannot be appealed any more, up to DUE_PER_COMMAND_MAX decisions."""


class CarryOut(msgspec.Struct, array_like=True, frozen=True, tag=301):
    """Work: act on the items of a decision from `start` on."""

    decision: int
    user: int
    content: Decision
    start: int


class Restore(msgspec.Struct, array_like=True, frozen=True, tag=302):
    """Work: undo a decision."""

    decision: int
    user: int
    start: int  # 0: with the account; n: from the n-th item on
    grants: bool  # an appeal: also what a check held back is published


class DeleteItems(msgspec.Struct, array_like=True, frozen=True, tag=303):
    """Work: delete the removed ones of these items."""

    user: int
    items: tuple[Item, ...]


class Sentence(msgspec.Struct, array_like=True, frozen=True, tag=304):
    """Work: begin a decision about a member of a group."""

    message: Sentenced


class Limiting(msgspec.Struct, array_like=True, frozen=True, tag=305):
    """Work: limit an account, or end its limit."""

    message: SetLimited


# --- deciding ------------------------------------------------------------------------------------------
def require_level(apply: Apply) -> None:
    if apply.level < Level.MODERATION:
        raise Refused("conflict", "a node of this cluster runs an older version: upgrade all nodes first")


def decide(apply: Apply, command: Decide) -> Decided:
    require_level(apply)
    content, user = command.content, command.user
    check(content, apply.level)
    account = accounts.require_account(apply, user)
    check_rights(account, user, content.by, command.as_admin)
    if is_custodian(account) and {SUSPEND, LIMIT} & {*content.actions}:
        raise Refused("invalid_field", "actions: no person has this account; it stores the photos of guests")
    # From level 13 on, an album or event may have been handed over from another partition.
    local_kinds = (POST,) if apply.level >= Level.VERSION_1_3 else (POST, EVENT, ALBUM)
    local_items = [item for item in content.items if item.kind in local_kinds]
    if any(partition_of(item.id) != apply.partition for item in local_items):
        raise Refused("not_found", "items: a post is not by this account")
    decision = apply.mint()
    rest = _begin(apply, decision, user, account, content)
    if rest is not None:
        apply.add_work(encode(rest))
    apply.send(SITE_PARTITION, encode(DecisionMade(decision, user, content)))
    return Decided(decision)


def check_rights(account: User, user: int, by: int, as_admin: bool) -> None:
    """Raises Refused `forbidden`."""
    if by == user:
        raise Refused("forbidden", "nobody decides about their own account")
    if account.role != "user" and not as_admin:
        raise Refused("forbidden", "only admins decide about moderators and admins")


def _begin(apply: Apply, decision: int, user: int, account: User, content: Decision) -> CarryOut | None:
    """Change the account, write the notice, and act on the first items."""
    actions = content.actions
    if _concerns(content):
        can_appeal = content.appeal_ms and actions[0] not in (DISMISS, RESTORE) and actions != (DELETE,)
        delete_at_ms = apply.now + content.appeal_ms if REMOVE in actions else 0
        until_ms = apply.now + content.appeal_ms if can_appeal else 0
        notice = Notice(
            actions, content.reason, content.by, apply.now, (), account.state, is_limited(account),
            delete_at_ms, until_ms, "", 0, "", 0,
        )  # fmt: skip
        _keep(apply, user, decision, notice)
    after = hiding.limited(account, True) if LIMIT in actions else account
    if SUSPEND in actions:
        session_commands.end_all(apply, user)
        after = replace(after, state="suspended")
    accounts.put(apply, user, account, after)
    if apply.level >= Level.VERSION_1_4 and {HIDE, REMOVE, DELETE, SENSITIVE} & {*actions}:
        content = replace(content, items=_with_other_uploads(apply, content))
    return carry_out(apply, CarryOut(decision, user, content, 0))


def _with_other_uploads(rows: Reader, content: Decision) -> tuple[Item, ...]:
    """A decision about an upload also reaches the photo's other albums. Covering would end a review."""
    others = (
        Item(POST, post_id)
        for item in content.items
        if item.kind == POST
        for post_id, post in other_uploads(rows, item.id).items()
        if SENSITIVE not in content.actions or why_hidden(post) != REVIEW
    )
    return tuple(dict.fromkeys((*content.items, *others)))


def _concerns(content: Decision) -> bool:
    """Return whether the person reads the decision. Nobody is blamed for the photos of guests."""
    if DISMISS in content.actions:
        return any(item.kind == DECISION for item in content.items)
    is_about_account = any(action in OF_ACCOUNT for action in content.actions)
    return is_about_account or any(item.kind != GUEST_PHOTO for item in content.items)


def _keep(apply: Apply, user: int, decision: int, notice: Notice) -> None:
    known = list(NOTICES.scan(apply, user))
    for key, old in known[NOTICES_MAX - 1 :]:
        if old.delete_at_ms:
            apply.add_work(encode(DeleteItems(user, tuple(Item(item.kind, item.id) for item in old.items))))
        profile_pictures.drop(apply, user, old)
        _put(apply, user, key.decision, old, None)
    _put(apply, user, decision, None, notice)
    changes.announce(apply, changes.Notified(user, decision))


def _put(apply: Apply, user: int, decision: int, before: Notice | None, after: Notice | None) -> None:
    """Write a notice, and when its removed posts are deleted; None: it does not exist."""
    old, new = (notice.delete_at_ms if notice else 0 for notice in (before, after))
    if old != new:
        if old:
            REMOVED_DUE.delete(apply, RemovedDueKey(apply.partition, old, user, decision))
        if new:
            REMOVED_DUE.put(apply, RemovedDueKey(apply.partition, new, user, decision), PRESENT)
    if after is None:
        NOTICES.delete(apply, NoticeKey(user, decision))
    else:
        NOTICES.put(apply, NoticeKey(user, decision), after)


def carry_out(apply: Apply, work: CarryOut) -> CarryOut | None:
    items, done = work.content.items, []
    rest: CarryOut | None = None
    for number in range(work.start, len(items)):
        if not has_room_for(apply, items[number]):
            rest = replace(work, start=number)
            break
        if (acted := _act(apply, work, items[number])) is not None:
            done.append(acted)
    notice = NOTICES.get(apply, NoticeKey(work.user, work.decision))
    if notice is not None and done:
        texts = max(0, TEXTS_MAX - len(notice.items))
        kept = [
            item if n < texts or item.kind == USER else replace(item, text="") for n, item in enumerate(done)
        ]
        _put(apply, work.user, work.decision, notice, replace(notice, items=(*notice.items, *kept)))
    return rest


def _act(apply: Apply, work: CarryOut, item: Item) -> NoticeItem | None:
    """Returns what the notice contains about an item; None if it is not by the person."""
    actions, user = work.content.actions, work.user
    text = before = ""
    if SENSITIVE in actions:
        send_cover(apply, item.kind, item.id, user, is_covered=True)
    if item.kind == POST:
        post = POSTS.get(apply, PostKey(item.id))
        if post is not None and _answers_for(apply, user, post) and not is_deleted(post):
            text, before = post.caption[:TEXT_KEPT], _change_post(apply, item.id, post, actions)
    elif item.kind == GUEST_PHOTO:
        guest_photos.decide(apply, user, item.id, actions)
        return None
    elif item.kind == COMMENT:
        _change_comment(apply, work, item.id)
    elif item.kind == MESSAGE:
        if gone := MESSAGE_DELETED if DELETE in actions else hidden_by(actions, "") and REMOVED:
            moderated = ModerateMessage(item.id, user, work.decision, gone)
            apply.send(partition_of(item.id), encode(moderated))
    elif item.kind == USER and {HIDE, REMOVE, DELETE} & set(actions):
        if apply.level >= Level.VERSION_1_4 and DELETE not in actions:
            before = profile_pictures.set_aside(apply, user)
        text = _clear_profile(apply, user)
    elif item.kind == USER and DISMISS in actions:
        accounts.show_held(apply, user)
    elif _can_be_hidden(apply, item.kind) and (why := hidden_by(actions, "")):
        text = hide_item(apply, HideShared(user, item, why, "decision"))[:TEXT_KEPT]
    elif item.kind in (EVENT, TOPIC, ALBUM) and {HIDE, REMOVE, DELETE} & set(actions):
        text = end_item(apply, user, work.decision, item)[:TEXT_KEPT]
    elif item.kind == DECISION:
        _answer_appeal(apply, user, item.id, GRANTED if RESTORE in actions else REJECTED)
    return NoticeItem(item.kind, item.id, text, before)


def _can_be_hidden(apply: Apply, kind: str) -> bool:
    """Below level 14, hiding and removing delete albums and events."""
    return kind in (EVENT, ALBUM) and apply.level >= Level.VERSION_1_4


def _change_post(apply: Apply, post_id: int, post: Post, actions: tuple[str, ...]) -> str:
    """Do to a post what was decided. Returns how it was before."""
    before, story = why_hidden(post), story_of(post)
    if DISMISS in actions and story is not None and story.is_reported:  # it need not be kept as evidence
        post = story_rows.with_story(post, is_reported=False)
        POSTS.put(apply, PostKey(post_id), post)
    if DELETE in actions or (DISMISS in actions and story is not None and story.is_evidence):
        begin_deletion(apply, post_id, post)
    elif SENSITIVE in actions:
        marked = hiding.mark_sensitive(apply, post_id, post, True)
        note_moderators(apply, post_id)
        if before == REVIEW:
            hiding.show_post(apply, post_id, marked)
        return MARKED if marked == post else before
    elif before == REVIEW and DISMISS in actions:
        hiding.show_post(apply, post_id, post)
    elif (why := hidden_by(actions, before)) and before != REMOVED:
        hiding.hide_post(apply, post_id, post, why)
    return before


def _change_comment(apply: Apply, work: CarryOut, comment: int) -> None:
    """Hide a comment in its partition, or show one that a check held back."""
    actions, home = work.content.actions, partition_of(comment)
    for action, why in ((HIDE, MODERATION), (REMOVE, REMOVED), (DELETE, DELETE)):
        if action in actions:
            apply.send(home, encode(HoldComment(comment, work.user, work.decision, why)))
    if DISMISS in actions or (SENSITIVE in actions and apply.level >= Level.VERSION_1_2):
        apply.send(home, encode(ShowComment(comment, work.user, REVIEW)))


def comment_held(apply: Apply, _: int, message: CommentHeld) -> None:
    """Add the text of a comment, or the name of a topic, to the notice, so that its author recognises it, and
    how it was before."""
    notice = NOTICES.get(apply, NoticeKey(message.author, message.decision))
    if notice is None:
        return
    items = tuple(
        replace(item, text=message.text if number < TEXTS_MAX else "", before=message.before)
        if item.id == message.comment
        else item
        for number, item in enumerate(notice.items)
    )
    _put(apply, message.author, message.decision, notice, replace(notice, items=items))


def _clear_profile(apply: Apply, user: int) -> str:
    """Delete the name, text, website and picture of a profile, and texts that wait for a moderator. Returns
    the texts that everybody saw, for undoing."""
    held_text_rows.take_profile(apply, user)
    account = USERS.get(apply, UserKey(user))
    if account is None:
        return ""
    cleared = replace(account, display_name="", bio="", avatar=set_avatar(apply, user, 0, "deletes"))
    website = website_of(account)  # Accounts have none below level 13.
    accounts.put(apply, user, account, with_more(cleared, website="") if website else cleared)
    return f"{account.display_name}\n{account.bio}" + (BEFORE_WEBSITE + website if website else "")


# --- undoing -------------------------------------------------------------------------------------------
def undo_decision(apply: Apply, command: UndoDecision) -> None:
    require_level(apply)
    user, decision = command.user, command.decision
    account = accounts.require_account(apply, user)
    check_rights(account, user, command.by, command.as_admin)
    notice = NOTICES.get(apply, NoticeKey(user, decision))
    if notice is None:
        raise Refused("not_found", f"there is no decision {decision}, or it is too old to be undone")
    if notice.undone_ms:
        return
    if notice.actions in ((DELETE,), (RESTORE,)):
        raise Refused("conflict", f"{notice.actions[0]} cannot be undone")
    if command.notifies:  # first, because undoing may use up the room
        notify(apply, user, "decision_undone", by=0)
    _undo(apply, user, decision, grants=False)
    apply.send(SITE_PARTITION, encode(DecisionUndone(decision, command.by, True)))


def _undo(apply: Apply, user: int, decision: int, *, grants: bool) -> None:
    rest = restore(apply, Restore(decision, user, 0, grants))
    if rest is not None:
        apply.add_work(encode(rest))


def restore(apply: Apply, work: Restore) -> Restore | None:
    user = work.user
    notice = NOTICES.get(apply, NoticeKey(user, work.decision))
    if notice is None or (notice.undone_ms and not work.start):  # an appeal may have been granted before
        return None
    others = DecisionsInForce((id, other) for id, other in notices(apply, user) if id != work.decision)
    rest = None
    if not work.start:
        undone = replace(notice, undone_ms=apply.now, delete_at_ms=0)
        _put(apply, user, work.decision, notice, undone)
        _restore_account(apply, user, notice, others, work.grants)
    for number in range(max(0, work.start - 1), len(notice.items)):
        if not apply.has_room(RESERVED_ROWS + NOTICES_MAX):
            rest = replace(work, start=number + 1)
            break
        _restore_item(apply, user, notice.actions, notice.items[number], others, work.grants)
    for decision, before, after in others.changed():
        _put(apply, user, decision, before, after)
    return rest


def _restore_account(apply: Apply, user: int, notice: Notice, others: DecisionsInForce, grants: bool) -> None:
    """End what the decision did to the account, unless another one stands that did the same. Whoever wins an
    appeal is no part of a flood either."""
    account = USERS.get(apply, UserKey(user))
    if account is None or account.state == "deleted":
        return
    after = account
    if LIMIT in notice.actions or grants:
        was_limited = notice.limited_before and not grants
        if not others.limits(was_limited):
            after = hiding.limited(after, was_limited)
    if SUSPEND in notice.actions and notice.state_before:
        stays = others.suspends(notice.state_before) or notice.state_before == SUSPENDED
        if account.state == SUSPENDED and not stays:
            after = replace(after, state=accounts.state_without_suspension(apply, user))
    accounts.put(apply, user, account, after)


def _restore_item(
    apply: Apply,
    user: int,
    actions: tuple[str, ...],
    item: NoticeItem,
    others: DecisionsInForce,
    grants: bool,
) -> None:
    if SENSITIVE in actions and not others.covers(item.id):
        send_cover(apply, item.kind, item.id, user, is_covered=False)
    if item.kind == POST:
        post = POSTS.get(apply, PostKey(item.id))
        if post is None or not _answers_for(apply, user, post) or is_deleted(post):
            return
        if SENSITIVE in actions and item.before != MARKED and not others.marks(item.id):
            post = hiding.mark_sensitive(apply, item.id, post, False)
        why = others.why_hidden(actions, item, grants=grants)
        if why:
            hiding.hide_post(apply, item.id, post, why)
        elif why is not None:
            hiding.show_post(apply, item.id, post)
    elif item.kind == COMMENT:
        _restore_comment(apply, user, item.id, others.why_hidden(actions, item, grants=grants), grants)
    elif item.kind == MESSAGE and others.why_hidden(actions, item, grants=grants) == "":
        apply.send(partition_of(item.id), encode(ModerateMessage(item.id, user, 0, "")))
    elif _can_be_hidden(apply, item.kind):
        if (why := others.why_hidden(actions, item, grants=grants)) is not None:
            hide_item(apply, HideShared(user, Item(item.kind, item.id), why, "undoing"))
    elif item.kind == DECISION:
        _reopen_appeal(apply, user, item.id)
    elif item.kind == USER and item.text:
        profile_pictures.put_back(apply, user, item)
        account = USERS.get(apply, UserKey(user))
        if account is not None and account.state != "deleted" and not (account.display_name or account.bio):
            texts, _, website = item.text.partition(BEFORE_WEBSITE)
            name, _, bio = texts.partition("\n")
            restored = replace(account, display_name=name, bio=bio)
            if website and not website_of(account) and apply.level >= Level.VERSION_1_3:
                restored = with_more(restored, website=website)
            accounts.put(apply, user, account, restored)


def _restore_comment(apply: Apply, user: int, comment: int, why: str | None, grants: bool) -> None:
    home = partition_of(comment)
    if why:
        apply.send(home, encode(HoldComment(comment, user, 0, why)))
    elif why is not None:
        apply.send(home, encode(ShowComment(comment, user, "")))
    elif grants:
        apply.send(home, encode(ShowComment(comment, user, REVIEW)))


def unsuspend(apply: Apply, command: accounts.Unsuspend) -> None:
    """End a suspension, whoever decided it. What else these decisions did stays."""
    user = command.user
    accounts.unsuspend(apply, command)
    for decision, notice in list(notices(apply, user)):
        if SUSPEND in notice.actions and notice.state_before and not notice.undone_ms:
            _put(apply, user, decision, notice, replace(notice, state_before=""))


# --- appeals -------------------------------------------------------------------------------------------
def appeal(apply: Apply, command: Appeal) -> None:
    require_level(apply)
    user, decision = command.user, command.decision
    accounts.require_account(apply, user)
    if not command.text.strip():
        raise Refused("invalid_field", "text: empty; say why the decision is wrong")
    check_text("text", command.text, APPEAL_MAX)
    notice = NOTICES.get(apply, NoticeKey(user, decision))
    if notice is None:
        raise Refused("not_found", f"there is no decision {decision}")
    if notice.appealed_ms or notice.undone_ms or notice.appeal_until_ms <= apply.now:
        why = "was appealed already" if notice.appealed_ms else "was undone" if notice.undone_ms else ""
        raise Refused("conflict", f"this decision {why or 'cannot be appealed any more'}")
    appealed = replace(notice, appeal=command.text, appealed_ms=apply.now)
    _put(apply, user, decision, notice, appealed)
    text = command.text[:TEXT_MAX]
    send_finding(apply, Finding(DECISION, decision, user, APPEAL, "appeal", text, user))


def _answer_appeal(apply: Apply, user: int, decision: int, answer: str) -> None:
    notice = NOTICES.get(apply, NoticeKey(user, decision))
    if notice is None or notice.answer or not notice.appealed_ms:
        return
    delete_at_ms = min(notice.delete_at_ms, apply.now)  # nothing else can bring removed posts back
    _put(apply, user, decision, notice, replace(notice, answer=answer, delete_at_ms=delete_at_ms))
    if answer == GRANTED and not notice.undone_ms:
        _undo(apply, user, decision, grants=True)
        apply.send(SITE_PARTITION, encode(DecisionUndone(decision, 0, False)))


def _reopen_appeal(apply: Apply, user: int, decision: int) -> None:
    """Take back the rejection of an appeal. What was deleted since stays deleted."""
    notice = NOTICES.get(apply, NoticeKey(user, decision))
    if notice is not None and notice.answer == REJECTED and not notice.undone_ms:
        delete_at_ms = apply.now + WAITS_MS if REMOVE in notice.actions else 0
        _put(apply, user, decision, notice, replace(notice, answer="", delete_at_ms=delete_at_ms))


# --- the end of removed posts --------------------------------------------------------------------------
def delete_removed(apply: Apply, _: DeleteRemoved) -> None:
    for key in removed_due(apply, apply.partition, apply.now):
        notice = NOTICES.get(apply, NoticeKey(key.user, key.decision))
        if notice is None:
            raise AssertionError(f"decision {key.decision} removed something and has no notice")
        is_open = notice.appealed_ms and not notice.answer
        after = replace(notice, delete_at_ms=apply.now + WAITS_MS if is_open else 0)
        _put(apply, key.user, key.decision, notice, after)
        if not is_open:
            profile_pictures.drop(apply, key.user, notice)
            items = tuple(Item(item.kind, item.id) for item in notice.items)
            apply.add_work(encode(DeleteItems(key.user, items)))


def removed_due(rows: Reader, partition: int, now: int) -> list[RemovedDueKey]:
    """Decisions whose removed posts and comments are to be deleted now."""
    first = islice(REMOVED_DUE.scan(rows, partition), DUE_PER_COMMAND_MAX)
    return [key for key, _ in first if key.at_ms <= now]


def next_removed_ms(rows: Reader, partition: int) -> int | None:
    """Return the time at which `removed_due` finds the next decision; None if no removed content waits."""
    return next((key.at_ms for key, _ in REMOVED_DUE.scan(rows, partition)), None)


def delete_items(apply: Apply, work: DeleteItems) -> DeleteItems | None:
    for number, item in enumerate(work.items):
        if not has_room(apply):
            return replace(work, items=work.items[number:])
        if item.kind == COMMENT:
            apply.send(partition_of(item.id), encode(DropComment(item.id, work.user)))
        elif item.kind == MESSAGE:
            dropped = ModerateMessage(item.id, work.user, 0, MESSAGE_DELETED)
            apply.send(partition_of(item.id), encode(dropped))
        elif _can_be_hidden(apply, item.kind):
            apply.send(partition_of(item.id), encode(DropShared(work.user, item)))
        elif item.kind == POST:
            post = POSTS.get(apply, PostKey(item.id))
            if post is not None and why_hidden(post) == REMOVED and not is_deleted(post):
                begin_deletion(apply, item.id, post)
    return None


# --- groups --------------------------------------------------------------------------------------------
def sentenced(apply: Apply, _: int, message: Sentenced) -> None:
    apply.add_work(encode(Sentence(message)))  # a message may change fewer rows than work


def sentence(apply: Apply, work: Sentence) -> CarryOut | None:
    decision, user, content = work.message.decision, work.message.user, work.message.content
    account = USERS.get(apply, UserKey(user))
    if account is None or account.state == "deleted" or content.by == user:
        return None
    if account.role != "user" and not work.message.as_admin:
        return None
    own = tuple(item for item in content.items if _is_by(apply, user, item))
    return _begin(apply, decision, user, account, replace(content, items=own))


def _answers_for(apply: Apply, user: int, post: Post) -> bool:
    """A guest's upload may have passed to a custodian since it was reported."""
    return post.author == user or is_custodian(USERS.get(apply, UserKey(post.author)))


def _is_by(apply: Apply, user: int, item: Item) -> bool:
    """Return whether an item of a group is this account, or a post by it. Comments are in other
    partitions."""
    if item.kind != POST or partition_of(item.id) != apply.partition:
        return item == Item(USER, user)
    post = POSTS.get(apply, PostKey(item.id))
    return post is not None and post.author == user


def item_released(apply: Apply, _: int, message: ItemReleased) -> None:
    """Publish what a check held back, because moderators have dismissed a flood."""
    if message.kind == USER:
        accounts.show_held(apply, message.id)
    post = POSTS.get(apply, PostKey(message.id)) if message.kind == POST else None
    if post is not None and not is_deleted(post) and why_hidden(post) == REVIEW:
        hiding.show_post(apply, message.id, post)


def unsentenced(apply: Apply, _: int, message: Unsentenced) -> None:
    apply.add_work(encode(Restore(message.decision, message.user, 0, False)))


def set_limited(apply: Apply, _: int, message: SetLimited) -> None:
    apply.add_work(encode(Limiting(message)))


def limit_account(apply: Apply, work: Limiting) -> None:
    """Limit an account of a flood, or end its limit. One that moderators limited themselves stays limited
    until their decision is undone."""
    user = work.message.user
    account = USERS.get(apply, UserKey(user))
    if account is None or account.state == "deleted" or account.role != "user":
        return
    is_limited = work.message.limited
    limiting = [
        (id, other) for id, other in notices(apply, user) if LIMIT in other.actions and not other.undone_ms
    ]
    for decision, notice in limiting:
        _put(apply, user, decision, notice, replace(notice, limited_before=is_limited))
    if is_limited or not limiting:
        accounts.put(apply, user, account, hiding.limited(account, is_limited))


# --- reads, and the end of an account ------------------------------------------------------------------
def notices(rows: Reader, user: int) -> Iterable[tuple[int, Notice]]:
    """Pairs (id, notice), newest first."""
    for key, notice in NOTICES.scan(rows, user):
        yield key.decision, notice


def find_notice(rows: Reader, user: int, decision: int) -> Notice | None:
    return NOTICES.get(rows, NoticeKey(user, decision))


def removal_of(rows: Reader, author: int, subject: int) -> Notice | None:
    """Return the decision that removed the author's post or comment, if it stands."""
    for _, notice in notices(rows, author):
        removes = not notice.undone_ms and {REMOVE, DELETE} & set(notice.actions)
        if removes and any(item.id == subject for item in notice.items):
            return notice
    return None


def clear(apply: Apply, user: int) -> None:
    """Delete the notices of a deleted account."""
    for key, notice in list(NOTICES.scan(apply, user)):
        _put(apply, user, key.decision, notice, None)


_Functions = dict[type, Callable[..., Any]]
COMMANDS: Final[_Functions] = {
    Decide: decide,
    UndoDecision: undo_decision,
    Appeal: appeal,
    DeleteRemoved: delete_removed,
    accounts.Unsuspend: unsuspend,
}
MESSAGES: Final[_Functions] = {
    EndShared: end_shared,
    HideShared: hide_shared,
    DropShared: drop_later,
    CommentHeld: comment_held,
    ItemReleased: item_released,
    Sentenced: sentenced,
    Unsentenced: unsentenced,
    SetLimited: set_limited,
}
WORK: Final[_Functions] = {
    CarryOut: carry_out,
    Restore: restore,
    DeleteItems: delete_items,
    DropShared: drop_shared,
    Sentence: sentence,
    Limiting: limit_account,
}
