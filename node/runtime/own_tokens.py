"""Reads access tokens in exactly the form in which the nodes of a cluster write them.

PyJWT accepts many kinds of tokens, and needs as long to take one apart as for its signature. Whatever has
another form than ours is left to it (`tokens.py`), so both accept and reject the same tokens. libsodium
verifies a signature in half the time of OpenSSL.
"""

import binascii
from typing import TYPE_CHECKING, Final

import msgspec
from cryptography.hazmat.primitives.asymmetric.ed25519 import Ed25519PublicKey

from cluster.late_imports import LateModule

if TYPE_CHECKING:
    from nacl import bindings, exceptions
else:
    bindings = LateModule("nacl.bindings")
    exceptions = LateModule("nacl.exceptions")

# base64url has two other characters than base64, whose own become invalid here, like its padding.
_TO_BASE64: Final = bytes.maketrans(b"-_+/=", b"+/!!!")
_PADDING: Final = (b"", b"===", b"==", b"=")  # by the length modulo 4; after 1, nothing is valid
SIGNATURE_BYTES: Final = 64


class WrongSignature(Exception):
    """The token has our form, but nobody signed it with this key."""


class Payload(msgspec.Struct, frozen=True, forbid_unknown_fields=True):
    """The claims of our tokens, by their registered names."""

    iss: str
    sub: str
    sid: str
    iat: int
    exp: int


_decode: Final = msgspec.json.Decoder(Payload).decode


def read_payload(token: str, key: Ed25519PublicKey) -> Payload | None:
    """Return the verified payload of a token whose header is known to be ours; None if it has another form
    than our tokens. Raises WrongSignature."""
    try:
        signed, _, signature = token.encode("ascii").rpartition(b".")
        payload = _decode(_from_base64url(signed.partition(b".")[2]))
        signature = _from_base64url(signature)
    except (ValueError, msgspec.DecodeError):  # binascii.Error and UnicodeEncodeError are ValueErrors
        return None
    if len(signature) != SIGNATURE_BYTES:
        return None
    try:
        bindings.crypto_sign_open(signature + signed, key.public_bytes_raw())
    except exceptions.BadSignatureError:
        raise WrongSignature from None
    return payload


def _from_base64url(text: bytes) -> bytes:
    """Raises ValueError unless this is how the bytes are written."""
    base64 = text.translate(_TO_BASE64) + _PADDING[len(text) % 4]
    data = binascii.a2b_base64(base64, strict_mode=True)
    if binascii.b2a_base64(data, newline=False) != base64:
        raise ValueError("the last character has surplus bits")
    return data
