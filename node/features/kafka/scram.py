"""The server's side of SCRAM-SHA-256 (RFC 5802, RFC 7677); pure.

Both sides prove that they know the password, which is not sent. Here it is an API key. An account may have
several, and the client names only the account, so its proof is compared with all of them.
"""

import hashlib
import hmac
from base64 import b64decode, b64encode
from collections.abc import Mapping
from typing import Final, NamedTuple

MECHANISM: Final = "SCRAM-SHA-256"
ITERATIONS: Final = 4096  # the least that clients accept; API keys are random, so guessing them is hopeless
NONCE_MAX: Final = 200  # characters
_HASH: Final = "sha256"


class BadExchange(Exception):
    """The client does not follow the protocol."""


class Verifier(NamedTuple):
    """What follows from a password, and suffices to check it."""

    stored_key: bytes
    server_key: bytes


class Started(NamedTuple):
    """The exchange after the client's first message."""

    username: str
    nonce: str  # of both sides
    so_far: str  # both first messages, as far as they are part of the proof


def make_verifier(password: str, salt: bytes) -> Verifier:
    """Takes about 2 ms."""
    salted = hashlib.pbkdf2_hmac(_HASH, password.encode(), salt, ITERATIONS)
    client_key = hmac.digest(salted, b"Client Key", _HASH)
    return Verifier(hashlib.sha256(client_key).digest(), hmac.digest(salted, b"Server Key", _HASH))


def username_of(message: bytes) -> str:
    """Return the name in the client's first message. Raises BadExchange."""
    return _parse_first(message)[1]


def _parse_first(message: bytes) -> tuple[str, str, str]:
    """Return the message without its prefix, the username and the client's nonce."""
    try:
        prefix, _, bare = message.decode().split(",", 2)
        fields = _fields(bare)
        name, nonce = fields["n"].replace("=2C", ",").replace("=3D", "="), fields["r"]
    except (ValueError, KeyError):
        raise BadExchange("want a first message of SCRAM") from None
    if prefix not in ("n", "y") or not 0 < len(nonce) <= NONCE_MAX:
        raise BadExchange("channel binding is not supported")
    return bare, name, nonce


def _fields(text: str) -> dict[str, str]:
    return {field[:1]: field[2:] for field in text.split(",") if field[1:2] == "="}


def start(message: bytes, own_nonce: str, salt: bytes) -> tuple[Started, bytes]:
    """Read the client's first message, and return the answer. Raises BadExchange."""
    bare, name, nonce = _parse_first(message)
    answer = f"r={nonce}{own_nonce},s={b64encode(salt).decode()},i={ITERATIONS}"
    return Started(name, own_nonce, f"{bare},{answer}"), answer.encode()


def finish(started: Started, message: bytes, verifiers: Mapping[int, Verifier]) -> tuple[int, bytes] | None:
    """Return the key of the verifier whose password the client has proved to know, and the server's own
    proof; None if there is none. Raises BadExchange."""
    try:
        without_proof, _, encoded = message.decode().rpartition(",p=")
        nonce, proof = _fields(without_proof)["r"], b64decode(encoded, validate=True)
    except (ValueError, KeyError):
        raise BadExchange("want a final message of SCRAM") from None
    # Some clients repeat their own part of the nonce, so only the end is compared.
    if not nonce.endswith(started.nonce) or len(proof) != hashlib.sha256().digest_size:
        return None
    said = f"{started.so_far},{without_proof}".encode()
    for key, (stored_key, server_key) in verifiers.items():
        signature = hmac.digest(stored_key, said, _HASH)
        client_key = bytes(byte ^ other for byte, other in zip(signature, proof, strict=True))
        if hmac.compare_digest(hashlib.sha256(client_key).digest(), stored_key):
            return key, b"v=" + b64encode(hmac.digest(server_key, said, _HASH))
    return None
