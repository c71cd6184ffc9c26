"""Lets the event loop of a single node do short work of the Raft thread and the apply threads.

    event loop    propose ─┐               ┌─► commit in Raft ─► apply ─► results
    Raft thread            └─► write, sync ┘                       │
    apply thread                                                   └─► commit to LMDB, every 50 ms

Python runs one thread at a time, so passing a like from thread to thread only costs time. A thread *lends*
its state while it waits for its queue. The event loop never waits for a loan: without one, it uses the
queue. So full disks, pauses, snapshots and all writes to files stay with the threads.
"""

from collections.abc import Callable
from queue import SimpleQueue
from threading import Lock


class Loan:
    """The state of one thread. `wake` ends its wait."""

    def __init__(self, wake: Callable[[], None]) -> None:
        self._wake = wake
        self._failure: Exception | None = None
        self._lock = Lock()
        self._lock.acquire()  # nothing is lent before the thread runs, or after it has ended

    def lend_while_waiting[Item](
        self, queue: SimpleQueue[Item], timeout_s: float | None, lent: Callable[[], None] | None = None
    ) -> Item:
        """Return the next item, in the thread. Call `lent` once the state can be borrowed. Raises
        queue.Empty, and the error of borrowed work, which may have left the state half changed."""
        self._lock.release()
        try:
            if lent is not None:
                lent()
            return queue.get(timeout=timeout_s)
        finally:
            self._lock.acquire()
            if self._failure is not None:
                raise self._failure

    def borrow(self, work: Callable[[], bool]) -> bool:
        """Return the result of `work`; False if the state is not lent now, or has failed."""
        if not self._lock.acquire(blocking=False):
            return False
        try:
            return self._failure is None and work()
        except Exception as error:  # noqa: BLE001  # the thread raises it
            self._failure = error
            self._wake()
            return False
        finally:
            self._lock.release()
