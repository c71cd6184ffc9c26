"""Runs a node from the command line: signals, the greeting, restarts after damage, and error messages.

Operational errors (a port in use, a locked data directory, a damaged journal) end with one line. A traceback
means a bug. Both exit with 1.
"""

import errno
import gc
import signal
import ssl
import sys
from collections.abc import AsyncIterator, Iterator, Sequence
from pathlib import Path
from typing import Final

import click
import msgspec
import trio

from cli.client.admin_client import DATA
from cli.client.output import DENIED, FAILED, USAGE, called, message, printable
from cli.operator.ca_terms import remember_terms, with_accepted_terms
from cli.operator.crash_restart import Restarts
from cluster.partition.commands import Refused
from cluster.peers.certificates import BadCertificate
from cluster.peers.hello import STALE_BOOT
from cluster.raft.ready import CommitLost, LogLost
from node.app import Addresses, run_node
from node.membership.join_state import CannotJoin, Expelled
from node.operations.maintenance.boot_count import COMMAND as RESET_BOOTS
from node.operations.maintenance.crash_log import report_damage
from node.operations.maintenance.drop_journal import COMMAND as DROP_JOURNAL
from node.operations.maintenance.shard_watch import ShardsDamaged
from node.operations.maintenance.startup import StoppedEarly
from node.runtime.cluster_secret import SecretLost
from node.runtime.cycle_collector import GC_THRESHOLDS, collect_cycles
from node.runtime.heap import share_one_heap
from node.runtime.listeners import CannotListen
from node.runtime.logs import get_logger, set_up
from node.runtime.settings import Settings, SettingsError
from node.runtime.settings_sources import load
from node.server.certificate import reload_requests
from storage import clean_stop, presence
from storage.blobs import BlobsFailed, BlobsFull
from storage.directory import DirectoryDamaged, DirectoryForeign, DirectoryInUse, DirectoryTooNew
from storage.journal import JournalDamaged, JournalFailed, JournalFull
from storage.records import RecordDamaged, RecordTooNew
from storage.shard import UNREADABLE, MustReopen, ShardFull
from storage.space import is_no_space

log = get_logger("node")

SPACE_RETRY_DELAY_S: Final = 2.0  # after a restart that failed for lack of space

# Operational errors: their messages tell an operator more than a traceback.
OPERATIONAL_ERRORS: Final = (
    *(DirectoryInUse, DirectoryForeign, DirectoryTooNew, DirectoryDamaged),
    *(JournalDamaged, JournalFailed, JournalFull, RecordDamaged, RecordTooNew, BlobsFailed),
    *(ShardFull, ShardsDamaged, *UNREADABLE),
    *(Refused, SettingsError, ssl.SSLError, BadCertificate, SecretLost, CannotListen, CannotJoin, Expelled),
)


def run_until_signal(
    data: Path | None, flags: Sequence[str], config: Path | None, token: str | None = None
) -> int:
    """Run the node; return the exit code."""
    try:
        settings = load(flags=flags, config=config)
        data = data or Path(settings.storage.data or DATA).expanduser()
        is_member = token is not None or presence.exists(data / "cluster.json")
        settings = with_accepted_terms(settings, data, is_member=is_member)
    except SettingsError as error:
        click.echo(f"Error: {message(str(error))}", err=True)
        return USAGE
    terminal = sys.stderr.isatty()
    if terminal and "logs.format" not in settings.sources:
        settings = msgspec.structs.replace(
            settings, logs=msgspec.structs.replace(settings.logs, format="console")
        )
    set_up(form=settings.logs.format, level=settings.logs.level)
    gc.set_threshold(*GC_THRESHOLDS)
    share_one_heap()
    return trio.run(_run_with_signals, data, settings, token, Restarts())


async def _run_with_signals(data: Path, settings: Settings, token: str | None, restarts: Restarts) -> int:
    """Receive signals also between two runs of the node, where they would otherwise end the process."""
    with trio.open_signal_receiver(signal.SIGINT, signal.SIGTERM, signal.SIGHUP) as signals:
        return await _run(data, settings, token, restarts, signals)


