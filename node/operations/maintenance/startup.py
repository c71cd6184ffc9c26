"""Prepares the node's data at a start: checks the shards and repairs damaged ones, before they are opened.

After a clean stop, the check is left to `node.operations.maintenance.shard_watch`, which runs it while the
node serves. Until then, damage is found in the same way as damage that occurs later: each read verifies its
rows, and a fatal signal or a damaged page restarts the node, which then checks first.
"""

from collections.abc import Awaitable
from typing import Final

import trio

from node.operations.maintenance import shard_rebuild
from node.operations.maintenance.crash_log import has_crashed
from node.operations.maintenance.shard_repair import StartCheck, check_and_repair
from node.runtime.key_files import admin_token
from node.runtime.logs import get_logger
from node.runtime.settings import Settings
from node.server.repair_notice import repair_notice
from storage import clean_stop, origin
from storage.directory import DataDirectory
from storage.file_system_type import NETWORK_TYPES, file_system_type

log = get_logger("node")

MOVE: Final = "stop the node and move its data to a disk of this machine"


class StoppedEarly(Exception):
    """The node was stopped before it served."""


async def prepare(directory: DataDirectory, settings: Settings, stop: trio.Event) -> StartCheck:
    """Check and repair the data until `stop` is set. Raises StoppedEarly, and the exceptions of
    `check_and_repair`."""
    warn_of_network_file_system(directory)
    origin.load(directory.path, is_interrupted=not clean_stop.has_stopped(directory.path))
    is_suspect = has_crashed(directory.path)
    if clean_stop.take(directory) and not is_suspect and not shard_rebuild.is_pending(directory):
        return StartCheck()
    start_check: StartCheck | None = None
    async with trio.open_nursery() as nursery:
        nursery.start_soon(_cancel_after, stop, nursery.cancel_scope)
        async with repair_notice(settings, admin_token(directory.keys)) as report:
            start_check = await check_and_repair(directory, settings, is_suspect=is_suspect, report=report)
        nursery.cancel_scope.cancel()
    if start_check is None:
        raise StoppedEarly("the node was stopped while it repaired its data; the next start continues")
    return start_check


async def unless_stopped[T](step: Awaitable[T], stop: trio.Event) -> T:
    """Return the result of a step of joining, which may take minutes. Raises its error, or StoppedEarly."""
    error: Exception = StoppedEarly("the node was stopped while it joined; the next start continues")
    async with trio.open_nursery() as nursery:
        nursery.start_soon(_cancel_after, stop, nursery.cancel_scope)
        try:
            return await step
        except Exception as failure:  # noqa: BLE001  # raised below, without the nursery's group around it
            error = failure
        finally:
            nursery.cancel_scope.cancel()
    raise error


def warn_of_network_file_system(directory: DataDirectory) -> None:
    """Log a warning if the data is on a network file system. New data directories are rejected there, but an
    existing one may have been moved."""
    kind = file_system_type(directory.path)
    if kind in NETWORK_TYPES:
        reason = f"{kind} loses locks and mapped pages, and data with them, when its connection breaks"
        log.warning("data_on_network_file_system", path=str(directory.path), reason=reason, advice=MOVE)


async def _cancel_after(stop: trio.Event, scope: trio.CancelScope) -> None:
    await stop.wait()
    scope.cancel()
