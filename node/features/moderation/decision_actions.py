"""What moderators do: deciding about cases and content, undoing decisions, and opening cases about groups.

Each action writes to the audit log, and raises Refused or Problem. When it returns, posts are hidden and the
queue is up to date. Nobody decides about their own account.
"""

from collections.abc import Sequence
from typing import NamedTuple

import msgspec

from cluster.partition.commands import Refused
from node.features.mail.mailer import Mailer
from node.features.moderation import case_commands, decision_log_commands
from node.features.moderation.account_group_commands import ADDED_MAX, MakeGroup
from node.features.moderation.decision_commands import Decide, Decided, UndoDecision, find_notice
from node.features.moderation.decision_log_commands import DecideGroup, Logged, UndoLogged
from node.features.moderation.decision_messages import OF_ACCOUNT, Decision, Item
from node.features.moderation.groups import members_of
from node.features.moderation.reads import author_name, author_of, case_name, concerns, require_case, username
from node.features.moderation.removal_commands import RemoveComment, RemovePost
from node.features.topics.service import Topics
from node.features.topics.state.rows import OWN_TOPICS, OwnTopicKey, find_topic, topic_not_found
from node.features.topics.state.topics import check_name
from node.runtime.caller import Caller, is_admin
from node.runtime.database import ALL_DESTINATIONS
from node.runtime.node import Node
from node.runtime.problems import Problem
from node.runtime.site_settings import DAY_MS
from node.social.feature_levels import Level
from node.social.findings import ALBUM, COMMENT, DECISION, EVENT, MESSAGE, POST, TOPIC
from node.social.hiding import DELETE, DISMISS, HIDE, REMOVE, RESTORE, SENSITIVE, SUSPEND
from node.social.keys import SITE_PARTITION, UserKey
from node.social.people import is_suspended
from node.social.records import USERS
from storage.ids import partition_of, time_of
from storage.rows import Reader


class Ruling(NamedTuple):
    """What a moderator has chosen to do."""

    actions: tuple[str, ...]
    reason: str  # the person reads it


class AdminNeeded(Problem):
    """A moderator tried to end a suspension that only admins may end."""


def acts_as_admin(caller: Caller) -> bool:
    """Return whether the caller is an admin, or the operator on the node's own machine."""
    return caller.is_operator or is_admin(caller.signed)


def needs_admin(caller: Caller, rows: Reader, user: int, decision_id: int) -> bool:
    """Return whether the caller is only a moderator, and the decision a suspension that an admin made without
    a case. The account's partition cannot check this: only the log tells it from a decision about a group."""
    notice = find_notice(rows, user, decision_id) if user and not acts_as_admin(caller) else None
    if notice is None or not notice.suspends or notice.items:
        return False
    logged = decision_log_commands.find(rows, decision_id)
    if logged is None:  # the site's partition mints the decisions about groups
        return partition_of(decision_id) == partition_of(user)
    return bool(logged.user) and not logged.items


async def _check_may_undo(caller: Caller, user: int, decision_id: int) -> None:
    await caller.node.database.require_current(partition_of(user))
    with caller.node.database.read() as rows:
        if needs_admin(caller, rows, user, decision_id):
            raise AdminNeeded("forbidden", "only admins end a suspension that an admin made without a case")


def appeal_ms(node: Node) -> int:
    """Return how long a new decision can be appealed."""
    return int(node.settings.moderation.appeal_days * DAY_MS)


# --- cases ---------------------------------------------------------------------------------------------
async def log_look(caller: Caller, case_id: int) -> None:
    """Log that the caller has seen a case, because cases show what private accounts posted."""
    caller.require_admin(moderators=True)
    with caller.node.database.read() as rows:
        name = case_name(rows, require_case(rows, case_id))
    await caller.audit("show_case", name, f"case {case_id}")


async def open_group_case(caller: Caller, kind: str, account: int) -> int:
    """Open one case about all accounts of a group, and return its id."""
    caller.require_admin(moderators=True)
    database = caller.node.database
    with database.read() as rows:
        members, name = members_of(rows, kind, account), username(rows, account)
    if not members:
        raise Problem("not_found", "there are no such accounts")
    case_id = 0
    for start in range(0, len(members), ADDED_MAX):
        command = MakeGroup(kind, account, tuple(members[start : start + ADDED_MAX]), case_id)
        case_id = await caller.do(SITE_PARTITION, command, int, grows=False)
    await caller.audit("make_group", name, f"{kind}: {len(members)} accounts")
    await database.require_visible(SITE_PARTITION)
    return case_id


