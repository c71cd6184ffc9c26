"""Recognizes devices that signed in before, so that other people's wrong passwords do not lock them out.

The response to a sign-in has a signed mark in `Heliograph-Device`; browsers keep it in a cookie, the CLI in a
file. A sign-in with the mark counts only against that device. The mark grants nothing else: a thief gets the
attempts of one more address. Marks are not stored on the server, and every node can check them. For clients
that keep none, each account has digests of the addresses from which its owner last signed in.
"""

from base64 import urlsafe_b64encode
from collections.abc import Callable, Iterable
from os import urandom
from typing import Final

import msgspec

from node.runtime.tokens import Signer, TokenError

DEVICE_S: Final = 365 * 86400  # how long a mark is valid
ACCOUNTS_MAX: Final = 4  # marks per device: a family may share a browser
CHARACTERS_MAX: Final = 512  # of the header that are read; four marks have 272
_PURPOSE: Final = "device"
_NAME_PURPOSE: Final = "device name"
_ADDRESS_PURPOSE: Final = "known address"
_BYTES: Final = 9  # of a name's digest and of a device's number: 12 characters of base64 each


class Device(msgspec.Struct, frozen=True):
    """The program with which somebody signs in."""

    user_agent: str = ""
    marks: str = ""  # that it got at earlier sign-ins
    origin: str = ""  # of this site as a browser sees it, for passkeys
    keep_marks: Callable[[str], None] = lambda _: None  # gets the marks for its next sign-in


class Mark(msgspec.Struct, frozen=True):
    """One account on one device."""

    name: str  # digest of the username, so that a mark does not reveal it
    device: str  # random
    expires: int  # seconds since 1970


class KnownDevices:
    """Reads and writes marks. `now` is in seconds since 1970."""

    def __init__(self, signer: Signer) -> None:
        self._signer = signer

    def find(self, header: str, name: str, now: int) -> str | None:
        """Return the number of the device, if it signed in to this account before."""
        digest = self._digest(name)
        return next((mark.device for mark in self._read(header, now) if mark.name == digest), None)

    def add(self, header: str, name: str, now: int) -> str:
        """Return the header's value after a sign-in to this account. The oldest marks are dropped."""
        digest = self._digest(name)
        device = self.find(header, name, now) or _text(urandom(_BYTES))
        others = [mark for mark in self._read(header, now) if mark.name != digest]
        marks = [Mark(digest, device, now + DEVICE_S), *others][:ACCOUNTS_MAX]
        return "~".join(self._write(mark) for mark in marks)

    def digest_address(self, name: str, address: str) -> bytes:
        """Return what is stored of an address from which the owner signed in. It reveals neither the address
        nor that another account shares it."""
        return self._signer.secret(_ADDRESS_PURPOSE, name, address)[:_BYTES]

    def _read(self, header: str, now: int) -> Iterable[Mark]:
        for text in header[:CHARACTERS_MAX].split("~")[:ACCOUNTS_MAX]:
            name, _, rest = text.partition(".")
            device, _, rest = rest.partition(".")
            expires, _, signature = rest.partition(".")
            if not (expires.isascii() and expires.isdecimal()):
                continue
            try:
                self._signer.verify(_PURPOSE, (name, device), int(expires), signature, now)
            except TokenError:
                continue
            yield Mark(name, device, int(expires))

    def _write(self, mark: Mark) -> str:
        signature = self._signer.sign(_PURPOSE, (mark.name, mark.device), mark.expires)
        return f"{mark.name}.{mark.device}.{mark.expires}.{signature}"

    def _digest(self, name: str) -> str:
        return _text(self._signer.secret(_NAME_PURPOSE, name)[:_BYTES])


def _text(data: bytes) -> str:
    return urlsafe_b64encode(data).decode()
