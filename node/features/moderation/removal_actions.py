"""Decisions about one account, and the removal of a single post or comment."""

from node.features.mail.mailer import Mailer
from node.features.moderation import removal_commands
from node.features.moderation.decision_commands import Decide, Decided
from node.features.moderation.decision_messages import Decision, Item
from node.features.moderation.removal_reads import author_name, author_of
from node.runtime.caller import Caller, is_admin
from node.runtime.database import ALL_DESTINATIONS
from node.runtime.site_settings import DAY_MS
from node.social.hiding import REMOVE, RESTORE, SUSPEND
from node.social.keys import SITE_PARTITION
from storage.ids import partition_of


async def remove_content(caller: Caller, kind: str, subject: int, reason: str) -> None:
    """Remove a post or comment. When this returns, it is hidden for everybody, and its author can read the
    reason and appeal. Raises Refused not_found, invalid_field, forbidden."""
    node = caller.node
    with node.database.read() as rows:
        author, username = author_of(rows, kind, subject), author_name(rows, kind, subject)
    if author == caller.user:  # nobody may decide about their own account
        remove = (
            removal_commands.RemovePost if kind == removal_commands.POST else removal_commands.RemoveComment
        )
        command = remove(caller.user, subject, reason)
        await caller.do(partition_of(subject), command, grows=False, delivered_to=ALL_DESTINATIONS)
    else:
        appeal_ms = int(node.settings.moderation.appeal_days * DAY_MS)
        decision = Decision((REMOVE,), (Item(kind, subject),), reason.strip(), caller.user, 0, appeal_ms)
        await send_decision(caller, author, decision)
        await node.database.visible(SITE_PARTITION)
    await caller.audit(f"remove_{kind}", f"{username} {subject}".strip(), reason)


async def send_decision(caller: Caller, user: int, decision: Decision) -> int:
    """Carry out a decision about one account and its content, and return its id. Raises Refused."""
    command = Decide(user, decision, caller.signed is None or is_admin(caller.signed))
    decided = await caller.do(
        partition_of(user), command, Decided, grows=False, delivered_to=ALL_DESTINATIONS
    )
    if SUSPEND in decision.actions:  # nobody reads notifications without signing in
        await caller.node.get(Mailer).notify(user, "suspended", reason=decision.reason)
    elif RESTORE in decision.actions:
        await caller.node.get(Mailer).notify(user, "appeal_granted", reason=decision.reason)
    return decided.decision
