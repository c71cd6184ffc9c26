"""Records in the file `crash` of the data directory that damaged data has ended a run.

Reading certain damaged pages kills the process. Python then writes a traceback into the file. If the next
start finds one, it checks all shards before it serves.
"""

import faulthandler
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path
from typing import Final

from node.runtime.logs import get_logger

log = get_logger("node")

CRASH: Final = "crash"
LOGGED_LINES: Final = 12  # of a traceback


def report_damage(data: Path, reason: str) -> None:
    """Make the next start check all shards before it serves."""
    with open(data / CRASH, "a", encoding="utf-8", errors="backslashreplace") as file:
        file.write(reason + "\n")


def has_crashed(data: Path) -> bool:
    """Return whether damage or a fatal signal has ended the last run, and log it."""
    try:
        lines = (data / CRASH).read_text("utf-8", errors="replace").splitlines()
    except FileNotFoundError:
        return False
    if lines:
        log.error("last_run_crashed", traceback=lines[:LOGGED_LINES])
    return bool(lines)


@contextmanager
def crashes_logged(data: Path) -> Iterator[None]:
    """Write the traceback of a fatal signal into the file, unless the process writes tracebacks elsewhere."""
    if faulthandler.is_enabled():
        yield
        return
    with open(data / CRASH, "w") as file:
        faulthandler.enable(file, all_threads=False)
        try:
            yield
        finally:
            faulthandler.disable()
