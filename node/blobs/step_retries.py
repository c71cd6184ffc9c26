"""Repeats a step that a busy cluster did not complete, so that a job need not repeat the work before it."""

from collections.abc import Awaitable, Callable
from typing import Final

import trio

from cluster.blob_replication.placement import NotEnoughCopies
from cluster.replication.waiters import Overloaded
from cluster.routing.router import Unavailable
from node.runtime.logs import get_logger

log = get_logger("media")

# Of each step. A step that times out takes up to 10 s. Without a majority it fails at once, and the job soon
# makes room for others.
JOB_RETRIES: Final = 4
RETRY_DELAY_S: Final = 0.5


async def with_retries[T](retries: int, step: Callable[[], Awaitable[T]]) -> T:
    """Return the result of a step that may take effect twice. Raises the error of its last try."""
    for _ in range(retries):
        try:
            return await step()
        except (Unavailable, Overloaded, NotEnoughCopies) as error:
            log.info("job_step_repeated", reason=str(error))
            await trio.sleep(RETRY_DELAY_S)
    return await step()
