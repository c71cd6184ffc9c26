"""Stores sign-ins between commands: one file, with one sign-in per node, readable only by its owner.

A sign-in belongs to the URL where it was made. It is sent to another one only if the node there has announced
it, and does not answer any more. Refresh tokens rotate, so a new pair is written and synced before it is
used: if a command is killed in between, the file still works. A lock prevents two commands from refreshing at
once.
"""

import fcntl
import os
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path
from typing import Final

import msgspec

from cli.client.output import DENIED, Failure
from storage.directory import write_durably

FILE: Final = "sign-ins.json"
LOCK: Final = "lock"
DEFAULT_URL: Final = "http://127.0.0.1:8000"


class StoredSession(msgspec.Struct, frozen=True):
    """The session of a user on a node."""

    username: str
    user_id: str
    access_token: str
    refresh_token: str
    expires_at: float  # of the access token, seconds since 1970


class StoredSessions(msgspec.Struct, frozen=True):
    """The content of the file. `url` is the node of the latest sign-in, which commands use by default."""

    url: str = ""
    by_url: dict[str, StoredSession] = {}
    # By URL: the mark by which the node recognises this device, also after signing out.
    devices: dict[str, str] = {}
    # By URL: other URLs of the same site, as the node there has announced them.
    others: dict[str, tuple[str, ...]] = {}


class CredentialStore:
    """The folder that holds the sign-ins."""

    def __init__(self, folder: Path) -> None:
        self.folder = folder
        self._path = folder / FILE

    def load(self) -> StoredSessions:
        """Read the stored sign-ins; empty if there is no file. Raises Failure if the file cannot be read."""
        try:
            return msgspec.json.decode(self._path.read_bytes(), type=StoredSessions)
        except FileNotFoundError:
            return StoredSessions()
        except PermissionError:
            raise Failure(f"you may not read {self._path}", DENIED) from None
        except (OSError, msgspec.DecodeError) as error:
            raise Failure(f"{self._path}: {error}; delete it and sign in again") from None

    def keep(self, url: str, sign_in: StoredSession, *, current: bool = False) -> None:
        """Store `sign_in` for the node at `url`, with mode 0600 and synced; `current` makes that node the
        default for later commands. Raises Failure."""
        kept = self.load()
        by_url = {**kept.by_url, url: sign_in}
        self._write(msgspec.structs.replace(kept, url=url if current else kept.url, by_url=by_url))

    def keep_device(self, url: str, mark: str) -> None:
        """Store the `Heliograph-Device` mark from the node at `url`. Raises Failure."""
        kept = self.load()
        if mark and kept.devices.get(url) != mark:
            self._write(msgspec.structs.replace(kept, devices={**kept.devices, url: mark}))

    def keep_others(self, url: str, others: tuple[str, ...]) -> None:
        """Store the other URLs that the node at `url` has announced. Raises Failure."""
        kept = self.load()
        if kept.others.get(url, ()) != others:
            self._write(msgspec.structs.replace(kept, others={**kept.others, url: others}))

    def forget(self, url: str) -> None:
        """Delete the sign-in at `url`, which stays the default URL for later commands."""
        kept = self.load()
        by_url = {at: stored for at, stored in kept.by_url.items() if at != url}
        self._write(msgspec.structs.replace(kept, by_url=by_url))

    @contextmanager
    def locked(self) -> Iterator[None]:
        """Keep other commands from changing the file inside the block. Raises Failure."""
        try:
            self.folder.mkdir(mode=0o700, parents=True, exist_ok=True)
            descriptor = os.open(self.folder / LOCK, os.O_RDWR | os.O_CREAT | os.O_CLOEXEC, 0o600)
        except OSError as error:
            raise Failure(f"the session cannot be stored: {error}") from None
        try:
            fcntl.flock(descriptor, fcntl.LOCK_EX)
            yield
        finally:
            os.close(descriptor)

    def _write(self, kept: StoredSessions) -> None:
        try:
            write_durably(self._path, msgspec.json.format(msgspec.json.encode(kept), indent=2) + b"\n")
        except OSError as error:
            raise Failure(f"the session cannot be stored: {error}") from None


def find_store() -> CredentialStore:
    """Return the folder `HELIOGRAPH_HOME`, or `heliograph` in the user's configuration (XDG Base Directory
    Specification)."""
    named = os.environ.get("HELIOGRAPH_HOME")
    if named:
        return CredentialStore(Path(named))
    configuration = os.environ.get("XDG_CONFIG_HOME", "")
    # The specification says that relative paths must be ignored.
    base = Path(configuration) if configuration.startswith("/") else Path.home() / ".config"
    return CredentialStore(base / "heliograph")


def find_url(named: str | None, home: CredentialStore) -> str:
    """Return the URL of the node for a command: `--url`, `HELIOGRAPH_URL`, the latest sign-in, or the
    default."""
    url = named or os.environ.get("HELIOGRAPH_URL") or home.load().url or DEFAULT_URL
    if "://" not in url:
        url = f"http://{url}"
    return url.rstrip("/")
