"""Tunes the process of a benchmark's node as `heliograph node run` does."""

import gc
import sys

from node.app import SWITCH_INTERVAL_S
from node.runtime.cycle_collector import GC_THRESHOLDS
from node.runtime.heap import share_one_heap


def tune_like_a_node() -> None:
    """Call it before the first thread starts."""
    sys.setswitchinterval(SWITCH_INTERVAL_S)
    gc.set_threshold(*GC_THRESHOLDS)
    share_one_heap()
