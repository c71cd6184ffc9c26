"""Finds the data directory of the systemd service, so that commands on a server need no `--data`."""

import os
import re
import shlex
from pathlib import Path
from typing import Final

UNIT: Final = "etc/systemd/system/heliograph.service"  # below the root
CONFIG: Final = "etc/heliograph.toml"  # below the root
USUAL_DATA: Final = "var/lib/heliograph"  # below the root
ROOT_VARIABLE: Final = "HELIOGRAPH_ROOT"


def service_data(root: Path) -> Path | None:
    """Return the `--data` of the unit below `root`; None without a readable unit that names one."""
    return service_option(root, "--data")


def configured_data(root: Path) -> Path | None:
    """Return `storage.data` of the settings below `root`, which a move brings before there is a unit."""
    import tomllib

    try:
        folder = tomllib.loads((root / CONFIG).read_text(encoding="utf-8-sig"))["storage"]["data"]
        return Path(os.path.expanduser(folder)) if folder else None
    except (OSError, ValueError, KeyError, TypeError):
        return None


def service_option(root: Path, option: str) -> Path | None:
    try:
        commands = re.findall(r"^ExecStart=(.*)$", (root / UNIT).read_text(encoding="utf-8"), re.MULTILINE)
        words = shlex.split(commands[-1])
        return Path(words[words.index(option) + 1])
    except (OSError, ValueError, IndexError):
        return None


def installation_root() -> Path:
    return Path(os.environ.get(ROOT_VARIABLE, "/"))
