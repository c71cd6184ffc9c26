"""A clock for tests of short timeouts whose client and server share one event loop and real sockets.

It advances only while the loop waits, so work takes no time, however busy the machine is. Unlike a clock that
jumps, it leaves the kernel and threads their time.
"""

from time import perf_counter

import trio

WAIT_S_MAX = 0.03  # a process that is suspended during a wait loses at most this time


class IdleClock(trio.abc.Clock, trio.abc.Instrument):
    """The cushion of `wait_all_tasks_blocked` must be below WAIT_S_MAX, because no wait is longer."""

    def __init__(self):
        self._now = self._waiting_since = perf_counter()

    def start_clock(self):
        trio.lowlevel.add_instrument(self)

    def current_time(self):
        return self._now

    def deadline_to_sleep_time(self, deadline):
        return min(deadline - self._now, WAIT_S_MAX)

    def before_io_wait(self, timeout):
        self._waiting_since = perf_counter()

    def after_io_wait(self, timeout):
        self._now += min(perf_counter() - self._waiting_since, timeout)
