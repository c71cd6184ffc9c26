"""Limits that the state machine enforces for the whole cluster, such as on wrong codes and on mails to one
person.

They use the same algorithm as `node/runtime/rate_limits.py`: a row stores the time at which the next use
would be on schedule.
"""


def spend(due_ms: int, now: int, cost_ms: int, burst: int) -> int | None:
    """Count a use that is allowed every `cost_ms`, and up to `burst` times at once. Returns the new `due_ms`;
    None if the limit is reached."""
    due = max(due_ms, now) + cost_ms
    return due if due - now <= burst * cost_ms else None
