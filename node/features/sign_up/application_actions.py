"""Approves and rejects sign-ups."""

import msgspec

from cluster.partition.commands import Refused
from node.features.accounts import waiting_account_commands
from node.features.accounts.waiting_account_commands import DecideApplication
from node.features.mail.mailer import Mailer
from node.runtime.caller import Caller
from node.runtime.node import Node
from node.runtime.problems import Problem
from node.social.keys import UserKey
from node.social.records import USERS
from storage.ids import IdError, parse_id, partition_of


class Decided(msgspec.Struct, frozen=True, omit_defaults=True):
    user_ids: tuple[str, ...]  # without those that did not wait for a decision any more
    # Those others, by the reason:
    already_approved: tuple[str, ...] = ()
    already_rejected: tuple[str, ...] = ()
    not_found: tuple[str, ...] = ()  # deleted, or never an applicant


async def decide_applicants(
    caller: Caller, user_ids: tuple[str, ...], *, approve: bool, reason: str = ""
) -> Decided:
    """Approve or reject those of the applicants for whom nobody else has decided."""
    caller.require_admin(moderators=True)
    node = caller.node
    try:
        users = list(dict.fromkeys(map(parse_id, user_ids)))
    except IdError as error:
        raise Problem("invalid_field", f"user_ids: {error}") from None
    with node.database.read() as rows:
        accounts = USERS.get_many(rows, [UserKey(user) for user in users])
        waiting = {user: waiting_account_commands.find(rows, user) for user in users}
    decided = []
    for user in users:
        try:
            command = DecideApplication(user, approve, reason, notifies=True)
            await caller.do(partition_of(user), command, grows=False)
        except Refused as refusal:
            if refusal.code not in ("not_found", "conflict"):
                raise
            continue
        decided.append(user)
        if (application := waiting[user]) is not None:
            name = "approved" if approve else "rejected"
            await node.get(Mailer).answer_application(
                user, application.email, application.language, name, reason=reason
            )
    await node.database.visible(*{partition_of(user) for user in decided})
    caller.note.is_change = False  # only decisions are logged
    if decided:
        names = [accounts[UserKey(user)].username for user in decided if UserKey(user) in accounts]
        event = "approve_applications" if approve else "reject_applications"
        await caller.audit(event, ", ".join(names), reason)
    skipped = await _why_skipped(node, [user for user in users if user not in decided])
    return Decided(tuple(map(str, decided)), **skipped)


async def _why_skipped(node: Node, users: list[int]) -> dict[str, tuple[str, ...]]:
    """Return the ids by the fields of `Decided`."""
    skipped: dict[str, tuple[str, ...]] = {}
    if partitions := {partition_of(user) for user in users if partition_of(user) < node.partitions}:
        await node.database.require_current(*partitions)
    with node.database.read() as rows:
        for user in users:
            account, waiting = USERS.get(rows, UserKey(user)), waiting_account_commands.find(rows, user)
            if waiting is not None:
                why = "already_rejected" if waiting.rejected_ms else "not_found"
            else:
                why = "not_found" if account is None or account.state == "deleted" else "already_approved"
            skipped[why] = (*skipped.get(why, ()), str(user))
    return skipped
