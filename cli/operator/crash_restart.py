"""Restarts a node, in the same process, after a fatal signal.

LMDB aborts the process when it reads certain damaged pages, and a failing disk causes SIGBUS. The next start
repairs the data, so the node restarts at once, even without a service manager. Python runs signal handlers
only between bytecode instructions, which the process does not reach after such a signal. Therefore the
handler is registered with the C library.
"""

import ctypes
import os
import signal
import sys
import threading
import time
from contextlib import suppress
from pathlib import Path
from typing import Final

SIGNALS: Final = (signal.SIGABRT, signal.SIGBUS, signal.SIGSEGV)
LEFT: Final = "_HELIOGRAPH_RESTARTS_LEFT"  # environment variable
RESTARTS_MAX: Final = 5  # in a row; if a disk keeps failing, the operator has to replace it
STEADY_S: Final = 30.0  # a crash after so much time of serving counts as the first one again

_handler_type = ctypes.CFUNCTYPE(None, ctypes.c_int)


class Restarts:
    """Registers the signal handler and counts restarts.

    Keep a reference to the object, or its handler is freed. Create it before enabling `faulthandler`, which
    passes signals on to earlier handlers.
    """

    def __init__(self) -> None:
        self._left = int(os.environ.get(LEFT, RESTARTS_MAX))
        self._serves_since: float | None = None  # None before: a crash during the start would only repeat
        self.is_stopping = False
        self._libc = ctypes.CDLL(None)
        self._handler = _handler_type(self._restart)
        for number in SIGNALS:
            self._libc.signal(number, self._handler)
        _receive_aborts_in_idle_thread()
        if LEFT in os.environ:
            _end_children()

    def serves(self) -> None:
        """Record that the node serves requests."""
        self._serves_since = time.monotonic()

    def skips_check(self) -> None:
        """Record that this start does not check the shards first. If it meets damage, another one helps."""
        self.serves()

    def stops(self) -> None:
        """Record that the operator has asked the node to stop. It is not restarted after that."""
        self.is_stopping = True

    def take(self) -> bool:
        """Count a restart. Returns whether it is allowed."""
        if self._serves_since is None or self.is_stopping:
            return False
        if time.monotonic() - self._serves_since > STEADY_S:
            self._left = RESTARTS_MAX
        self._serves_since = None
        self._left -= 1
        return self._left >= 0

    def _restart(self, number: int) -> None:
        if not self.take():
            self._libc.signal(number, 0)  # 0 is SIG_DFL, which ends the process
            signal.raise_signal(number)  # one that `kill` sent would not come again
            return
        os.environ[LEFT] = str(self._left)
        signal.pthread_sigmask(signal.SIG_SETMASK, ())
        os.execv(sys.executable, sys.orig_argv)


def _receive_aborts_in_idle_thread() -> None:
    """Make a SIGABRT from another process interrupt a thread that holds no lock. The handler needs the
    interpreter's lock, and would wait forever in a thread that was just taking it.

    Threads that start later inherit the blocked signal. `abort` unblocks it for its caller. The
    traceback of a sent signal is that of the idle thread.
    """
    threading.Thread(target=threading.Event().wait, name="aborts", daemon=True).start()
    signal.pthread_sigmask(signal.SIG_BLOCK, [signal.SIGABRT])


def _end_children() -> None:
    """Kill the worker processes of the crashed program. They are still children of this process."""
    with suppress(OSError):
        for child in Path(f"/proc/self/task/{os.getpid()}/children").read_text().split():
            os.kill(int(child), signal.SIGKILL)
            os.waitpid(int(child), 0)
