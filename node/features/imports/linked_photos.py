"""Fetches the photos of imported posts from the servers that have them: the leader's part of
`node/features/imports/linked_post_commands.py`.

The addresses come from a file that a user has sent, so only the guarded client calls them. A few photos are
fetched at a time, in turn for all accounts. If a server does not answer, its posts are tried again later, up
to ATTEMPTS_MAX times; the number is forgotten when the node stops.
"""

from collections import Counter
from collections.abc import Awaitable, Callable, Sequence
from itertools import zip_longest
from typing import Final, NamedTuple
from urllib.parse import urlsplit

import msgspec
import trio

from cluster.blob_replication.placement import NotEnoughCopies
from cluster.clock import now_ms
from cluster.partition.commands import Refused
from cluster.replication.waiters import Postponed
from node.features.imports import linked_post_commands
from node.features.imports.linked_post_commands import (
    WAITING,
    ClearLinkedPosts,
    EndLinkedPost,
    LinkedOwnerKey,
)
from node.runtime import supervision
from node.runtime.database import Database
from node.runtime.leader_tasks import LeaderTask
from node.runtime.logs import get_logger
from storage.ids import partition_of
from storage.rows import Reader
from storage.shard import DAMAGE

log = get_logger("archives")

PARALLEL_MAX: Final = 4  # posts at a time; their files are fetched one after the other
OWNER_PARALLEL_MAX: Final = 2  # … of an account
OWNER_POSTS_MAX: Final = 20  # of an account that are read at once
POST_TIMEOUT_S: Final = 1800.0  # for all files of a post
ATTEMPTS_MAX: Final = 4
RETRY_DELAY_MS: Final = 15_000  # before the second attempt; each further one waits eight times as long
CHECK_INTERVAL_S: Final = 3600.0  # for results that have expired
CLUSTER_ERRORS: Final = (Postponed, NotEnoughCopies)


class TryAgain(Exception):
    """The server that has the photos does not answer, or has too much to do. Only the owner of the archive
    may read the whole address, which can contain a secret."""

    def __init__(self, url: str, reason: str) -> None:
        super().__init__(f"{url}: {reason}")
        self.logged = f"{urlsplit(url).hostname}: {reason}"


class Created(NamedTuple):
    post: int  # 0: none
    reason: str  # what failed


class Work(NamedTuple):
    owner: int
    mark: bytes
    request: bytes


class Delay(NamedTuple):
    attempts: int
    until_ms: int


# Fetches the files of a post of this user, and creates it. Raises TryAgain.
Create = Callable[[int, bytes], Awaitable[Created]]


class LinkedPhotos(LeaderTask):
    """Start `run` in the node's nursery; `rows_changed` and `leader_changed` receive the engine's events."""

    WAKING_KIND = LinkedOwnerKey.KIND

    def __init__(self, database: Database, create: Create) -> None:
        self._database = database
        self._create = create
        self._woken = trio.Event()
        self._delays: dict[bytes, Delay] = {}  # by mark
        self._running: dict[bytes, int] = {}  # their owners, by mark

    async def run(self, partitions: Sequence[int]) -> None:
        """Run until cancelled."""
        async with trio.open_nursery() as nursery:
            while True:
                self._woken = trio.Event()
                due, expired = self._due(partitions)
                for work in self._next(due):
                    self._running[work.mark] = work.owner
                    nursery.start_soon(self._carry_out, work)
                for owner in expired:
                    await self._do(owner, ClearLinkedPosts(owner))
                next_ms = min((delay.until_ms for delay in self._delays.values()), default=None)
                delay_s = CHECK_INTERVAL_S if next_ms is None else max(0.1, (next_ms - now_ms()) / 1000)
                with trio.move_on_after(min(delay_s, CHECK_INTERVAL_S)):
                    await self._woken.wait()

    def _next(self, due: list[Work]) -> list[Work]:
        """Return the posts to start now. A slow server must not keep other accounts waiting."""
        owners = Counter(self._running.values())
        chosen: list[Work] = []
        for work in due:
            is_free = work.mark not in self._running and owners[work.owner] < OWNER_PARALLEL_MAX
            if is_free and owners.total() < PARALLEL_MAX:
                owners[work.owner] += 1
                chosen.append(work)
        return chosen

    def _due(self, partitions: Sequence[int]) -> tuple[list[Work], list[int]]:
        """Return the posts to create now, in turn for all accounts, and the accounts with expired results."""
        leads, now = self._database.router.engine.leads, now_ms()
        queues: list[list[Work]] = []
        expired: list[int] = []
        waiting: dict[bytes, Delay] = {}
        with self._database.read() as rows:
            for partition in filter(leads, partitions):
                try:
                    for owner, row in list(linked_post_commands.linked_owners(rows, partition)):
                        if row.until_ms <= now:
                            expired.append(owner)
                        else:
                            queues.append(self._of_owner(rows, owner, now, waiting))
                except DAMAGE as damage:  # `shard_watch` reports it, and has it repaired
                    log.debug("linked_posts_unreadable", partition=partition, reason=str(damage))
        self._delays = waiting  # without those that others lead now
        return [work for turn in zip_longest(*queues) for work in turn if work], expired

    def _of_owner(self, rows: Reader, owner: int, now: int, waiting: dict[bytes, Delay]) -> list[Work]:
        due: list[Work] = []
        after: bytes | None = None
        while some := linked_post_commands.linked_posts(rows, owner, WAITING, after, OWNER_POSTS_MAX):
            after = some[-1][0]
            for mark, post in some:
                delay = self._delays.get(mark)
                if delay is not None:
                    waiting[mark] = delay
                if delay is None or delay.until_ms <= now:
                    due.append(Work(owner, mark, post.request))
            if len(due) >= OWNER_POSTS_MAX or len(some) < OWNER_POSTS_MAX:
                break
        return due

    async def _carry_out(self, work: Work) -> None:
        try:
            if (created := await self._created(work)) is not None:
                await self._do(work.owner, EndLinkedPost(work.owner, work.mark, created.post, created.reason))
        finally:
            del self._running[work.mark]
            self._woken.set()

    async def _created(self, work: Work) -> Created | None:
        """Return the result for a post; None if it is tried again later."""
        try:
            with trio.fail_after(POST_TIMEOUT_S):
                created = await self._create(work.owner, work.request)
        except (TryAgain, trio.TooSlowError, *CLUSTER_ERRORS) as error:
            reason = str(error) or f"the photos did not arrive within {POST_TIMEOUT_S:.0f} s"
            attempts = self._delays.get(work.mark, Delay(0, 0)).attempts
            attempts += not isinstance(error, CLUSTER_ERRORS)
            if attempts < ATTEMPTS_MAX:
                wait_ms = RETRY_DELAY_MS << 3 * max(0, attempts - 1)
                self._delays[work.mark] = Delay(attempts, now_ms() + wait_ms)
                logged = error.logged if isinstance(error, TryAgain) else reason
                log.info("linked_post_postponed", owner=str(work.owner), reason=logged)
                return None
            created = Created(0, reason)
        except Exception as error:  # noqa: BLE001  # only this post fails
            supervision.report("linked post", error, owner=str(work.owner))
            created = Created(0, "the server could not process the photos")
        self._delays.pop(work.mark, None)
        return created

    async def _do(self, owner: int, command: msgspec.Struct) -> None:
        try:
            await self._database.do(partition_of(owner), command, grows=False)
            await self._database.visible(partition_of(owner))
        except (Refused, *CLUSTER_ERRORS) as error:  # the next check tries again
            log.info("linked_post_result_postponed", owner=str(owner), reason=str(error))
