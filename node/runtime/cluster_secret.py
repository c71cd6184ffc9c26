"""The cluster's secret in `keys/cluster.secret`: loads it, and checks at each start that it fits the data.

The secret decides which partition stores a username, and decrypts the CA's key. With a wrong secret, no
username would be found, and each could be registered again. So a node whose secret is missing or changed does
not start. There are three checks: the secret's fingerprint, a file outside of `keys/` that the first start
writes; the CA's key, which only the right secret decrypts; and the usernames, which must be stored in the
partitions that follow from the secret. Data of earlier versions has no fingerprint. The other checks then
suffice, and the next start writes it.
"""

import os
from contextlib import ExitStack, closing
from io import BytesIO
from itertools import islice
from pathlib import Path
from typing import Final

from blake3 import blake3

from cluster.members import meta_rows
from cluster.peers import certificates
from cluster.peers.certificates import BadCertificate
from node.runtime.text_input import NotText, first_line
from node.runtime.tokens import EDGE_SECRET_BYTES, SECRET_BYTES, derive
from node.social.records import NAMES
from storage import presence
from storage.directory import DataDirectory, DirectoryDamaged, has_identity, write_durably
from storage.rows import Reader
from storage.shard import Shard, Snapshot, check_shards_exist

SECRET: Final = "cluster.secret"  # in keys/
NAMES_CHECKED_MAX: Final = 64  # with a wrong secret, one in 256 names is still in the right partition
# Enough names in the right partition to accept a secret. A wrong one passes 1 in 16 million times.
NAMES_CONCLUSIVE: Final = 3
COMMAND: Final = "heliograph keys restore"
TEXT_PREFIX: Final = "heliograph-secret-1."  # of an exported secret


class SecretLost(Exception):
    """The secret is missing, damaged, or belongs to other data. The message says how to restore it."""


def load(directory: DataDirectory, rows: Reader) -> bytes:
    """Read the secret and check that it fits the data. Creates one only if there is no data yet. Raises
    SecretLost, OSError."""
    path = directory.keys / SECRET
    secret = _read(path)
    if problem := _find_problem(directory, rows, secret):
        raise SecretLost(
            f"{path}: {problem}. With a wrong one, users could not sign in and "
            "others could take their names. "
            f"Restore it with `{COMMAND} --data {directory.path} --from SOURCE`, where SOURCE is a backup "
            "or the file keys/cluster.secret of another member of the cluster"
        )
    if secret is None:
        secret = os.urandom(SECRET_BYTES)
        write_durably(path, secret)
    fingerprint = _fingerprint(secret)
    if _stored_fingerprint(directory) != fingerprint:
        write_durably(directory.secret_fingerprint, fingerprint.hex().encode() + b"\n")
    return secret


def find_problem(directory: DataDirectory, rows: Reader) -> str:
    """Describe what is wrong with the secret of a stopped node; empty if it is right. Changes nothing."""
    problem = _find_problem(directory, rows, _read(directory.keys / SECRET))
    return f"{directory.keys / SECRET}: {problem}: restore it with `{COMMAND}`" if problem else ""


# --- export and restore --------------------------------------------------------------------------------
def export_text(data: Path) -> str:
    """Return the secret in the data directory `data`, as text. The node may be running. Raises SecretLost,
    OSError."""
    path = data / "keys" / SECRET
    secret = path.read_bytes()
    expected = _read_fingerprint(data / "secret.fingerprint")
    if len(secret) != SECRET_BYTES or (expected and expected != _fingerprint(secret)):
        raise SecretLost(f"{path} is damaged too: export the secret of another member")
    return TEXT_PREFIX + secret.hex()


def from_text(line: str) -> bytes:
    """Parse the output of `export_text`. Raises SecretLost."""
    try:
        secret = bytes.fromhex(line.strip().removeprefix(TEXT_PREFIX))
    except ValueError:
        secret = b""
    if not line.strip().startswith(TEXT_PREFIX) or len(secret) != SECRET_BYTES:
        raise SecretLost(
            f"this is not an exported secret, which is {TEXT_PREFIX} followed by {2 * SECRET_BYTES} digits"
        )
    return secret


