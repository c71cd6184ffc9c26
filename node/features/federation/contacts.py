"""What this node has lately received from each server, for admins."""

from collections import OrderedDict
from collections.abc import Callable
from dataclasses import dataclass
from typing import Final

from cluster.clock import now_ms

SERVERS_KEPT: Final = 10_000
REASON_MAX: Final = 300  # characters


@dataclass
class Contact:
    activities: int = 0  # since the node started
    received_ms: int = 0
    dropped_ms: int = 0
    dropped_reason: str = ""


class Contacts:
    def __init__(self) -> None:
        self.by_host: OrderedDict[str, Contact] = OrderedDict()
        self.listeners: list[Callable[[str], None]] = []  # get the host of each verified activity

    def received(self, host: str) -> None:
        contact = self.by_host.setdefault(host, Contact())
        contact.activities += 1
        contact.received_ms = now_ms()
        self.by_host.move_to_end(host)
        if len(self.by_host) > SERVERS_KEPT:
            self.by_host.popitem(last=False)
        for listener in self.listeners:
            listener(host)

    def dropped(self, host: str, reason: str) -> None:
        if contact := self.by_host.get(host):
            contact.dropped_ms, contact.dropped_reason = now_ms(), reason[:REASON_MAX]
