"""`heliograph picture-search …`: manages the model that recognises what pictures show."""

import os
import signal
import sys
from collections.abc import Callable, Iterator
from contextlib import ExitStack, contextmanager
from functools import partial
from importlib import import_module
from pathlib import Path
from typing import Any, Final

import click
from click.core import ParameterSource

from cli.client.admin_client import Target, admin, data_option, target_options
from cli.client.installed_service import installation_root, service_data, service_option
from cli.client.output import (
    DENIED,
    NOT_FOUND,
    UNREACHABLE,
    fail,
    json_option,
    note,
    print_fields,
    print_json,
    print_result,
    progress,
)
from cli.operator.config import loaded
from node.features.picture_search.model import installer
from node.features.picture_search.model.files import model_folder
from node.features.picture_search.model.release import SIGLIP
from storage.directory import DirectoryForeign, has_identity
from storage.space import is_no_space

EXTRA: Final = "picture-search"
MODULES_WITH_EXTRA: Final = (
    "cli.operator.model_download",
    "node.features.picture_search.model.conversion",
    "node.features.picture_search.model.reference",
)
ENDING_SIGNALS: Final = (signal.SIGINT, signal.SIGTERM, signal.SIGHUP)
LINE_BYTES: Final = 256 << 20  # between two lines of progress, without a terminal
STATES: Final = {
    "off": "off; `heliograph picture-search install` adds the model to this node",
    "upgrading": "waiting until all nodes are upgraded",
    "failing": "failing; the node keeps trying",
    "paused": "paused while uploads are processed",
}


@click.group("picture-search")
def picture_search() -> None:
    """Manage the model that recognises what pictures show."""


@picture_search.command("install")
@click.option(
    "--from",
    "folder",
    type=click.Path(exists=True, file_okay=False, path_type=Path),
    help="Download nothing, and read model.safetensors and tokenizer.model from this folder.",
)
@data_option
@json_option
def install(folder: Path | None, data: Path, as_json: bool) -> None:
    """Download the model, verify it, and convert it for this node.

    The node may be running. An installed model is verified, and replaced if it is damaged.
    """
    settings = _settings_of(data)
    _require_packages(settings)
    is_default = click.get_current_context().get_parameter_source("data") is ParameterSource.DEFAULT
    if is_default and "HELIOGRAPH_DATA" not in os.environ and not os.path.exists(data):
        fail(f"there is no data directory at {data.absolute()}; name the node's with --data", NOT_FOUND)
    from cli.operator.model_download import DownloadFailed, download

    try:
        with _as_failures(data), ExitStack() as bars:
            is_new = installer.install(
                data,
                SIGLIP,
                folder or download,
                partial(_begin_step, bars),
                reserve_bytes=settings.storage.reserve_bytes,
            )
    except DownloadFailed as error:
        fail(f"{error}\nTry again, or download the model on another machine and use --from.", UNREACHABLE)
    if not has_identity(data):
        note(f"no node has run in {data.absolute()} yet")
    path = str(model_folder(data).absolute())
    result = {"model": SIGLIP.repository, "revision": SIGLIP.revision, "folder": path, "changed": is_new}
    print_result(
        result, f"{SIGLIP.repository} is {'now' if is_new else 'already'} installed in {path}", as_json
    )


@picture_search.command("remove")
@data_option
@json_option
def remove(data: Path, as_json: bool) -> None:
    """Delete this node's model. The vectors of indexed photos stay."""
    with _as_failures(data):
        was_installed = installer.remove(data)
    text = "the model was removed from" if was_installed else "no model is installed in"
    print_result({"changed": was_installed}, f"{text} {data.absolute()}", as_json)


@picture_search.command("status")
@target_options
@json_option
def status(target: Target, as_json: bool) -> None:
    """Show a running node's model, how many photos are indexed, and which nodes lack the model."""
    with admin(target) as client:
        report: dict[str, Any] = client.get("/v1/admin/picture-search", dict)
    if as_json:
        print_json(report)
        return
    lacking = [f"{node['address']} ({node['node_id'][:8]})" for node in report["nodes_without_model"]]
    fields = {
        "state": STATES.get(report["state"], report["state"]),
        "model": report["model"],
        "indexed": f"{report['indexed']:,} of {report['photos']:,} photos",
        "error": report["error"],
        "no model on": ", ".join(lacking),
    }
    print_fields({name: value for name, value in fields.items() if value})
    if lacking and report["model"]:
        note("these nodes neither index nor search pictures; run `heliograph picture-search install` there")


def _settings_of(data: Path) -> Any:
    """Return the settings of the environment, and those of the service if this is its directory."""
    root = installation_root()
    file = service_option(root, "--config") if service_data(root) == data.absolute() else None
    return loaded(file if file and os.access(file, os.R_OK) else None, ())


def _require_packages(settings: Any) -> None:
    from node.operations.maintenance.deployment import deployment_of

    try:
        for module in MODULES_WITH_EXTRA:
            import_module(module)
    except ImportError as error:
        fail(f"the extra {EXTRA} is missing or broken ({error}); {deployment_of(settings).install(EXTRA)}")


def _begin_step(bars: ExitStack, name: str, total_bytes: int) -> Callable[[int], None]:
    """Show a step as a bar on a terminal, and otherwise as lines."""
    bars.close()  # first, because an open bar replaces stderr
    show_line = note if not sys.stderr.isatty() else lambda _text: None
    bar, done_bytes = bars.enter_context(progress()), 0

    def advance(byte_count: int) -> None:
        nonlocal done_bytes
        before, done_bytes = done_bytes, done_bytes + byte_count
        bar.update(f"{name} (MiB)", done_bytes >> 20, total_bytes >> 20)
        if done_bytes // LINE_BYTES > before // LINE_BYTES:
            show_line(f"{name}: {done_bytes / total_bytes:.0%}")

    bar.update(name, 0, total_bytes >> 20)
    show_line(name)
    return advance


def _interrupt_once(*_: object) -> None:
    """Further signals are ignored, because they would interrupt the deletion of unfinished files."""
    for number in ENDING_SIGNALS:
        signal.signal(number, signal.SIG_IGN)
    raise KeyboardInterrupt


@contextmanager
def _as_failures(data: Path) -> Iterator[None]:
    """Turn errors into one line. Signals act like Ctrl-C, so that unfinished files are deleted."""
    with ExitStack() as stack:
        for number in ENDING_SIGNALS:
            if signal.getsignal(number) is not signal.SIG_IGN:  # `nohup` ignores SIGHUP
                stack.callback(signal.signal, number, signal.signal(number, _interrupt_once))
        try:
            yield
        except KeyboardInterrupt:
            fail("interrupted; repeat the command")
        except PermissionError as error:
            fail(f"{error}; repeat the command with sudo", DENIED)
        except (installer.InstallFailed, DirectoryForeign, OSError) as error:
            is_full = is_no_space(error)
            fail(
                f"the disk of {data} is full; free some space, and repeat the command"
                if is_full
                else str(error)
            )
