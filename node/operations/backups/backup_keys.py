"""The key of a backup destination, and its passphrases.

A destination has one random key for all its backups. `keys.json` contains this key once for each passphrase,
encrypted with it. Passphrases can therefore be added or changed without changing any backup. There are two
copies of the file, because no backup can be read without it.
"""

from typing import Final

import msgspec
from blake3 import blake3

from node.operations.backups.encrypted_files import KEY_BYTES, derive_key
from node.operations.backups.locations import Location, replace_file
from node.operations.backups.seal import Sealed, WrongPassphrase, seal, unseal
from storage import presence

KEY_FILES: Final = ("keys.json", "keys.copy.json")
PASSPHRASES_MAX: Final = 8  # all are tried in turn, which takes 0.3 s each
_PURPOSE: Final = b"heliograph backup 2: the destination's key"
_NAMES: Final = b"heliograph backup 2: names"


class KeyLost(Exception):
    """Neither copy of the key file can be used."""


class _KeyFile(msgspec.Struct, frozen=True):
    format: int
    sealed: tuple[Sealed, ...]  # the same key, once for each passphrase


class BackupKey:
    """The key that encrypts the files of a destination. The file names of blobs are derived from it."""

    def __init__(self, key: bytes) -> None:
        if len(key) != KEY_BYTES:
            raise ValueError(f"a key has {KEY_BYTES} bytes, not {len(key)}")
        self.key = key
        self._names = derive_key(key, _NAMES)

    def name_of(self, digest: bytes) -> str:
        """Return the file name of a blob: a keyed hash, which reveals nothing about the content."""
        return blake3(digest, key=self._names).hexdigest()


def has_key(destination: Location) -> bool:
    return any(presence.exists(destination / name) for name in KEY_FILES)


def make_key(destination: Location, key: bytes, passphrase: str) -> BackupKey:
    """Write the key of a new destination. Raises ValueError for a passphrase that is too short, OSError."""
    _write(destination, (seal(key, passphrase, _PURPOSE),))
    return BackupKey(key)


def open_key(destination: Location, passphrase: str) -> BackupKey:
    """Decrypt the key of a destination. Raises WrongPassphrase, KeyLost."""
    return BackupKey(_find(destination, passphrase)[0])


def change_passphrase(destination: Location, current: str, new: str, *, keep: bool) -> int:
    """Replace the passphrase `current` with `new`; with `keep`, both stay valid. Returns the number of valid
    passphrases.

    Raises WrongPassphrase, KeyLost, OSError, and ValueError if the new passphrase is too short or there are
    too many.
    """
    key, sealed, opened = _find(destination, current)
    kept = sealed if keep else tuple(entry for entry in sealed if entry != opened)
    if len(kept) >= PASSPHRASES_MAX:
        raise ValueError(f"there are already {PASSPHRASES_MAX} passphrases: replace one of them")
    _write(destination, (*kept, seal(key, new, _PURPOSE)))
    return len(kept) + 1


def _find(destination: Location, passphrase: str) -> tuple[bytes, tuple[Sealed, ...], Sealed]:
    """Return the decrypted key, all encrypted keys of the same file, and the one that the passphrase
    decrypted."""
    tried: set[Sealed] = set()
    for sealed in _read(destination):
        for entry in sealed[:PASSPHRASES_MAX]:
            if entry in tried:
                continue
            tried.add(entry)
            try:
                return unseal(entry, passphrase, _PURPOSE), sealed, entry
            except (WrongPassphrase, ValueError):
                continue
    raise WrongPassphrase("the passphrase does not open these backups")


def _read(destination: Location) -> list[tuple[Sealed, ...]]:
    """Return the encrypted keys in each copy of the key file. Raises KeyLost if no copy can be read."""
    sealed_keys, why = [], ""
    for name in KEY_FILES:
        try:
            sealed_keys.append(msgspec.json.decode((destination / name).read_bytes(), type=_KeyFile).sealed)
        except (OSError, msgspec.DecodeError) as error:
            why = why or str(error)
    if not sealed_keys:
        raise KeyLost(
            f"{destination / KEY_FILES[0]} cannot be read, nor its copy: {why}. "
            "Without it, no backup there can be read: restore the file from a copy"
        )
    return sealed_keys


def _write(destination: Location, sealed: tuple[Sealed, ...]) -> None:
    data = msgspec.json.format(msgspec.json.encode(_KeyFile(2, sealed))) + b"\n"
    for name in KEY_FILES:
        replace_file(destination / name, data)
