"""How admins suspend an account without a case, and end any suspension. The actions raise Refused."""

from cluster.partition.commands import Refused
from node.features.accounts.commands import Suspend, Unsuspend
from node.features.mail.mailer import Mailer
from node.features.moderation import case_commands, decision_log_commands
from node.features.moderation.decision_actions import appeal_ms
from node.features.moderation.decision_commands import Decide, Decided, UndoDecision, notices
from node.features.moderation.decision_messages import NO_REASON, Decision, Item
from node.features.moderation.reads import username
from node.features.moderation.suspension_commands import DecideSuspension, find_suspension
from node.runtime.caller import Caller
from node.runtime.database import ALL_DESTINATIONS
from node.social.feature_levels import Level
from node.social.findings import DECISION
from node.social.hiding import RESTORE, SUSPEND
from node.social.people import is_suspended
from node.social.visibility import user_not_found
from storage.ids import partition_of
from storage.rows import Reader


async def suspend_account(caller: Caller, user: int, reason: str = "") -> None:
    """Hide an account and end its sessions. Repeating it changes nothing; another reason is a conflict."""
    caller.require_admin()
    node, home, reason = caller.node, partition_of(user), reason.strip()
    was_suspended = await _is_suspended(caller, user)
    with node.database.read() as rows:
        standing, name = find_suspension(rows, user), username(rows, user)
    if standing and reason and reason != standing[1].reason:
        raise Refused("conflict", "this account is suspended already; end that to give another reason")
    if standing or (was_suspended and not reason):
        caller.note.is_change = False
        return
    if node.database.level < Level.MODERATION and not reason:
        await caller.do(home, Suspend(user), grows=False)
    else:
        content = Decision((SUSPEND,), (), reason or NO_REASON, caller.user, 0, appeal_ms(node))
        command = (
            DecideSuspension(user, content.reason, content.by, content.appeal_ms)
            if was_suspended or node.database.level >= Level.VERSION_1_1
            else Decide(user, content, as_admin=True)
        )
        await caller.do(home, command, Decided, grows=False, delivered_to=ALL_DESTINATIONS)
    await node.get(Mailer).notify(user, "suspended" if reason else "suspended_without_reason", reason=reason)
    await caller.audit("suspend", name)


async def unsuspend_account(caller: Caller, user: int) -> None:
    """End a suspension, and grant the appeals that ask for nothing else. Repeating it completes a request
    that was interrupted."""
    caller.require_admin()
    database, home = caller.node.database, partition_of(user)
    was_suspended = await _is_suspended(caller, user)
    await caller.do(home, Unsuspend(user, notifies=True), grows=False)
    await database.require_visible(home)
    with database.read() as rows:
        name = username(rows, user)
        spent = [entry for entry in notices(rows, user) if entry[1].is_spent and user != caller.user]
    await caller.audit("unsuspend", name)
    if was_suspended:
        await caller.node.get(Mailer).notify(user, "unsuspended")
    for decision, notice in spent:
        if notice.appealed_ms and not notice.answer:
            grant = Decision((RESTORE,), (Item(DECISION, decision),), NO_REASON, caller.user, 0, 0)
            command = Decide(user, grant, as_admin=True)
            await caller.do(home, command, Decided, retry=None, grows=False, delivered_to=ALL_DESTINATIONS)
        elif not notice.undone_ms:
            with database.read() as rows:
                if _reopens_case(rows, decision):
                    continue
            undo = UndoDecision(user, decision, caller.user, as_admin=True)
            await caller.do(home, undo, retry=None, grows=False, delivered_to=ALL_DESTINATIONS)


async def _is_suspended(caller: Caller, user: int) -> bool:
    if partition_of(user) >= caller.node.partitions:
        raise user_not_found(user)
    await caller.node.database.require_current(partition_of(user))
    with caller.node.database.read() as rows:
        return is_suspended(rows, user)


def _reopens_case(rows: Reader, decision: int) -> bool:
    """Return whether undoing a decision would put a case back into the queue."""
    logged = decision_log_commands.find(rows, decision)
    if logged is None:
        return False
    case = case_commands.find(rows, logged.case)
    return not logged.user or (case is not None and (logged.items > 0 or case.kind != case_commands.ACCOUNT))
