"""The certificate of a listener, which can be replaced while it serves. Open connections are not affected."""

import os
import ssl
from collections.abc import Callable
from pathlib import Path
from typing import Final

import trio

from node.runtime.logs import get_logger
from node.runtime.memory_file import memory_file
from node.runtime.settings import SettingsError

CHECK_INTERVAL_S: Final = 2.0  # between two looks at the files

log = get_logger("tls")

# Tasks wait here for SIGHUP, which concerns the whole process.
reload_requests: Final = trio.lowlevel.ParkingLot()


class Certificate:
    """A certificate chain with its key. Handshakes fail until it has one."""

    def __init__(self) -> None:
        self.pem = b""
        self.context = tls_context(b"")
        self.on_change: Callable[[bytes], None] = lambda _pem: None

    def replace(self, pem: bytes) -> None:
        """Show this chain to new connections. Raises ssl.SSLError, and then keeps the old one."""
        self.context, self.pem = tls_context(pem), pem
        self.on_change(pem)

    async def watch(self) -> None:
        """Follow the source of the certificate until cancelled, if it does not call `replace` itself."""


class CertificateFiles(Certificate):
    """A certificate that follows two files."""

    def __init__(self, section: str, chain_path: str, key_path: str) -> None:
        """`section` of the settings names the files. Raises SettingsError."""
        super().__init__()
        self._section = section
        self._paths = chain_path, key_path
        self._seen = self._versions()
        self._load()

    async def watch(self) -> None:
        while True:
            with trio.move_on_after(CHECK_INTERVAL_S) as waiting:
                await reload_requests.park()
            versions = self._versions()
            if versions != self._seen or not waiting.cancelled_caught:
                self._seen = versions
                try:
                    self._load()
                    log.info("certificate_reloaded", file=self._paths[0])
                except SettingsError as error:  # perhaps only one of the two files is new yet
                    log.warning("certificate_not_reloaded", reason=f"{error}; the old one stays in use")

    def _load(self) -> None:
        try:
            self.replace(b"\n".join(Path(path).read_bytes() for path in self._paths))
        except OSError as error:
            names = f"{self._section}.tls_cert, {self._section}.tls_key"
            raise SettingsError(f"{names}: {' and '.join(self._paths)} cannot be used: {error}") from None

    def _versions(self) -> list[tuple[int, int, int] | None]:
        return [_version(path) for path in self._paths]


def _version(path: str) -> tuple[int, int, int] | None:
    """Return numbers that change with the file, also behind a symbolic link. None if it is missing."""
    try:
        status = os.stat(path)
    except OSError:
        return None
    return status.st_ino, status.st_ctime_ns, status.st_size


def tls_context(pem: bytes) -> ssl.SSLContext:
    """Return a context that offers HTTP/2 and HTTP/1.1. Raises ssl.SSLError."""
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    context.minimum_version = ssl.TLSVersion.TLSv1_2  # these three as HTTP/2 demands (RFC 9113 §9.2)
    context.options |= ssl.OP_NO_COMPRESSION | ssl.OP_NO_RENEGOTIATION
    context.set_ciphers("ECDHE+AESGCM")
    context.set_alpn_protocols(["h2", "http/1.1"])
    if pem:
        with os.fdopen(memory_file("heliograph-tls"), "wb", buffering=0) as file:  # `ssl` only reads files
            file.write(pem)
            # Without a password, OpenSSL would ask for one on the terminal, and the node would wait.
            context.load_cert_chain(f"/proc/self/fd/{file.fileno()}", password="")
    return context
