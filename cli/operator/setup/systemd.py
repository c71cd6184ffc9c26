"""The systemd service: its unit, its user, and the paths that it can reach."""

import os
import pwd
import re
import shlex
import stat
import subprocess
import sys
from collections.abc import Collection, Iterable
from importlib.resources import files
from pathlib import Path
from shutil import which
from typing import Final, NamedTuple

import cli
from cli.client.output import USAGE, fail
from storage import presence

NAME: Final = "heliograph"  # of the service, its user and its group
USER_LINE: Final = f'u {NAME} - "Heliograph photo-sharing server"'  # sysusers.d(5)
# ProtectHome= and PrivateTmp= hide these folders from the service.
HIDDEN: Final = ("/home", "/root", "/run/user", "/tmp", "/var/tmp")
OPEN_FILES_MIN: Final = 65536  # twice what the usual settings need, so that they can be raised by hand
BOOTED: Final = ("initializing", "starting", "running", "degraded", "maintenance")


class User(NamedTuple):
    uid: int
    gid: int


NOBODY_YET: Final = User(-1, -1)  # stands for the user before it is created, and owns nothing


def is_root() -> bool:
    return os.geteuid() == 0


def obstacle() -> str:
    """Return why no service can be installed; empty if one can."""
    if not is_root():
        return "you are not root (sudo)"
    if which("systemctl"):
        state = _run("systemctl", "is-system-running")
        if state.returncode == 0 or state.stdout.strip() in BOOTED:
            return ""
    return "systemd does not run on this machine"


def systemctl(*words: str) -> None:
    _require("systemctl", *words)


def is_active() -> bool:
    return _run("systemctl", "is-active", NAME).returncode == 0


def last_error() -> str:
    """Return the last error message of the node in the journal; empty if there is none."""
    log = _run("journalctl", "-u", NAME, "-n", "20", "-o", "cat").stdout if which("journalctl") else ""
    return next((line for line in reversed(log.splitlines()) if line.startswith("Error: ")), "")


def find_user(root: Path) -> User | None:
    """Return the service's user, if it exists. One that systemd has made up for DynamicUser= is in no
    file, and does not count."""
    passwd = root / "etc/passwd"
    text = passwd.read_text(errors="replace") if presence.exists(passwd) else ""
    entry = re.search(rf"^{NAME}:[^:]*:(\d+):(\d+):", text, re.MULTILINE)
    return User(int(entry[1]), int(entry[2])) if entry else None


def create_user(root: Path) -> User:
    _require("systemd-sysusers", f"--root={root}", "--inline", USER_LINE)
    return find_user(root) or fail(f"systemd-sysusers did not add {NAME} to {root / 'etc/passwd'}")


def program() -> list[str]:
    """Return the words that start this installation of Heliograph."""
    script = Path(sys.executable).with_name("heliograph")
    if presence.exists(script):
        return [str(script)]
    return [sys.executable, "-c", "from cli.main import main; main(prog_name='heliograph')"]


def program_folders() -> list[Path]:
    """Return the folders of Python, of the packages, and of Heliograph itself."""
    folders = [Path(sys.prefix), Path(sys.base_prefix), Path(cli.__file__).parents[1]]
    folders += [folder.resolve() for folder in folders]
    return sorted({folder for folder in folders if not set(folder.parents) & set(folders)})


def unit(
    command: list[str],
    writable: list[Path],
    readable: list[Path],
    optional: Collection[Path] = (),
    open_files: int = 0,
) -> str:
    """Return the unit that runs `command` and reaches the given paths. It starts without the `optional` ones,
    and waits for the disks of the others that it writes."""
    paths = {
        "ReadWritePaths": [path for path in writable if not _is_hidden(path)],
        "BindPaths": [path for path in writable if _is_hidden(path)],
        "BindReadOnlyPaths": [
            path for path in readable if _is_hidden(path) and not any(map(path.is_relative_to, writable))
        ],
    }
    words = {key: [f"-{path}" if path in optional else path for path in paths[key]] for key in paths}
    required = [path for path in writable if path not in optional]
    lines = {
        "RequiresMountsFor": f"RequiresMountsFor={_quoted(required)}",
        "ExecStart": f"ExecStart={_quoted(command)}",
        "LimitNOFILE": f"LimitNOFILE={max(open_files, OPEN_FILES_MIN)}",
        "ReadWritePaths": "\n".join(f"{key}={_quoted(value)}" for key, value in words.items() if value),
    }
    template = files(__package__).joinpath("heliograph.service").read_text(encoding="utf-8")
    return "".join(lines.get(line.partition("=")[0], line) + "\n" for line in template.splitlines())


def writable_paths(unit_text: str) -> list[Path]:
    lines = re.findall(r"^(?:ReadWrite|Bind)Paths=(.*)$", unit_text, re.MULTILINE)
    return [Path(word.removeprefix("-")) for line in lines for word in shlex.split(line)]


def barriers(path: Path, user: User | None, *, only_parents: bool = False) -> list[Path]:
    """Return the folders that the service could not pass on the way to `path`, also behind a link, and `path`
    if it could not read that. Above a hidden path, systemd creates folders of its own."""
    ends = [end for end in (path, path.resolve()) if not _is_hidden(end)]
    steps = {parent: stat.S_IXOTH for end in ends for parent in end.parents}
    if not only_parents:
        steps[path] = stat.S_IROTH
    return [
        step
        for step, permission in steps.items()
        if presence.exists(step) and not _may(user, permission, step)
    ]


def require_access(
    path: Path, user: User | None, *, only_parents: bool = False, granted: Collection[Path] = ()
) -> None:
    """Exit if the service could not read `path`, even with access to the `granted` paths."""
    for step in barriers(path, user, only_parents=only_parents):
        if step not in granted:
            status = step.stat()
            fail(
                f"the service runs as the user {NAME}, who cannot reach {path}: {step} has the mode "
                f"{stat.S_IMODE(status.st_mode):o} and belongs to {_owner(status.st_uid)}. Allow access, or "
                "use another place",
                USAGE,
            )


def _may(user: User | None, permission: int, path: Path) -> bool:
    """`permission`: the bit for others."""
    status = path.stat()
    shift = 6 if user and status.st_uid == user.uid else 3 if user and status.st_gid == user.gid else 0
    return bool(status.st_mode & permission << shift) or _has_access_list(path)


def _has_access_list(path: Path) -> bool:
    try:
        return "system.posix_acl_access" in os.listxattr(path)
    except OSError:
        return False  # The file system has no such lists.


def _owner(uid: int) -> str:
    try:
        return pwd.getpwuid(uid).pw_name
    except KeyError:
        return f"user {uid}"


def _is_hidden(path: Path) -> bool:
    return any(map(path.is_relative_to, HIDDEN))


def _quoted(words: Iterable[str | Path]) -> str:
    texts = list(map(str, words))
    for text in texts:
        if not text.isprintable() or re.search(r'["\\%$:]', text):
            fail(
                f'{text}: systemd gives " \\ % $ : a meaning of their own; choose a path without them', USAGE
            )
    return " ".join(f'"{text}"' if re.search(r"[ ';]", text) else text for text in texts)


def _run(*command: str) -> subprocess.CompletedProcess[str]:
    return subprocess.run(command, stdin=subprocess.DEVNULL, capture_output=True, text=True, check=False)


def _require(*command: str) -> None:
    done = _run(*command)
    if done.returncode:
        fail(f"`{' '.join(command)}` failed: {done.stderr.strip()}")
