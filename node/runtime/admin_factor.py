"""The site's setting that admins and moderators need a second factor."""

from typing import Final

from cluster.members import meta
from cluster.members.meta_rows import SETTINGS, SettingKey
from cluster.partition.keys import META_PARTITION
from node.runtime.node import Node, ReadNode
from node.runtime.problems import Problem
from node.social import session_details
from node.social.feature_levels import Level
from node.social.people import Signed
from storage.rows import Reader

_SETTING: Final = "site.admin_second_factor"
_ON: Final = "1"


def is_required(rows: Reader) -> bool:
    row = SETTINGS.get(rows, SettingKey(META_PARTITION, _SETTING))
    return row is not None and row.value == _ON


def check_factor(node: ReadNode, signed: Signed) -> None:
    """Raises Problem admin_second_factor if the site requires a second factor, and this session was opened
    without one."""
    with node.database.read() as rows:
        if is_required(rows) and not session_details.read(rows, signed.user, signed.session).second_factor:
            detail = "this site requires a second factor from admins: set one up, then sign in with it"
            raise Problem("admin_second_factor", detail)


async def require(node: Node, signed: Signed | None, *, is_on: bool) -> None:
    """Change the setting. Admins must have a second factor themselves, so that they do not lock themselves
    out. Raises Problem admin_second_factor, conflict."""
    if node.engine.level < Level.MODERATION:
        raise Problem("conflict", "all nodes must be upgraded first")
    if is_on and signed is not None:
        with node.database.read() as rows:
            if not session_details.read(rows, signed.user, signed.session).second_factor:
                detail = "first set up a second factor for yourself, and sign in with it"
                raise Problem("admin_second_factor", detail)
    command = meta.encode(meta.SetSetting(_SETTING, _ON if is_on else ""))
    await node.database.router.execute(META_PARTITION, command, grows=False)
    await node.database.visible(META_PARTITION)