async def _run(
    data: Path, settings: Settings, token: str | None, restarts: Restarts, signals: AsyncIterator[int]
) -> int:
    """Run the node. Restart it at once if it finds damaged data, which the start repairs, or if a shard must
    be opened again. The latter restarts are not counted and wait for space, because a disk may stay full for
    long."""
    is_reopening, delay_s = False, 0.0
    while True:
        serving = trio.Event()
        if clean_stop.is_marked(data):
            restarts.skips_check()
        try:
            await _run_node(data, settings, token, serving, restarts, signals, delay_s)
        except Exception as error:  # noqa: BLE001  # the outermost frame reports every error
            if any(isinstance(leaf, StoppedEarly) for leaf in leaves(error)):
                return 0
            reason = "; ".join(str(leaf) for leaf in leaves(error))
            is_reopening, delay_s = is_reopening and not serving.is_set(), 0.0
            if _is_damage(error) and restarts.take():
                log.error("restarting_to_repair", reason=reason)
                report_damage(data, reason)
            elif any(isinstance(leaf, MustReopen) for leaf in leaves(error)) and not restarts.is_stopping:
                log.error("restarting_to_reopen_shards", reason=reason)
                is_reopening = True
            elif is_reopening and any(map(_lacks_space, leaves(error))) and not restarts.is_stopping:
                log.error("restart_waits_for_space", reason=reason)
                delay_s = SPACE_RETRY_DELAY_S
            else:
                return _report(error, data, settings, serving.is_set())
        else:
            return 0
        gc.unfreeze()  # the stopped node is garbage, with all its caches
        gc.collect()


def _is_damage(error: BaseException) -> bool:
    causes = [leaf for leaf in leaves(error) if not isinstance(leaf, trio.Cancelled)]
    return any(isinstance(leaf, (ShardsDamaged, RecordDamaged, *UNREADABLE)) for leaf in causes)


def _lacks_space(error: BaseException) -> bool:
    return is_no_space(error) or isinstance(error, JournalFull | ShardFull | BlobsFull)


async def _run_node(
    data: Path,
    settings: Settings,
    token: str | None,
    serving: trio.Event,
    restarts: Restarts,
    signals: AsyncIterator[int],
    delay_s: float,
) -> None:
    stop = trio.Event()
    async with trio.open_nursery() as nursery:

        async def listen() -> None:
            async for number in signals:
                if number == signal.SIGHUP:
                    log.info("reloading_certificates")
                    reload_requests.unpark_all()
                    continue
                if stop.is_set():
                    log.warning("stopping_at_once", signal=signal.Signals(number).name)
                    nursery.cancel_scope.cancel()
                restarts.stops()
                stop.set()

        async def ended() -> None:
            if delay_s:
                with trio.move_on_after(delay_s):
                    await stop.wait()
                    raise StoppedEarly("the node was stopped while it waited for space")
            await run_node(data, settings, stop, token, task_status=started)
            nursery.cancel_scope.cancel()

        started = _Started(data, settings, serving, restarts)
        nursery.start_soon(listen)
        nursery.start_soon(ended)
        await serving.wait()
        await collect_cycles()


class _Started:
    """Prints the greeting when `run_node` reports that the node serves."""

    def __init__(self, data: Path, settings: Settings, serving: trio.Event, restarts: Restarts) -> None:
        self._data = data
        self._settings = settings
        self._serving = serving
        self._restarts = restarts

    def started(self, value: Addresses | None = None) -> None:
        self._serving.set()
        self._restarts.serves()
        remember_terms(self._settings, self._data)
        if value is not None and self._settings.logs.format == "console":
            click.echo(greeting(value, self._data, self._settings), err=True)


