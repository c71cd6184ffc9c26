"""Shares with the other nodes how each server has answered, in few writes."""

from collections.abc import Iterable
from itertools import islice
from typing import Final

import trio

from cluster.clock import now_ms
from node.features.federation.delivery.reads import status_of
from node.features.federation.delivery_commands import (
    CHANGES_MAX,
    NO_STATUS,
    SERVER_STATUSES,
    SaveStatuses,
    ServerStatus,
)
from node.runtime.node import Node
from node.social.keys import SITE_PARTITION
from node.social.validation import DAY_MS

SAVE_S: Final = 0.5  # in which news are collected
PRECISION_MS: Final = 60_000  # a success or failure that only repeats the last one is saved so often
FORGOTTEN_MS: Final = 90 * DAY_MS  # without an attempt; a server that was given up gets a new chance then


class Statuses:
    def __init__(self, node: Node) -> None:
        self._node = node
        self._unsaved: dict[str, ServerStatus] = {}
        self._noted = trio.Event()
        self._swept_ms = 0

    def of(self, hosts: Iterable[str]) -> list[tuple[str, ServerStatus]]:
        with self._node.database.read() as rows:
            return [
                (host, status_of(rows, host).merged(self._unsaved.get(host, NO_STATUS))) for host in hosts
            ]

    def note(self, host: str, status: ServerStatus) -> None:
        ((_, before),) = self.of((host,))
        after = before.merged(status)
        is_later = _latest_ms(after) >= _latest_ms(before) + PRECISION_MS
        if is_later or _gist(after) != _gist(before):
            self._unsaved[host] = after
            self._noted.set()

    async def run(self) -> None:
        database = self._node.database
        while True:
            if not self._unsaved:
                self._noted = trio.Event()
                await self._noted.wait()
            await trio.sleep(SAVE_S)
            news = [
                *islice(self._unsaved.items(), CHANGES_MAX),
                *((host, None) for host in self._forgotten()),
            ]
            await database.do(SITE_PARTITION, SaveStatuses(tuple(news[:CHANGES_MAX])), grows=False)
            await database.visible(SITE_PARTITION)
            for host, status in news:
                if status is not None and self._unsaved[host] is status:
                    del self._unsaved[host]

    def _forgotten(self) -> list[str]:
        """Once a day, return the servers whose status is too old."""
        now = now_ms()
        if now - self._swept_ms < DAY_MS:
            return []
        self._swept_ms = now
        with self._node.database.read() as rows:
            statuses = SERVER_STATUSES.scan(rows, SITE_PARTITION)
            old = [key.host for key, status in statuses if _latest_ms(status) < now - FORGOTTEN_MS]
        return [host for host in old if host not in self._unsaved]


def _latest_ms(status: ServerStatus) -> int:
    return max(status.delivered_ms, status.failed_ms)


def _gist(status: ServerStatus) -> tuple[object, ...]:
    return status.reason, status.failing_ms, status.is_given_up, status.delivered_ms > status.failed_ms
