"""What admins and members do with announcements. Each action returns when its result can be read, and raises
Problem or Refused."""

from node.features.announcements.commands import Announce, ReadAnnouncement, WithdrawAnnouncement
from node.features.announcements.rows import announcements
from node.runtime.caller import Caller
from node.runtime.problems import Problem
from node.social.keys import SITE_PARTITION


async def announce(caller: Caller, title: str, text: str) -> int:
    caller.require_admin()
    announcement = await caller.do(SITE_PARTITION, Announce(title, text), int)
    await caller.node.database.require_visible(SITE_PARTITION)
    await caller.audit("announce", str(announcement), title)
    return announcement


async def withdraw(caller: Caller, announcement: int) -> None:
    caller.require_admin()
    with caller.node.database.read() as rows:
        title = next((one.title for one in announcements(rows) if one.id == announcement), "")
    await caller.do(SITE_PARTITION, WithdrawAnnouncement(announcement), grows=False)
    await caller.node.database.visible(SITE_PARTITION)
    await caller.audit("withdraw_announcement", str(announcement), title)


async def mark_read(caller: Caller, announcement: int) -> None:
    database = caller.node.database
    await database.require_current(SITE_PARTITION)
    with database.read() as rows:
        present = tuple(known.id for known in announcements(rows))
    if announcement not in present:
        raise Problem("not_found", f"there is no announcement {announcement}")
    await caller.do(caller.home, ReadAnnouncement(caller.user, announcement, present), grows=False)
    await database.visible(caller.home)
