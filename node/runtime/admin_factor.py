"""The site's setting that admins and moderators need a second factor."""

from typing import Final

from cluster.members.meta_rows import SETTINGS, SettingKey
from cluster.partition.keys import META_PARTITION
from node.runtime.node import ReadNode
from node.runtime.problems import Problem
from node.social import session_details
from node.social.people import Signed
from storage.rows import Reader

SETTING: Final = "site.admin_second_factor"
ON: Final = "1"


def is_required(rows: Reader) -> bool:
    row = SETTINGS.get(rows, SettingKey(META_PARTITION, SETTING))
    return row is not None and row.value == ON


def check_factor(node: ReadNode, signed: Signed) -> None:
    """Raises Problem admin_second_factor if the site requires a second factor, and this session was opened
    without one."""
    with node.database.read() as rows:
        if is_required(rows) and not session_details.read(rows, signed.user, signed.session).second_factor:
            detail = "this site requires a second factor from admins: set one up, then sign in with it"
            raise Problem("admin_second_factor", detail)
