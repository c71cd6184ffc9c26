"""Knows by gossip which nodes of a cluster have the model. A change takes a few seconds to arrive."""

import os
from collections.abc import Callable
from pathlib import Path
from typing import Final

import msgspec

from cluster.members import meta_rows
from node.features.picture_search.model.files import MANIFEST, installed_model, model_folder
from node.membership.reachability import Reachability
from node.runtime.logs import get_logger
from node.runtime.node import Node
from node.social.feature_levels import Level

log = get_logger("picture_search")

MARKER: Final = "cache/picture-model-on-peer"  # for reader processes, which get no gossip


class NodeWithoutModel(msgspec.Struct, frozen=True):
    node_id: str
    address: str  # host:port for its peers


class Installations:
    def __init__(self, node: Node) -> None:
        self._node = node
        self._manifest = str(model_folder(node.data) / MANIFEST)
        self._describe = node.get(Reachability).description
        self._is_marked: bool | None = None

    def is_here(self) -> bool:
        return installed_model(self._node.data) is not None

    def is_anywhere(self) -> bool:
        """Return whether the site has a picture search. This is quick enough for each page."""
        return self.check_peers() or os.access(self._manifest, os.R_OK)

    def check_peers(self) -> bool:
        """Return whether another member has the model, and note that for reader processes."""
        is_on_peer = any(map(self._has_model, self._node.engine.peers))
        if is_on_peer != self._is_marked:
            self._is_marked, marker = is_on_peer, self._node.data / MARKER
            try:
                if is_on_peer:
                    marker.touch()
                else:
                    marker.unlink(missing_ok=True)
            except OSError as error:
                log.warning("picture_model_not_noted", reason=str(error))
        return is_on_peer

    def lacking(self) -> tuple[NodeWithoutModel, ...]:
        """Return the members that are known to lack the model; none on a single node."""
        with self._node.database.read() as rows:
            addresses = meta_rows.addresses(rows)
        return tuple(
            NodeWithoutModel(member.hex(), address)
            for member, address in addresses.items()
            if self._has_model(member) is False
        )

    def _has_model(self, member: bytes) -> bool | None:
        """Return None if that is unknown."""
        if member == self._node.engine.me:
            return self.is_here()
        if (description := self._describe(member)) is None:
            return None
        return description.level >= Level.VERSION_1_2 and description.has_picture_model


def check_for_readers(data: Path) -> Callable[[], bool]:
    """Return the counterpart of `Installations.is_anywhere` for a reader process."""
    manifest, marker = str(model_folder(data) / MANIFEST), str(data / MARKER)
    return lambda: os.access(manifest, os.R_OK) or os.access(marker, os.F_OK)
