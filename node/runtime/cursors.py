"""Cursors: positions in lists, encrypted so that clients can neither read, change nor share them.

AES-GCM-SIV (RFC 8452) with the reader and the list as associated data. In this mode a constant nonce reveals
only that two cursors are equal. That is even useful: the same page always has the same cursor, and URLs are
12 bytes shorter.
"""

from base64 import urlsafe_b64decode, urlsafe_b64encode
from functools import lru_cache
from typing import Any

import msgspec
from cryptography.exceptions import InvalidTag
from cryptography.hazmat.primitives.ciphers.aead import AESGCMSIV

from node.runtime.problems import Problem

NONCE = bytes(12)
CURSOR_CHARACTERS_MAX = 2560  # most positions are a few ids, but a ranked feed names the posts that follow
AGE_S_MAX = 30 * 86400  # after a month, the list has little to do with what the client saw
DAY_S = 86400
SEALED_KEPT_MAX = 20_000  # about 6 MB
SEALED_KEPT_BYTES_MAX = 64  # longer positions are read once


class Cursors:
    """Encrypts positions with a secret of 32 bytes."""

    def __init__(self, secret: bytes) -> None:
        self._cipher = AESGCMSIV(secret)
        self._encode = msgspec.msgpack.Encoder().encode
        # The same page has the same cursor, and most pages are read several times.
        self._seal = lru_cache(SEALED_KEPT_MAX)(self._encrypt)

    def seal(self, position: Any, *, reader: int, name: str, now: int) -> str:
        """Return the cursor for `position` (a value that msgpack can encode) in the list `name`, as `reader`
        (0: a visitor) sees it.

        `name` identifies the list with its owner: `followers/123`. `now` is in seconds since 1970.
        """
        # The date without the time, so that the same page has the same cursor all day.
        plain = (now // DAY_S).to_bytes(3, "big") + self._encode(position)
        seal = self._seal if len(plain) <= SEALED_KEPT_BYTES_MAX else self._encrypt
        return seal(plain, _bound(reader, name))

    def _encrypt(self, plain: bytes, bound: bytes) -> str:
        return urlsafe_b64encode(self._cipher.encrypt(NONCE, plain, bound)).rstrip(b"=").decode()

    def open[T](self, cursor: str, kind: type[T], *, reader: int, name: str, now: int) -> T:
        """Return the position in a cursor, as `kind`. Raises Problem invalid_cursor if it is malformed,
        expired or of another reader or list; the problem does not say which."""
        if len(cursor) > CURSOR_CHARACTERS_MAX:
            raise _invalid()
        try:
            sealed = urlsafe_b64decode(cursor.encode("ascii") + b"=" * (-len(cursor) % 4))
            plain = self._cipher.decrypt(NONCE, sealed, _bound(reader, name))
            position = msgspec.msgpack.decode(plain[3:], type=kind)
        except (ValueError, InvalidTag, msgspec.DecodeError):
            raise _invalid() from None
        if (now // DAY_S - int.from_bytes(plain[:3], "big")) * DAY_S > AGE_S_MAX:
            raise _invalid()
        return position


def _bound(reader: int, name: str) -> bytes:
    return b"%d/%s" % (reader, name.encode())


def _invalid() -> Problem:
    return Problem(
        "invalid_cursor", "send the next_cursor of the previous page, unchanged and as the same user"
    )
