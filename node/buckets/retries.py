"""When the requests to one bucket are repeated. `Retries` blocks, and is thread-safe.

A request of a user is tried a few times within about a second. A long operation, such as a restore, is
patient: it waits for minutes. No request is sent before the time that a `Retry-After` has named.
"""

import random
import time
from collections.abc import Awaitable, Callable
from itertools import count
from typing import Final

import trio

from node.buckets.errors import PASSING, BucketError
from node.runtime.logs import get_logger

log = get_logger("storage")

ATTEMPTS: Final = 4  # at least
FIRST_DELAY_S: Final = 0.2  # at most, before the second attempt; doubles
DELAY_S_MAX: Final = 8.0
HASTY_WAIT_S_MAX: Final = 2.0  # without patience, a longer `Retry-After` fails the request
PATIENCE_S: Final = 600.0  # of a long operation, for each request
POLL_S: Final = 0.2  # while it waits, for its cancellation
LOG_INTERVAL_S: Final = 30.0


class Retries:
    """`is_abandoned` makes them patient. It is called while they wait, and may also raise."""

    def __init__(self, is_abandoned: Callable[[], bool] | None = None) -> None:
        self._is_abandoned = is_abandoned or (lambda: False)
        self._patience_s = PATIENCE_S if is_abandoned else 0.0
        self._has_answered = False  # until then, an unreachable bucket is probably a wrong URL
        self._has_given_up = False  # then the operation only cleans up, which must not take minutes
        self._refused: dict[str, tuple[float, BucketError]] = {}  # by method: until when, and why
        self._log_at = 0.0

    def run[T](
        self, method: str, send: Callable[[], T], attempts: int, before: Callable[[], None] | None
    ) -> T:
        """Call `before` and `send` until `send` succeeds. Raises its last error."""
        until = time.monotonic() + self._patience_s
        for attempt in count(1):
            if (refused := self._refused.get(method)) and refused[0] > time.monotonic():
                at, error = refused
                if at > max(time.monotonic() + HASTY_WAIT_S_MAX, 0 if self._has_given_up else until):
                    self._has_given_up = True
                    raise error.with_traceback(None)
                self._wait(at, error)
            if before is not None:
                before()
            try:
                result = send()
            except BucketError as error:
                self._has_answered |= error.cause not in ("unreachable", "slow")
                if error.cause not in PASSING:
                    raise
                now = time.monotonic()
                if error.retry_after_s:
                    self._refused[method] = now + min(error.retry_after_s, 2 * PATIENCE_S), error
                if attempt >= attempts and (now >= until or self._has_given_up or not self._has_answered):
                    self._has_given_up = True
                    raise
                if attempt >= attempts and now >= self._log_at:
                    self._log_at = now + LOG_INTERVAL_S
                    log.warning("waiting_for_bucket", reason=str(error), seconds_left=round(until - now))
                delay_s = min(DELAY_S_MAX, FIRST_DELAY_S * 2 ** min(attempt - 1, 10))
                self._wait(now + random.uniform(0.5, 1) * delay_s, error)
            else:
                self._has_answered = True
                return result
        raise AssertionError

    def _wait(self, until: float, error: BucketError) -> None:
        while (left_s := until - time.monotonic()) > 0:
            if self._is_abandoned() or (self._has_given_up and left_s > HASTY_WAIT_S_MAX):
                self._has_given_up = True
                raise error.with_traceback(None)
            time.sleep(min(left_s, POLL_S))


async def patiently[T](request: Callable[[], Awaitable[T]]) -> T:
    """Repeat a step of a long operation while a bucket without patience throttles it. Raises the last error,
    which is a BucketError or is raised from one."""
    until, delay_s = trio.current_time() + PATIENCE_S, FIRST_DELAY_S
    while True:
        try:
            return await request()
        except Exception as error:
            cause = error if isinstance(error, BucketError) else error.__cause__
            if not isinstance(cause, BucketError) or cause.cause != "busy":
                raise
            delay_s = min(DELAY_S_MAX, 2 * delay_s)
            if trio.current_time() + max(delay_s, cause.retry_after_s) >= until:
                raise
            await trio.sleep(max(delay_s, cause.retry_after_s))
