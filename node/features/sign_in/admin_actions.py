"""What admins change about signing in."""

from cluster.members import meta
from cluster.partition.keys import META_PARTITION
from node.runtime import admin_factor
from node.runtime.caller import Caller
from node.runtime.problems import Problem
from node.social import session_details


async def require_admin_factor(caller: Caller, *, is_on: bool) -> None:
    """Set whether admins and moderators need a second factor. The caller must have one, so that they do not
    lock themselves out. Raises Problem admin_second_factor."""
    caller.require_admin()
    database = caller.node.database
    if is_on and not caller.is_operator:
        with database.read() as rows:
            if not session_details.read(rows, caller.user, caller.session.session).second_factor:
                detail = "first set up a second factor for yourself, and sign in with it"
                raise Problem("admin_second_factor", detail)
    with database.read() as rows:
        was_on = admin_factor.is_required(rows)
    command = meta.encode(meta.SetSetting(admin_factor.SETTING, admin_factor.ON if is_on else ""))
    await database.router.execute(META_PARTITION, command, grows=False)
    await database.visible(META_PARTITION)
    await caller.audit_if(is_on != was_on, "change_rules", "admin_second_factor", "on" if is_on else "off")
