"""Checks that work leaves no reference cycles, which a busy node would keep for hours."""

import gc
import threading
import weakref
from contextlib import contextmanager

PACKAGES = ("node.", "cluster.", "storage.")


@contextmanager
def no_cycles():
    """Fail if objects of the product that the block has created are garbage that only the collector frees."""
    gc.disable()
    try:
        gc.collect(0)
        yield
        types = _collect_young()
    finally:
        gc.set_debug(0)
        gc.garbage.clear()
        gc.enable()
    assert not [name for name in types if name.startswith(PACKAGES)], sorted(types)


def _collect_young():
    """Return the types of the garbage. The collector closes generators first, which frees their cycles before
    it saves them. So weak references report the objects of the product."""
    types, thread = set(), threading.get_ident()

    def watch(each):
        name = _type_name(each)
        return weakref.ref(each, lambda _: threading.get_ident() == thread and types.add(name))

    young = (each for each in gc.get_objects(0) if type(each).__weakrefoffset__)
    watched = [watch(each) for each in young if _type_name(each).startswith(PACKAGES)]
    types.clear()  # of what another thread has dropped meanwhile
    gc.set_debug(gc.DEBUG_SAVEALL)
    gc.collect(0)
    del watched
    return types | set(map(_type_name, gc.garbage))


def _type_name(each):
    return f"{type(each).__module__}.{type(each).__name__}"