async def decide_case(
    caller: Caller, case_id: int, ruling: Ruling, item_ids: Sequence[int] | None = None
) -> tuple[int, Logged]:
    """Decide about these items of a case, or about all open ones. Return the decision's id and log entry."""
    caller.require_admin(moderators=True)
    with caller.node.database.read() as rows:
        case = require_case(rows, case_id)
        if case_commands.is_about(rows, case_id, case, caller.user):
            raise Refused("forbidden", "nobody decides about their own account")
        items = _choose_items(rows, case_id, ruling, item_ids)
        name = case_name(rows, case)
    decision = _decision(caller, ruling, items, case_id)
    if case.kind == case_commands.ACCOUNT:
        if case.state == case_commands.DECIDED and not items:
            raise Problem("conflict", "somebody has decided this case already")
        if RESTORE in ruling.actions:
            for item in items:
                await _check_may_undo(caller, case.account, item.id)
        return await _decide_account(caller, "decide_case", case.account, decision)
    command = DecideGroup(decision, acts_as_admin(caller))
    decision_id = await caller.do(SITE_PARTITION, command, int, grows=False, delivered_to=ALL_DESTINATIONS)
    await caller.audit("decide_case", name, " ".join(ruling.actions))
    return await _log_entry(caller, decision_id, decision, 0, case.members)


def _choose_items(
    rows: Reader, case_id: int, ruling: Ruling, item_ids: Sequence[int] | None
) -> tuple[Item, ...]:
    """Return the items that the decision is about. Appeals are answered separately: only `restore` grants
    them, and other actions answer them if there is nothing else. Raises Problem invalid_field."""
    known = dict(case_commands.items(rows, case_id))
    if item_ids is None:
        item_ids = [item_id for item_id, item in known.items() if not item.decision]
    elif missing := [item_id for item_id in item_ids if item_id not in known]:
        raise Problem("invalid_field", f"items: {missing[0]} is not in this case")
    chosen = [Item(known[item_id].kind, item_id) for item_id in dict.fromkeys(item_ids)]
    appeals = tuple(item for item in chosen if item.kind == DECISION)
    if RESTORE in ruling.actions:
        if not appeals:
            raise Problem("invalid_field", "actions: there is no appeal that restore could grant")
        return appeals
    return tuple(item for item in chosen if item.kind != DECISION) or appeals


# --- what nobody reported ------------------------------------------------------------------------------
async def decide_directly(caller: Caller, kind: str, subject: int, ruling: Ruling) -> tuple[int, Logged]:
    """Decide about a post, comment, account, event or album. Return the decision's id and log entry."""
    caller.require_admin(moderators=True)
    with caller.node.database.read() as rows:
        author = author_of(rows, kind, subject)
    decision = _decision(caller, ruling, (Item(kind, subject),))
    named = f" {kind} {subject}" if kind in (EVENT, ALBUM) else ""
    return await _decide_account(caller, "decide_directly", author, decision, named)


async def delete_topic(caller: Caller, name: str, ruling: Ruling) -> tuple[int, Logged]:
    """Delete a user's topic, whoever may read it. Return the decision's id and log entry."""
    caller.require_admin(moderators=True)
    if not set(ruling.actions) <= {DELETE, *OF_ACCOUNT}:
        raise Refused("invalid_field", f"actions: a topic can only be deleted, with {DELETE}")
    check_name(name)
    with caller.node.database.read() as rows:
        topic_id, topic = find_topic(rows, caller.node.get(Topics).home(name), name) or (0, None)
        if topic is None or not OWN_TOPICS.has(rows, OwnTopicKey(topic.owner, topic_id)):
            raise topic_not_found(name)
    decision = _decision(caller, ruling, (Item(TOPIC, topic_id),))
    return await _decide_account(caller, "decide_directly", topic.owner, decision, f" {TOPIC} {name}")


async def remove_content(caller: Caller, kind: str, subject: int, reason: str) -> None:
    """Remove a post or comment, also the caller's own. Its author can read the reason and appeal."""
    caller.require_admin(moderators=True)
    database = caller.node.database
    with database.read() as rows:
        author, name = author_of(rows, kind, subject), author_name(rows, kind, subject)
    if author == caller.user:  # nobody may decide about their own account
        command = (RemovePost if kind == POST else RemoveComment)(caller.user, subject, reason)
        await caller.do(partition_of(subject), command, grows=False, delivered_to=ALL_DESTINATIONS)
    else:
        await _send(caller, author, _decision(caller, Ruling((REMOVE,), reason), (Item(kind, subject),)))
        await database.visible(SITE_PARTITION)
    await caller.audit(f"remove_{kind}", f"{name} {subject}".strip(), reason)


