"""Approves and rejects sign-ups."""

from cluster.partition.commands import Refused
from node.features.accounts import waiting_account_commands
from node.features.accounts.waiting_account_commands import DecideApplication
from node.features.mail.mailer import Mailer
from node.runtime.caller import Caller
from node.runtime.problems import Problem
from node.social.keys import UserKey
from node.social.records import USERS
from storage.ids import IdError, parse_id, partition_of


async def decide_applicants(
    caller: Caller, user_ids: tuple[str, ...], *, approve: bool, reason: str = ""
) -> tuple[str, ...]:
    """Approve or reject applicants. Returns those for whom nobody else has decided."""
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
    names = [accounts[UserKey(user)].username for user in decided if UserKey(user) in accounts]
    await caller.audit("approve_applications" if approve else "reject_applications", ", ".join(names), reason)
    return tuple(map(str, decided))
