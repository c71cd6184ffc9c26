"""Encrypts a secret of a backup with a passphrase, using scrypt (RFC 7914) and ChaCha20-Poly1305 (RFC 8439).

The random salt and nonce are stored next to the encrypted bytes.
"""

import os
from base64 import b64decode, b64encode
from typing import Final

import msgspec
from cryptography.exceptions import InvalidTag
from cryptography.hazmat.primitives.ciphers.aead import ChaCha20Poly1305
from cryptography.hazmat.primitives.kdf.scrypt import Scrypt

from node.runtime.opaque_strings import normalised, spellings

PASSPHRASE_MIN: Final = 8  # characters; scrypt makes guessing slow, but not impossible
SCRYPT_N: Final = 1 << 15  # uses 32 MiB with r = 8, which every node has available
SCRYPT_R: Final = 8
SCRYPT_P: Final = 3
SCRYPT_WORK_MAX: Final = 1 << 25  # the largest n · r · p that is accepted from a file; `seal` uses a fortieth
KEY_BYTES: Final = 32
BYTE_ORDER_MARK: Final = "\ufeff"
_PURPOSE: Final = b"heliograph backup: the cluster's secret"


class WrongPassphrase(Exception):
    """The passphrase is wrong, or the encrypted bytes were changed; the two cannot be distinguished."""


class Sealed(msgspec.Struct, frozen=True):
    kdf: str  # "scrypt"
    n: int
    r: int
    p: int
    salt: str  # base64
    nonce: str
    box: str


def seal(secret: bytes, passphrase: str, purpose: bytes = _PURPOSE) -> Sealed:
    """Encrypt a secret. `unseal` needs the same `purpose`. Takes 0.3 s and 32 MiB. Raises ValueError for a
    passphrase that is too short."""
    passphrase = normalised(passphrase)
    if len(passphrase) < PASSPHRASE_MIN:
        raise ValueError(f"a passphrase must have at least {PASSPHRASE_MIN} characters")
    salt, nonce = os.urandom(16), os.urandom(12)
    key = _key(passphrase, salt, SCRYPT_N, SCRYPT_R, SCRYPT_P)
    box = ChaCha20Poly1305(key).encrypt(nonce, secret, purpose)
    return Sealed(
        "scrypt", SCRYPT_N, SCRYPT_R, SCRYPT_P, *(b64encode(raw).decode() for raw in (salt, nonce, box))
    )


def unseal(sealed: Sealed, passphrase: str, purpose: bytes = _PURPOSE) -> bytes:
    """Decrypt a secret. Raises WrongPassphrase, and ValueError for parameters that `seal` never uses."""
    if sealed.kdf != "scrypt" or not 0 < sealed.n * sealed.r * sealed.p <= SCRYPT_WORK_MAX:
        parameters = f"{sealed.kdf}, n={sealed.n}, r={sealed.r}, p={sealed.p}"
        raise ValueError(f"the secret was encrypted with unsupported parameters: {parameters}")
    salt, nonce, box = (b64decode(text, validate=True) for text in (sealed.salt, sealed.nonce, sealed.box))
    # Earlier versions did not normalize passphrases, and did not remove the byte-order mark of their files.
    old = (*spellings(passphrase)[1:], BYTE_ORDER_MARK + passphrase) if purpose == _PURPOSE else ()
    for written in (normalised(passphrase), *old):
        key = _key(written, salt, sealed.n, sealed.r, sealed.p)
        try:
            return ChaCha20Poly1305(key).decrypt(nonce, box, purpose)
        except InvalidTag:
            continue
    raise WrongPassphrase("the passphrase does not open this backup's secret")


def _key(passphrase: str, salt: bytes, n: int, r: int, p: int) -> bytes:
    return Scrypt(salt=salt, length=KEY_BYTES, n=n, r=r, p=p).derive(passphrase.encode())
