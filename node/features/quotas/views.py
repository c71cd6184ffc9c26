"""An account's space, as the API and the page show it."""

from cluster.clock import now_ms
from node.features.quotas.reads import AccountSpace, account_space
from node.runtime.node import ReadNode
from node.social.space_claims import quota_of
from storage.rows import Reader


def view_space(node: ReadNode, rows: Reader, user: int) -> AccountSpace:
    return account_space(rows, user, quota_of(rows, user, node.settings.media.account_bytes_max), now_ms())