def from_file(path: Path) -> bytes:
    """Read the secret from a member's data directory, from its file `cluster.secret`, or from a file with the
    output of `export_text`. Raises SecretLost, OSError."""
    content = (path / "keys" / SECRET if presence.is_dir(path) else path).read_bytes()
    if len(content) in (SECRET_BYTES, EDGE_SECRET_BYTES):
        return content
    try:
        line = first_line(BytesIO(content))
    except NotText:
        return content  # the checks say what is wrong with it
    return from_text(line) if line.startswith(TEXT_PREFIX) else content


def restore_secret(data: Path, secret: bytes) -> None:
    """Write the secret of a stopped node, if it fits the data. Raises SecretLost, and the errors of opening a
    data directory and its shards."""
    if not has_identity(data):
        raise DirectoryDamaged(f"{data} is not a data directory: it has no node.json")
    with DataDirectory.open(data, now=0, boot=False) as directory, ExitStack() as opened:
        paths = [directory.shards / f"{number:02}" for number in range(directory.identity.shard_count)]
        check_shards_exist(paths, directory.journal)
        shards = [opened.enter_context(closing(Shard(path))) for path in paths]
        with Snapshot(shards) as rows:
            problem = _find_problem(directory, rows, secret)
        if problem:
            raise SecretLost(f"this is not the secret of {data}: {problem}. No file was changed")
        write_durably(directory.keys / SECRET, secret)


# --- checks --------------------------------------------------------------------------------------------
def _find_problem(directory: DataDirectory, rows: Reader, secret: bytes | None) -> str:
    expected = _stored_fingerprint(directory)
    row = meta_rows.cluster(rows)
    partitions = directory.identity.partition_count
    # The CA's key decides in a cluster, whose names may be on other nodes.
    is_decided = row is not None and (secret is None or len(secret) != EDGE_SECRET_BYTES)
    names = [] if is_decided else _names(rows, partitions)
    if secret is None:
        return "it is missing" if expected or row is not None or names else ""
    is_edge = len(secret) == EDGE_SECRET_BYTES
    if len(secret) != SECRET_BYTES and not is_edge:
        return f"it has {len(secret)} bytes instead of {SECRET_BYTES}"
    if row is not None and not is_edge:
        try:
            certificates.open_key(row.ca, row.ca_key, secret)
        except BadCertificate:
            return "it does not decrypt the key of the cluster's CA: it was changed, or belongs to other data"
        return ""
    key = derive(secret, "names")
    misplaced = [name for home, name in names if partition_of_name(name, key, partitions) != home]
    if misplaced:
        return f"{len(misplaced)} of {len(names)} usernames are not found with it: it was changed"
    if expected and expected != _fingerprint(secret) and len(names) < NAMES_CONCLUSIVE:
        return "it is not the secret with which this data was created: it was changed"
    return ""


def partition_of_name(name: str, key: bytes, partitions: int) -> int:
    """Return the partition that stores this username. Case does not matter."""
    return int.from_bytes(blake3(name.lower().encode(), key=key).digest(8), "big") % partitions


def _names(rows: Reader, partitions: int) -> list[tuple[int, str]]:
    """At most NAMES_CHECKED_MAX usernames, each with the partition that stores it."""
    names = ((key.partition, key.name) for home in range(partitions) for key, _ in NAMES.scan(rows, home))
    return list(islice(names, NAMES_CHECKED_MAX))


def _read(path: Path) -> bytes | None:
    try:
        return path.read_bytes()
    except FileNotFoundError:
        return None


def _fingerprint(secret: bytes) -> bytes:
    return derive(secret, "fingerprint")


def _stored_fingerprint(directory: DataDirectory) -> bytes:
    return _read_fingerprint(directory.secret_fingerprint)


def _read_fingerprint(path: Path) -> bytes:
    """Return the fingerprint in a file; empty if it is missing or damaged. The other checks then decide."""
    try:
        fingerprint = bytes.fromhex(path.read_text("ascii"))
    except (FileNotFoundError, ValueError):
        return b""
    return fingerprint if len(fingerprint) == SECRET_BYTES else b""
