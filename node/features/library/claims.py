"""Lets one request of a node at a time choose an upload for a photo.

An unused upload looks free until its album has it. Two requests at once would both take it, and their albums
would share its texts.
"""

from collections.abc import AsyncIterator, Iterable
from contextlib import asynccontextmanager

import trio


class PhotoClaims:
    def __init__(self) -> None:
        self._releases: dict[tuple[int, int], trio.Event] = {}  # by user and medium

    @asynccontextmanager
    async def hold(self, user: int, media: Iterable[int]) -> AsyncIterator[None]:
        """Wait until all these photos are free. Taking them together rules out a deadlock."""
        keys = {(user, media_id) for media_id in media}
        while taken := keys & self._releases.keys():
            await self._releases[taken.pop()].wait()
        release = trio.Event()
        self._releases |= dict.fromkeys(keys, release)
        try:
            yield
        finally:
            for key in keys:
                del self._releases[key]
            release.set()
