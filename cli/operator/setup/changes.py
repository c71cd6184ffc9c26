"""The files and folders that setup wants: how they differ from what exists, and how they are made."""

import difflib
import os
import stat
import tempfile
from dataclasses import dataclass
from pathlib import Path

from cli.client.output import USAGE, fail
from cli.operator.setup.systemd import NAME, User
from storage import presence
from storage.directory import PICTURE_SEARCH
from storage.system_entries import contents, walk


@dataclass(frozen=True)
class File:
    """A file. A secret belongs to the node's user, and its text is never shown. Others only get its group."""

    path: Path
    text: str
    mode: int
    before: str = ""
    is_secret: bool = False
    summary: str = ""  # shown in place of the whole text if the file is new

    def difference(self, user: User | None) -> str:
        """Return what would change; empty if nothing."""
        exists = presence.exists(self.path)
        if not exists or self.before != self.text:
            if self.is_secret:
                return f"write the secret {self.path} (mode {self.mode:o})"
            if self.summary and not exists:
                return f"create {self.path}, with:\n{self.summary}"
            lines = self.before.splitlines(), self.text.splitlines()
            names = str(self.path) if exists else "/dev/null", str(self.path)
            return "\n".join(difflib.unified_diff(*lines, *names, lineterm="")) or f"create {self.path}"
        status = self.path.stat()
        if user and (stat.S_IMODE(status.st_mode), status.st_uid, status.st_gid) != (
            self.mode,
            *self._owner(user),
        ):
            return f"give {self.path} the mode {self.mode:o} and access for {NAME}"
        return ""

    def make(self, user: User | None) -> None:
        """Replace the file in one step, so that it is never incomplete or readable for others."""
        path = self.path.resolve()
        _make_parents(path)
        descriptor, draft = tempfile.mkstemp(dir=path.parent, prefix=f".{path.name}.")
        try:
            with open(descriptor, "w", encoding="utf-8") as file:
                file.write(self.text)
                file.flush()
                os.fchmod(descriptor, self.mode)
                if user:
                    os.fchown(descriptor, *self._owner(user))
                os.fsync(descriptor)
            os.replace(draft, path)
        finally:
            Path(draft).unlink(missing_ok=True)

    def _owner(self, user: User) -> tuple[int, int]:
        return user.uid if self.is_secret else 0, user.gid


@dataclass(frozen=True)
class Handover:
    """A file that the operator has put among the secrets, or a folder above it. Its content stays."""

    path: Path

    def difference(self, user: User | None) -> str:
        status = self.path.stat()
        if not user or (stat.S_IMODE(status.st_mode), status.st_uid, status.st_gid) == self._wanted(user):
            return ""
        return f"give {self.path} the mode {self._wanted(user)[0]:o} and access for {NAME}"

    def make(self, user: User | None) -> None:
        if user:
            mode, *owner = self._wanted(user)
            self.path.chmod(mode)
            os.chown(self.path, *owner)

    def _wanted(self, user: User) -> tuple[int, int, int]:
        return (0o750, 0, user.gid) if presence.is_dir(self.path) else (0o600, *user)


@dataclass(frozen=True)
class Folder:
    """A folder that belongs to the node's user. `marker` is a file that shows that it is Heliograph's."""

    path: Path
    marker: str

    def difference(self, user: User | None) -> str:
        """Return what would change; empty if nothing. Exits rather than take over other people's files."""
        if not presence.exists(self.path):
            return f"create the folder {self.path}"
        if not presence.is_dir(self.path):
            fail(f"{self.path} is not a folder", USAGE)
        if not user or self.path.stat().st_uid == user.uid:
            return ""
        names = {entry.name for entry in contents(self.path)} - {PICTURE_SEARCH}
        if names and self.marker not in names:
            fail(f"{self.path} has other files; choose an empty folder, such as {self.path / NAME}", USAGE)
        return f"give the folder {self.path} to the user {NAME}"

    def make(self, user: User | None) -> None:
        _make_parents(self.path)
        self.path.mkdir(mode=0o700, exist_ok=True)
        if user:
            for parent, names in walk(self.path.resolve()):
                for name in names:
                    os.chown(name, *user, dir_fd=parent, follow_symlinks=False)
            os.chown(self.path, *user)  # Last, so that the next run completes an interrupted one.


Change = File | Handover | Folder


def _make_parents(path: Path) -> None:
    """Create the folders above `path` so that the service can pass them, whatever the umask is."""
    for parent in reversed(path.parents):
        if not presence.exists(parent):
            parent.mkdir()
            parent.chmod(0o755)
