"""Processes items several at a time, with regular pauses in which an async generator can report progress."""

from collections import deque
from collections.abc import Awaitable, Callable, Generator, Iterable, Iterator
from concurrent.futures import Future, ThreadPoolExecutor
from typing import Final

import trio

STREAMS: Final = 8  # enough to keep a disk or a network busy; each needs a few MiB
# Between two reports, all streams end. With a longer interval, less time is lost by waiting for the last one.
REPORT_INTERVAL_S: Final = 3.0


class Items[T]:
    """Items to be processed. Processing an item may add others, which are next."""

    def __init__(self, source: Iterable[T]) -> None:
        self._source: Iterator[T] = iter(source)
        self._added: deque[T] = deque()
        self._taking = trio.Lock()  # the source may wait for rows of other nodes

    def add(self, items: Iterable[T]) -> None:
        self._added.extend(items)

    async def take(self) -> T | None:
        """Return the next item; None if there is none now."""
        async with self._taking:
            return self._added.popleft() if self._added else next(self._source, None)


async def process_some[T](items: Items[T], process: Callable[[T], Awaitable[None]]) -> bool:
    """Process items, STREAMS at a time, and begin none after REPORT_INTERVAL_S. Returns False if there was
    none. After an error, cancels the others and raises it."""
    until = trio.current_time() + REPORT_INTERVAL_S
    failures: list[Exception] = []
    count = 0

    async def work() -> None:
        nonlocal count
        try:
            while trio.current_time() < until and (item := await items.take()) is not None:
                count += 1
                await process(item)
        except Exception as error:  # noqa: BLE001  # raised below, without an exception group
            failures.append(error)
            nursery.cancel_scope.cancel()

    async with trio.open_nursery() as nursery:
        for _ in range(STREAMS):
            nursery.start_soon(work)
    if failures:
        raise failures[0]
    return count > 0


def in_threads[T, R](work: Callable[[T], R], items: Iterable[T]) -> Generator[R]:
    """Like `map`, but STREAMS at a time, and with bounded memory. No thread is left after an error."""
    threads = ThreadPoolExecutor(STREAMS)
    pending: deque[Future[R]] = deque()
    try:
        for item in items:
            pending.append(threads.submit(work, item))
            if len(pending) > 4 * STREAMS:
                yield pending.popleft().result()
        while pending:
            yield pending.popleft().result()
    finally:
        threads.shutdown(cancel_futures=True)
