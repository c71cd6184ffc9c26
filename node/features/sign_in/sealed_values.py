"""Signed records that a browser carries from one step of a sign-in to the next, so that any node can
continue. The browser can read them."""

from typing import Final, TypeVar

import msgspec

from cluster.clock import now_s
from node.features.sign_in.passkeys import from_text, to_text
from node.runtime.tokens import SIGNATURE_BYTES, Signer, TokenError

Record = TypeVar("Record", bound=msgspec.Struct)
_USE: Final = "sealed value"
_TIME_DIGITS: Final = 10
_HEAD: Final = _TIME_DIGITS + len(to_text(bytes(SIGNATURE_BYTES)))


def seal(signer: Signer, record: msgspec.Struct, life_s: int) -> str:
    """Return base64url characters. The name of the record's type is part of the signature."""
    body, until_s = to_text(msgspec.msgpack.encode(record)), now_s() + life_s
    return f"{until_s:0{_TIME_DIGITS}}{signer.sign(_USE, (type(record).__name__, body), until_s)}{body}"


def unseal[Record: msgspec.Struct](signer: Signer, record_type: type[Record], text: str) -> Record:
    """Raises TokenError."""
    until_s, signature, body = text[:_TIME_DIGITS], text[_TIME_DIGITS:_HEAD], text[_HEAD:]
    if not text.isascii() or not until_s.isdecimal():
        raise TokenError("it is not complete")
    signer.verify(_USE, (record_type.__name__, body), int(until_s), signature, now_s())
    return msgspec.msgpack.decode(from_text(body), type=record_type)
