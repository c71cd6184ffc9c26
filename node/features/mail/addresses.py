"""Checks mail addresses, and makes the keyed digest under which their accounts are found."""

import re
from typing import Final

import idna

from node.features.mail.address_commands import ADDRESS_MAX, Address
from node.runtime.tokens import Signer

LOCAL_MAX: Final = 64  # characters before the @ (RFC 5321 §4.5.3.1.1)
DIGEST_BYTES: Final = 16
_PURPOSE: Final = "mail address"
# Every address that mail servers use. Quoted local parts and comments are allowed by the standard, but nobody
# has them.
_LOCAL: Final = re.compile(r"[A-Za-z0-9!#$%&'*+/=?^_`{|}~-]+(?:\.[A-Za-z0-9!#$%&'*+/=?^_`{|}~-]+)*")
_HOST: Final = re.compile(r"[a-z0-9](?:[a-z0-9-]*[a-z0-9])?(?:\.[a-z0-9](?:[a-z0-9-]*[a-z0-9])?)*")


def checked(text: str) -> str | None:
    """Return the address as mail servers write it, or None if it is not one."""
    local, _, host = text.strip().rpartition("@")
    try:
        host = idna.encode(host, uts46=True).decode() if host else ""
    except idna.IDNAError:
        return None
    address = f"{local}@{host}"
    if not _LOCAL.fullmatch(local) or not _HOST.fullmatch(host) or len(local) > LOCAL_MAX:
        return None
    return address if len(address) <= ADDRESS_MAX else None


def with_digest(signer: Signer, address: str, partitions: int) -> Address:
    """Return the address with the place where its accounts are found. Case does not matter."""
    digest = signer.secret(_PURPOSE, address.lower())[:DIGEST_BYTES]
    return Address(address, digest, int.from_bytes(digest[:4], "big") % partitions)
