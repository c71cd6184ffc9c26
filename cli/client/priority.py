"""Lowers the priority of threads that send many files."""

import os
from typing import Final

from node.runtime.scheduling import set_policy

NICE: Final = 15


def lower_priority() -> None:
    """Let other programs go first, such as a node on the same machine."""
    if hasattr(os, "nice"):
        os.nice(NICE)
    if hasattr(os, "SCHED_BATCH"):
        set_policy(os.SCHED_BATCH)
