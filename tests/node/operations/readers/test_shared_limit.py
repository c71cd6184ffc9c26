"""A limit in shared memory decides like one in a process."""

import fcntl
import os
import signal

from hypothesis import given
from hypothesis import strategies as st

from node.operations.readers.shared_limit import SLOTS, SharedLimit, table_bytes
from node.operations.readers.shared_memory import SharedMemory
from node.runtime.rate_limits import Limit

SECRET = bytes(range(32))


def shared(memory, count=3, window_s=10.0):
    return SharedLimit(count, window_s, memory.limit, memory.descriptor, SECRET)


@given(st.lists(st.tuples(st.integers(0, 3), st.floats(0, 5), st.sampled_from(("take", "peek", "forgive")))))
def test_every_decision_is_that_of_a_limit_in_one_process(steps):
    memory = SharedMemory.create(table_bytes(100))
    mine, processes, now = Limit(3, 10.0, 100), (shared(memory), shared(memory)), 1000.0
    for number, (key, pause, action) in enumerate(steps):
        now += pause
        if action == "forgive":
            mine.forgive(f"user:{key}")
            processes[number % 2].forgive(f"user:{key}")
            continue
        wanted = getattr(mine, action)(f"user:{key}", now)
        assert getattr(processes[number % 2], action)(f"user:{key}", now) == wanted


def test_a_full_table_forgets_the_key_that_is_closest_to_its_schedule():
    memory = SharedMemory.create(table_bytes(1))
    limit = shared(memory, count=5)
    for number in range(SLOTS):
        for _ in range(1 + number % 4):
            limit.take(f"user:{number}", 0.0)
    limit.take("user:new", 0.0)
    assert limit.peek("user:3", 0.0).remaining == 1, "the one with the most requests is kept"
    assert limit.peek("user:new", 0.0).remaining == 4


def fail_late(_number, _frame):
    raise TimeoutError("the limit waits for a lock")


def test_a_suspended_process_that_holds_a_lock_does_not_stop_the_others():
    memory = SharedMemory.create(table_bytes(100))
    limit = shared(memory)
    ready, is_ready = os.pipe()
    child = os.fork()
    if not child:  # holds the locks of all groups, like a process that was suspended while it counted
        signal.alarm(20)  # ends it in any case
        fcntl.lockf(memory.descriptor, fcntl.LOCK_EX)
        os.write(is_ready, b".")
        signal.pause()
    try:
        os.read(ready, 1)
        signal.signal(signal.SIGALRM, fail_late)
        signal.alarm(5)
        assert [limit.take("user:1", 0.0).allowed for _ in range(4)] == [True, True, True, False]
        limit.forgive("user:1")
        assert limit.take("user:1", 0.0).allowed
    finally:
        signal.alarm(0)
        signal.signal(signal.SIGALRM, signal.SIG_DFL)
        os.kill(child, signal.SIGKILL)
        os.waitpid(child, 0)
        os.close(ready)
        os.close(is_ready)
