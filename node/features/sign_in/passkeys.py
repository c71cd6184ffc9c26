"""Passkeys (WebAuthn): challenges for browsers, and checks of their answers.

A challenge contains the time at which it expires and is signed, so it need not be stored, and any node can
check the answer. The state machine remembers the challenges that were used
(`accounts/second_factor_commands.py`).
"""

import struct
from base64 import urlsafe_b64decode, urlsafe_b64encode
from ipaddress import ip_address
from os import urandom
from typing import Any, Final

import msgspec
from cryptography.exceptions import UnsupportedAlgorithm

from node.runtime.tokens import Signer, TokenError

CHALLENGE_S: Final = 300  # to choose a passkey and to confirm it
NUMBER_BYTES: Final = 16
SIGN_IN: Final = "sign-in"
ADD: Final = "add"
# What the library raises for data that is not what it should be.
MALFORMED: Final = (
    *(ValueError, TypeError, LookupError, AttributeError, NotImplementedError, RecursionError),
    *(AssertionError, struct.error, UnsupportedAlgorithm, msgspec.DecodeError),
)
_PURPOSE: Final = "passkey"
_TIME_BYTES: Final = 8


class BadPasskey(Exception):
    """The answer of a browser is not valid. The message says why."""


class RelyingParty(msgspec.Struct, frozen=True):
    """This site, as passkeys know it."""

    id: str  # its host, without a port
    origin: str


class Challenge(msgspec.Struct, frozen=True):
    """A challenge that was answered."""

    number: bytes
    until_ms: int


class NewPasskey(msgspec.Struct, frozen=True):
    credential: bytes  # id and public key
    count: int
    is_verified: bool  # the authenticator checked its user, by a PIN or a fingerprint
    challenge: Challenge


class Assertion(msgspec.Struct, frozen=True):
    """The parts of an answer to a sign-in challenge, decoded."""

    credential_id: bytes
    client_data: bytes
    authenticator_data: bytes
    signature: bytes


class Proof(msgspec.Struct, frozen=True):
    """A valid answer to a sign-in challenge."""

    count: int
    is_verified: bool
    challenge: Challenge


def can_have_passkeys(host: str) -> bool:
    """Browsers accept names only, no addresses."""
    if not host:
        return False
    try:
        ip_address(host.strip("[]"))
    except ValueError:
        return True
    return False


def to_text(data: bytes) -> str:
    return urlsafe_b64encode(data).rstrip(b"=").decode()


def from_text(text: str) -> bytes:
    """Raises BadPasskey."""
    try:
        return urlsafe_b64decode(text.encode("ascii") + b"=" * (-len(text) % 4))
    except ValueError:
        raise BadPasskey("a value is not base64url") from None


def make_challenge(signer: Signer, purpose: str, now_s: int) -> str:
    until = now_s + CHALLENGE_S
    number = urandom(NUMBER_BYTES)
    signature = signer.sign(_PURPOSE, (purpose, number.hex()), until)
    return to_text(until.to_bytes(_TIME_BYTES, "big") + number + signature.encode())


def _read_challenge(signer: Signer, purpose: str, challenge: bytes, now_s: int) -> Challenge:
    until = int.from_bytes(challenge[:_TIME_BYTES], "big")
    number = challenge[_TIME_BYTES : _TIME_BYTES + NUMBER_BYTES]
    signature = challenge[_TIME_BYTES + NUMBER_BYTES :].decode("ascii", "replace")
    try:
        signer.verify(_PURPOSE, (purpose, number.hex()), until, signature, now_s)
    except TokenError:
        raise BadPasskey("the challenge has expired or is from another site") from None
    return Challenge(number, until * 1000)


def _server(site: RelyingParty) -> Any:
    # Imported here because it reads a long list of domains, and few sites have passkeys.
    from fido2.server import Fido2Server, reject_cross_origin
    from fido2.webauthn import PublicKeyCredentialRpEntity

    return Fido2Server(
        PublicKeyCredentialRpEntity(name=site.id, id=site.id),
        verify_origin=lambda origin: origin == site.origin,
        verify_top_origin=reject_cross_origin,
    )


def _state(client_data: bytes, *, verified: bool) -> tuple[bytes, dict[str, Any]]:
    """Return the challenge in the client's data, and what the library wants to know about the request."""
    challenge = msgspec.json.decode(client_data, type=dict[str, Any])["challenge"]
    required = "required" if verified else None
    return from_text(challenge), {"challenge": challenge, "user_verification": required}


def check_new(
    signer: Signer, site: RelyingParty, client_data: bytes, attestation: bytes, now_s: int
) -> NewPasskey:
    """Check the answer to a challenge for a new passkey. Raises BadPasskey."""
    try:
        challenge, state = _state(client_data, verified=False)
        used = _read_challenge(signer, ADD, challenge, now_s)
        registration = _server(site).register_complete(
            state,
            {
                "rawId": to_text(b""),
                "response": {
                    "clientDataJSON": to_text(client_data),
                    "attestationObject": to_text(attestation),
                },
            },
        )
        credential = bytes(registration.credential_data)
    except BadPasskey:
        raise
    except MALFORMED as error:
        raise BadPasskey(f"the passkey cannot be added: {error}"[:200]) from None
    return NewPasskey(credential, registration.counter, registration.is_user_verified(), used)


def credential_id(credential: bytes) -> bytes:
    """Return the id in a stored credential: after 16 bytes for the model and 2 bytes for the id's length."""
    return credential[18 : 18 + int.from_bytes(credential[16:18], "big")]


def check_assertion(
    signer: Signer, site: RelyingParty, credential: bytes, answer: Assertion, now_s: int, *, verified: bool
) -> Proof:
    """Check the answer to a sign-in challenge with the stored credential. `verified`: the authenticator must
    have checked its user. Raises BadPasskey."""
    try:
        from fido2.webauthn import AttestedCredentialData, AuthenticatorData

        challenge, state = _state(answer.client_data, verified=verified)
        used = _read_challenge(signer, SIGN_IN, challenge, now_s)
        _server(site).authenticate_complete(
            state,
            [AttestedCredentialData(credential)],
            {
                "rawId": to_text(answer.credential_id),
                "response": {
                    "clientDataJSON": to_text(answer.client_data),
                    "authenticatorData": to_text(answer.authenticator_data),
                    "signature": to_text(answer.signature),
                },
            },
        )
        data = AuthenticatorData(answer.authenticator_data)
    except BadPasskey:
        raise
    except MALFORMED as error:
        raise BadPasskey(f"the passkey is not valid here: {error}"[:200]) from None
    return Proof(data.counter, data.is_user_verified(), used)
