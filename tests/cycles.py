"""Checks that work leaves no reference cycles, which a busy node would keep for hours."""

import gc
from contextlib import contextmanager

PACKAGES = ("node.", "cluster.", "storage.")


@contextmanager
def no_cycles():
    """Fail if objects of the product that the block has created are garbage that only the collector frees."""
    gc.disable()
    try:
        gc.collect(0)
        yield
        gc.set_debug(gc.DEBUG_SAVEALL)
        gc.collect(0)
        types = {f"{type(each).__module__}.{type(each).__name__}" for each in gc.garbage}
    finally:
        gc.set_debug(0)
        gc.garbage.clear()
        gc.enable()
    assert not [name for name in types if name.startswith(PACKAGES)]
