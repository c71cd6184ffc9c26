"""The modules that handlers need only when an admin calls them."""

from typing import TYPE_CHECKING

from cluster.late_imports import LateModule

if TYPE_CHECKING:
    from node.features.federation.admin import actions, checking
else:
    actions = LateModule("node.features.federation.admin.actions")
    checking = LateModule("node.features.federation.admin.checking")

__all__ = ["actions", "checking"]