def greeting(at: Addresses, data: Path, settings: Settings) -> str:
    """Return the node's addresses, and commands to try."""
    url = settings.http.public_url if settings.acme.domain else at.http.url
    setup = (
        f"""
  This site has no admin yet. Open this link to create your account and name the site:
    {at.setup}
"""
        if at.setup
        else ""
    )
    when = "Then, in" if at.setup and settings.accounts.admin_first else "In"
    return f"""
  Heliograph is running.

    web app and API    {url}    (API docs: {url}/docs)
    admin listener     {at.admin.url}    ({called()} node status{_data_flag(data)})
    data directory     {printable(str(data.resolve()))}
{setup}
  {when} another terminal, sign up and post a photo:
    {called()} login YOUR-NAME --sign-up --url {url}
    {called()} post PHOTO.jpg
  README.md shows the same with curl. Press Ctrl-C to stop the node.
"""


def _data_flag(data: Path) -> str:
    """Return the option with which commands find this node, if they need one."""
    return "" if data == Path(DATA) else f" --data {data}"


def leaves(error: BaseException) -> Iterator[BaseException]:
    """Yield the exceptions in nested groups."""
    if isinstance(error, BaseExceptionGroup):
        for inner in error.exceptions:
            yield from leaves(inner)
    else:
        yield error


def _report(error: BaseException, data: Path, settings: Settings, serving: bool) -> int:
    causes = [leaf for leaf in leaves(error) if not isinstance(leaf, trio.Cancelled)]
    messages = [text for cause in causes if (text := _operational(cause, data, serving))]
    if causes and len(messages) == len(causes):
        for text in dict.fromkeys(messages):
            log.error("node_cannot_run", reason=text, data=str(data))
            if settings.logs.format == "json":
                click.echo(f"Error: {message(text)}", err=True)
        return DENIED if any(isinstance(cause, Expelled | LogLost) for cause in causes) else FAILED
    log.critical("node_failed", exc_info=error)
    return FAILED


def _operational(error: BaseException, data: Path, serving: bool) -> str:
    """Return the message for an operational error; empty for a bug."""
    if isinstance(error, JournalDamaged):
        return (
            f"the journal is damaged: {error}. On a node without a cluster, run "
            f"`{DROP_JOURNAL} --data {data}`; the last writes may be lost. Revoke a member of a cluster, and "
            "let a new node join"
        )
    if isinstance(error, UNREADABLE):
        return (
            f"a shard is damaged: {error}. Restore a backup into another directory, and keep this one for "
            "analysis"
        )
    if isinstance(error, LogLost):
        return (
            f"this node lacks writes that it has confirmed ({error}): its data directory comes from a "
            "snapshot or a copy, or its disk lost synced writes. Run `heliograph cluster revoke NODE` on "
            "another member, and start this node on an empty directory, with an invitation"
        )
    if isinstance(error, CommitLost):
        return (
            f"the cluster has lost confirmed writes ({error}): other members were started from snapshots "
            "or copies. Keep this data directory, which has these writes. To continue from it, stop all "
            f"nodes and run `heliograph cluster recover --data {data}`"
        )
    if isinstance(error, ShardFull | MustReopen):
        return f"{error}. Nothing is lost. Free disk space and start the node again"
    if isinstance(error, CannotListen):
        return (
            f"{error}; choose other addresses with --http, --admin and --cluster, or in the settings: "
            "http.port, acme.http_port, admin.port, cluster.port, kafka.port"
        )
    if isinstance(error, Refused) and error.code == STALE_BOOT:
        return f"{error}. If no other copy will run, use `{RESET_BOOTS} --data {data}`"
    if isinstance(error, OPERATIONAL_ERRORS):
        return str(error)
    if isinstance(error, OSError) and not serving:
        if error.filename:
            return f"{error.filename}: {error.strerror}"
        if error.errno in (errno.ENOSPC, errno.EDQUOT):
            return f"there is no disk space: {error.strerror}. Free a few MiB and start the node again"
        return str(error)
    return ""
