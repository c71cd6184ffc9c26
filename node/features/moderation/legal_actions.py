"""What admins do about legal duties: holds, and how long data is stored. Each action writes to the audit log,
and raises Refused."""

from cluster.clock import now_ms
from node.features.moderation import legal_hold_commands
from node.features.moderation.legal_hold_commands import EndHold, HoldContent
from node.features.moderation.reads import author_to_hold, username
from node.runtime.caller import Caller
from node.runtime.database import ALL_DESTINATIONS
from node.runtime.site_settings import DAY_MS, SiteChanges
from node.social.keys import SITE_PARTITION


async def hold_content(caller: Caller, kind: str, subject: int, reason: str, days: float | None) -> int:
    """Keep a post, a comment or an account for some days, or until an admin ends the hold. Return the hold's
    id. When this returns, nothing can be lost any more."""
    caller.require_admin()
    node = caller.node
    with node.database.read() as rows:
        author = author_to_hold(rows, kind, subject)
        name = username(rows, author)
    until_ms = now_ms() + int(days * DAY_MS) if days else 0
    command = HoldContent(kind, subject, author, name, reason.strip(), caller.user, until_ms, node.partitions)
    hold_id = await caller.do(SITE_PARTITION, command, int, delivered_to=ALL_DESTINATIONS)
    await caller.audit("hold_content", name, f"{kind} {subject}: {reason}")
    await node.database.require_visible(SITE_PARTITION)
    return hold_id


async def end_hold(caller: Caller, hold_id: int) -> None:
    """End a hold. What its author has deleted meanwhile is deleted for good."""
    caller.require_admin()
    with caller.node.database.read() as rows:
        hold = legal_hold_commands.find(rows, hold_id)
    await caller.do(SITE_PARTITION, EndHold(hold_id), grows=False)
    await caller.audit("end_hold", hold.username if hold else "", f"hold {hold_id}")
    await caller.node.database.visible(SITE_PARTITION)


async def change_retention(caller: Caller, changes: SiteChanges) -> None:
    caller.require_admin()
    names = await caller.node.site.change(changes, caller.user)
    await caller.audit_if(bool(names), "change_site", ", ".join(names))