# --- decisions -----------------------------------------------------------------------------------------
async def undo_decision(caller: Caller, decision_id: int) -> Logged:
    """Undo a decision, so that its case is open again, and return its log entry."""
    caller.require_admin(moderators=True)
    database = caller.node.database
    with database.read() as rows:
        logged = decision_log_commands.find(rows, decision_id)
        if logged is None:
            raise Problem("not_found", f"there is no decision {decision_id}")
        if concerns(rows, logged, caller.user):
            raise Refused("forbidden", "nobody decides about their own account")
        name = username(rows, logged.user)
    if logged.user:
        await _check_may_undo(caller, logged.user, decision_id)
    with database.read() as rows:
        notice = find_notice(rows, logged.user, decision_id) if logged.user else None
    command: msgspec.Struct
    if notice is not None or (logged.actions != (DISMISS,) and logged.user):
        home = partition_of(logged.user)
        command = UndoDecision(logged.user, decision_id, caller.user, acts_as_admin(caller), notifies=True)
    else:
        home, command = SITE_PARTITION, UndoLogged(decision_id, caller.user)
    await caller.do(home, command, grows=False, delivered_to=ALL_DESTINATIONS)
    await caller.audit("undo_decision", name, str(decision_id))
    if notice is not None and notice.suspends and not await _stays_suspended(caller, logged.user):
        await caller.node.get(Mailer).notify(logged.user, "unsuspended")
    await database.visible(SITE_PARTITION)
    with database.read() as rows:
        return decision_log_commands.find(rows, decision_id) or logged


def _decision(caller: Caller, ruling: Ruling, items: tuple[Item, ...], case_id: int = 0) -> Decision:
    actions = ruling.actions
    if SENSITIVE in actions and items and all(item.kind == ALBUM for item in items):
        raise Refused("invalid_field", "actions: an album cannot be marked as sensitive; mark its photos")
    if {HIDE, REMOVE} & set(actions) and any(item.kind in (ALBUM, EVENT) for item in items):
        caller.node.database.require_level(Level.VERSION_1_4)  # Older nodes would delete it.
    if SENSITIVE in actions and items and not any(item.kind in (POST, COMMENT, MESSAGE) for item in items):
        raise Refused(
            "invalid_field", "actions: only posts, comments and messages can be marked as sensitive"
        )
    return Decision(actions, items, ruling.reason.strip(), caller.user, case_id, appeal_ms(caller.node))


async def _decide_account(
    caller: Caller, event: str, user: int, decision: Decision, named: str = ""
) -> tuple[int, Logged]:
    """`named` ends the detail in the audit log, because nothing else names a deleted event or topic."""
    with caller.node.database.read() as rows:
        account = USERS.get(rows, UserKey(user))
    decision_id = await _send(caller, user, decision)
    await caller.audit(
        event, account.username if account else str(user), " ".join(decision.actions) + named
    )
    return await _log_entry(caller, decision_id, decision, user, 1)


async def _send(caller: Caller, user: int, decision: Decision) -> int:
    """Carry out a decision about one account and its content, and return its id."""
    shared = (item.id for item in decision.items if item.kind in (ALBUM, EVENT))
    if any(partition_of(shared_id) >= caller.node.partitions for shared_id in shared):
        raise Refused("not_found", "items: a post is not by this account")
    command = Decide(user, decision, acts_as_admin(caller))
    decided = await caller.do(
        partition_of(user), command, Decided, grows=False, delivered_to=ALL_DESTINATIONS
    )
    if SUSPEND in decision.actions:  # nobody reads notifications without signing in
        await caller.node.get(Mailer).notify(user, "suspended", reason=decision.reason)
    elif RESTORE in decision.actions:
        await caller.node.get(Mailer).notify(user, "appeal_granted", reason=decision.reason)
    elif any(item.kind == DECISION for item in decision.items) and await _stays_suspended(caller, user):
        await caller.node.get(Mailer).notify(user, "appeal_rejected", reason=decision.reason)
    return decided.decision


async def _stays_suspended(caller: Caller, user: int) -> bool:
    await caller.node.database.visible(partition_of(user))
    with caller.node.database.read() as rows:
        return is_suspended(rows, user)


async def _log_entry(
    caller: Caller, decision_id: int, decision: Decision, user: int, accounts: int
) -> tuple[int, Logged]:
    await caller.node.database.visible(SITE_PARTITION)
    with caller.node.database.read() as rows:
        logged = decision_log_commands.find(rows, decision_id)
    return decision_id, logged or Logged(  # its message may still be on its way
        decision.case, user, accounts, decision.actions, len(decision.items), decision.reason, decision.by,
        time_of(decision_id), 0, 0,
    )  # fmt: skip
