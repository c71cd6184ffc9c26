"""Lets tasks wait inside of plain functions, which reads of absent partitions need (`cluster.row_cache`).

A portal runs each step of its task in a greenlet, which costs as much as a short step itself. So the tasks
that every write wakes, and that read only held partitions, are marked with `without_portal`.
"""

from collections.abc import Awaitable, Callable
from typing import TYPE_CHECKING, Any, Final

import trio

from cluster.late_imports import LateModule

if TYPE_CHECKING:
    import greenback
else:
    greenback = LateModule("greenback")

_MARKED: Final[set[int]] = set()  # ids of code objects, whose hashes are slow


def without_portal[Function: Callable[..., Awaitable[Any]]](function: Function) -> Function:
    """Mark a function that runs as a task, or handles a peer's request. If it reads an absent partition after
    all, that raises NotHeld."""
    _MARKED.add(id(function.__code__))
    return function


class _Portals(trio.abc.Instrument):
    def task_spawned(self, task: trio.lowlevel.Task) -> None:
        # System tasks run the callbacks of other threads, which must not wait.
        is_system = task.parent_nursery is None or task.parent_nursery.parent_task.parent_nursery is None
        if not is_system and id(getattr(task.coro, "cr_code", None)) not in _MARKED:
            greenback.bestow_portal(task)

    def add_to(self, task: trio.lowlevel.Task) -> None:
        if task is not trio.lowlevel.current_task():
            self.task_spawned(task)
        for nursery in task.child_nurseries:
            for child in nursery.child_tasks:
                self.add_to(child)


_PORTALS: Final = _Portals()


def open_portals() -> None:
    """Give a portal to all other tasks that are not marked, and to later ones."""
    trio.lowlevel.add_instrument(_PORTALS)
    root = trio.lowlevel.current_root_task()
    assert root is not None
    _PORTALS.add_to(root)


async def call_with_portal(function: Callable[..., Awaitable[Any]], *arguments: Any) -> Any:
    """Call a function from a marked task. Unless it is marked too, it gets a portal, even if portals are
    opened only while it runs."""
    if id(getattr(function, "__code__", None)) in _MARKED:
        return await function(*arguments)
    return await greenback.with_portal_run(function, *arguments)
