"""Runs the requests of HTTP/2 connections, without a task for each.

Most requests never wait. So one task runs request after request, and it stays with the first one that does
wait. For that case, a second task has been woken before: it runs only once the first one lets it, and goes on
with whatever is left.
"""

from collections import deque
from collections.abc import Awaitable
from time import perf_counter
from typing import Final, Protocol

import trio

JOBS_AT_ONCE_MAX: Final = 16  # then other tasks run
# Handlers that run in a row stay in the processor's caches, which encrypting and writing would clear. So
# responses are written when a job waits, when none is left, or when one ends after this time.
FLUSH_DELAY_S: Final = 0.002
IDLE_MAX: Final = 16  # tasks that are kept for later requests


class Output(Protocol):
    def flush(self) -> None: ...


class Job(Protocol):
    @property
    def connection(self) -> Output:
        """Is flushed after the job, or after some of the next ones (FLUSH_DELAY_S)."""

    def run(self) -> Awaitable[None]:
        """Must not raise."""


class Workers:
    def __init__(self, nursery: trio.Nursery) -> None:
        self._nursery = nursery
        self._jobs: deque[Job] = deque()
        self._idle = trio.lowlevel.ParkingLot()
        self._is_called = False  # a worker is about to look for jobs
        self._unflushed: dict[Output, None] = {}

    def submit(self, job: Job) -> None:
        """Run a job soon. `Load` bounds how many are submitted."""
        self._jobs.append(job)
        self._call()

    def _call(self) -> None:
        if not self._is_called and not self._nursery.cancel_scope.cancel_called:
            self._is_called = True
            if not self._idle.unpark():
                self._nursery.start_soon(self._work)

    async def _work(self) -> None:
        jobs = self._jobs
        while True:
            self._is_called = False
            self._flush()
            due = perf_counter() + FLUSH_DELAY_S
            for _ in range(JOBS_AT_ONCE_MAX):
                if not jobs:
                    break
                job = jobs.popleft()
                if jobs or self._unflushed:
                    self._call()
                await job.run()
                self._unflushed[job.connection] = None
                del job
                if perf_counter() >= due:
                    self._flush()
                    due = perf_counter() + FLUSH_DELAY_S
            self._flush()
            if len(self._idle) >= IDLE_MAX:
                return
            await self._idle.park()

    def _flush(self) -> None:
        if self._unflushed:
            connections, self._unflushed = self._unflushed, {}
            for connection in connections:
                connection.flush()
