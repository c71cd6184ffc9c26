"""Codes of authenticator apps (TOTP, RFC 6238): six digits that change every 30 seconds.

The secret follows from a key of the cluster and a random number that is stored, so that no row contains it.
"""

import hmac
from base64 import b32encode
from typing import Final
from urllib.parse import quote, urlencode

from node.runtime.tokens import Signer

DIGITS: Final = 6
STEP_S: Final = 30
DRIFT: Final = 1  # steps by which the clock of a phone may differ
NUMBER_BYTES: Final = 16  # of the random number
TIME_BYTES: Final = 8
SECRET_BYTES: Final = 20  # of SHA-1, which all apps support
_PURPOSE: Final = "authenticator app"


def secret_of(signer: Signer, user: int, number: bytes) -> bytes:
    issued_ms = int.from_bytes(number[NUMBER_BYTES:], "big")
    return signer.secret(_PURPOSE, str(user), number.hex(), issued_ms=issued_ms)[:SECRET_BYTES]


def new_number(signer: Signer, random: bytes, now_ms: int) -> bytes:
    """Return the number of a new app: NUMBER_BYTES random ones, and a time that selects the key, unless that
    is the key of the first releases."""
    starts = signer.starts_between(_PURPOSE, 0, now_ms)
    return random + starts[0].to_bytes(TIME_BYTES, "big") if starts else random


def code_at(secret: bytes, step: int) -> str:
    digest = hmac.digest(secret, step.to_bytes(8, "big"), "sha1")
    start = digest[-1] & 15
    value = int.from_bytes(digest[start : start + 4], "big") & 0x7FFFFFFF
    return f"{value % 10**DIGITS:0{DIGITS}}"


def find_step(secret: bytes, code: str, now_s: int) -> int:
    """Return the time step to which a code belongs; 0 if it is wrong."""
    typed = "".join(code.split()).encode()
    matching_step = 0
    for step in range(now_s // STEP_S - DRIFT, now_s // STEP_S + DRIFT + 1):
        if hmac.compare_digest(code_at(secret, step).encode(), typed):
            matching_step = step
    return matching_step


def key_text(secret: bytes) -> str:
    """Return the secret for people who type it, in groups of four letters."""
    text = b32encode(secret).decode()
    return " ".join(text[start : start + 4] for start in range(0, len(text), 4))


def setup_uri(secret: bytes, username: str, site: str) -> str:
    """Return the content of the QR code that an app scans. A colon separates the site from the username, so
    neither may have one."""
    issuer = " ".join(site.replace(":", " ").split())
    values = urlencode({"secret": b32encode(secret).decode(), "issuer": issuer}, quote_via=quote)
    return f"otpauth://totp/{quote(issuer, safe='')}:{quote(username, safe='')}?{values}"
