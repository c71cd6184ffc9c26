"""Evidence packages: a ZIP file with everything that a legal hold keeps, signed by the cluster.

`SHA256SUMS` has the hash of each other file, and `SHA256SUMS.sig` its Ed25519 signature. So sha256sum and
OpenSSL suffice to verify a package, without Heliograph. The key follows from the cluster's secret, so all
nodes except edge nodes have the same one, forever.

The package is made while it is sent: it takes no disk space, and each original is read once.
"""

import os
import zlib
from collections.abc import AsyncGenerator, Awaitable, Callable
from datetime import datetime
from hashlib import sha256
from io import FileIO
from typing import TYPE_CHECKING, Final, NamedTuple

import msgspec
import trio
from cryptography.hazmat.primitives.asymmetric.ed25519 import Ed25519PrivateKey

from cluster.clock import now_ms
from cluster.late_imports import LateModule
from cluster.partition.commands import Refused
from node.features.archives.builder import FileMissing, SizedFile, sized_files
from node.features.archives.file_checksums import READ_BYTES
from node.features.archives.zip_format import ZipWriter
from node.features.moderation import legal_hold_commands
from node.features.moderation.evidence_documents import EvidenceDocuments
from node.runtime.database import Reads
from node.runtime.logs import get_logger
from node.runtime.problems import Restoring
from node.social.people import rfc3339
from storage.shared_files import SharedFile

if TYPE_CHECKING:
    from cryptography.hazmat.primitives import serialization
else:
    serialization = LateModule("cryptography.hazmat.primitives.serialization")

SUMS: Final = "SHA256SUMS"
SIGNATURE: Final = "SHA256SUMS.sig"
KEY: Final = "public-key.pem"
EXPLANATION: Final = """\
This package was made by {site}. To verify it, run these commands in the folder with its files:

    sha256sum --check SHA256SUMS
    openssl pkeyutl -verify -pubin -inkey public-key.pem -rawin -in SHA256SUMS -sigfile SHA256SUMS.sig

The first one compares each file with its hash, the second one checks the signature of the list of hashes.
Compare the fingerprint of the key with the one that the operator of the site has given you:

    openssl pkey -pubin -in public-key.pem -outform DER | sha256sum

hold.json says what was held, since when, and why. The other documents have entries with a state: "present"
(when the package was made), "changed" and "deleted" (how it was until then), "since" (how it was from then
on). A present post with "trashed_at" is in its author's trash.
"""

log = get_logger("evidence")
OpenFile = Callable[[bytes], Awaitable[FileIO | SharedFile]]


class Site(NamedTuple):
    """What a package says about who made it."""

    name: str
    url: str
    admin: str  # a username; empty for the operator


class Document(NamedTuple):
    path: str
    deflated: bytes
    crc: int
    size: int
    digest: str  # SHA-256


class Package(NamedTuple):
    username: str  # of the author
    documents: list[Document]
    files: list[SizedFile]


def public_pem(key: bytes) -> str:
    """Return the public key of signatures, as OpenSSL reads it."""
    public = Ed25519PrivateKey.from_private_bytes(key).public_key()
    return public.public_bytes(
        serialization.Encoding.PEM, serialization.PublicFormat.SubjectPublicKeyInfo
    ).decode()


def fingerprint(key: bytes) -> str:
    """Return the SHA-256 hash of the public key in DER form."""
    public = Ed25519PrivateKey.from_private_bytes(key).public_key()
    return sha256(
        public.public_bytes(serialization.Encoding.DER, serialization.PublicFormat.SubjectPublicKeyInfo)
    ).hexdigest()


def read_package(database: Reads, hold_id: int, site: Site) -> Package:
    """Read the documents, all from the same moment. Runs in a thread. Raises Refused `not_found`."""
    now = now_ms()
    with database.read() as rows:
        hold = legal_hold_commands.find(rows, hold_id)
        if hold is None:
            raise Refused("not_found", f"there is no legal hold {hold_id}")
        reader = EvidenceDocuments(rows, hold_id, hold, now)
        documents = []
        for name, values in reader.all():
            lines = ",\n".join(msgspec.json.encode(value).decode() for value in values)
            documents.append(pack(f"{name}.json", f"[\n{lines}\n]\n".encode()))
        files = sized_files(rows, reader.files.values())
        facts = {
            "hold": str(hold_id),
            "kind": hold.kind,
            "id": str(hold.subject),
            "username": hold.username,
            "user_id": str(hold.author),
            "reason": hold.reason,
            "held_since": rfc3339(hold.since_ms),
            "made_at": rfc3339(now),
            "made_by": site.admin or "the operator",
            "site": site.name,
            "url": site.url,
            "not_kept": reader.skipped(),
        }
    documents.insert(0, pack("hold.json", msgspec.json.format(msgspec.json.encode(facts), indent=1) + b"\n"))
    return Package(hold.username, documents, files)


def pack(path: str, data: bytes) -> Document:
    deflated = zlib.compress(data, wbits=-zlib.MAX_WBITS)
    return Document(path, deflated, zlib.crc32(data), len(data), sha256(data).hexdigest())


async def send_package(
    package: Package, site: Site, key: bytes, open_file: OpenFile
) -> AsyncGenerator[bytes]:
    """Yield the bytes of the ZIP file. `open_file` opens a blob, from another node if necessary; it raises
    FileMissing. A file that no node has is named in `missing.txt`."""
    writer, at = ZipWriter(), datetime.fromisoformat(rfc3339(now_ms()))
    sums: list[str] = []
    missing: list[str] = []

    def document(content: Document) -> bytes:
        if content.path not in (SUMS, SIGNATURE):
            sums.append(f"{content.digest}  {content.path}\n")
        return (
            writer.header(content.path, at, content.crc, content.size, len(content.deflated))
            + content.deflated
        )

    for entry in package.documents:
        yield document(entry)
    for file in package.files:
        try:
            opened = [await open_file(file.parts[0].hash)]
        except FileMissing as error:
            log.warning("file_not_in_evidence", blob=file.blob.hex(), reason=str(error))
            reason = f": {error}" if str(error) == Restoring.DETAIL else ""
            missing.append(f"{file.path}{reason}\n")
            continue
        yield writer.begin(file.path, at, file.size)
        crc, digest = 0, sha256()
        for part in file.parts:
            source = opened.pop() if opened else await open_file(part.hash)
            try:
                for start in range(0, part.size, READ_BYTES):
                    count = min(READ_BYTES, part.size - start)
                    data = await trio.to_thread.run_sync(os.pread, source.fileno(), count, start)
                    crc = zlib.crc32(data, crc)
                    digest.update(data)
                    yield data
            finally:
                source.close()
        yield writer.finish(crc)
        sums.append(f"{digest.hexdigest()}  {file.path}\n")
    if missing:
        yield document(pack("missing.txt", "".join(missing).encode()))
    yield document(pack(KEY, public_pem(key).encode()))
    yield document(pack("README.txt", EXPLANATION.format(site=site.name or site.url).encode()))
    listed = "".join(sums).encode()
    yield document(pack(SUMS, listed))
    yield document(pack(SIGNATURE, Ed25519PrivateKey.from_private_bytes(key).sign(listed)))
    yield writer.end()


class EvidenceSecret(bytes):
    """Signs evidence packages. It is the same on all nodes except edge nodes."""
