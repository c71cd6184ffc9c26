"""The time of this node's clock, since 1970. Cores do not import this module: they receive the time."""

import time


def now_ms() -> int:
    """Return milliseconds, for commands and for whatever is compared with times in rows."""
    return time.time_ns() // 1_000_000


def now_s() -> int:
    """Return seconds, for tokens, cursors and signatures."""
    return int(time.time())


def aligned_delay_s(interval_s: float) -> float:
    """Return about `interval_s`, so that it ends at a multiple of it on the wall clock. Raft's heartbeats are
    sent at such moments, and an idle node then wakes up once for the timers and frames of all nodes."""
    return 1.5 * interval_s - (time.time() + interval_s / 2) % interval_s
