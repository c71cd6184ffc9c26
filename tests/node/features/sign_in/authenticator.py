"""An authenticator in software, and the browser in front of it: it makes passkeys and signs challenges."""

import json
from hashlib import sha256
from os import urandom

from cryptography.hazmat.primitives import hashes
from cryptography.hazmat.primitives.asymmetric import ec
from fido2.cose import ES256
from fido2.webauthn import AttestationObject, AttestedCredentialData, AuthenticatorData

from node.features.sign_in.passkeys import to_text

PRESENT, VERIFIED, ATTESTED = 1, 4, 64


class Authenticator:
    """Has one passkey. `count` is None for passkeys that are synced between devices, which have no
    counter."""

    def __init__(self, origin, count=None):
        self.origin = origin
        self.count = count
        self.id = urandom(16)
        self._key = ec.generate_private_key(ec.SECP256R1())

    def _client_data(self, kind, challenge):
        data = {
            "type": f"webauthn.{kind}",
            "challenge": challenge,
            "origin": self.origin,
            "crossOrigin": False,
        }
        return json.dumps(data).encode()

    def _data(self, rp_id, flags, credential=b""):
        if self.count is not None:
            self.count += 1
        hashed = sha256(rp_id.encode()).digest()
        return AuthenticatorData.create(hashed, flags, self.count or 0, credential)

    def create(self, options, flags=PRESENT | VERIFIED):
        """The body of the request that adds the passkey."""
        self.user = options["user"]
        key = ES256.from_cryptography_key(self._key.public_key())
        credential = AttestedCredentialData.create(bytes(16), self.id, key)
        data = self._data(options["rp_id"], flags | ATTESTED, credential)
        attestation = AttestationObject.create("none", data, {})
        client_data = self._client_data("create", options["challenge"])
        return {
            "client_data": to_text(client_data),
            "attestation": to_text(bytes(attestation)),
            "name": "Key",
        }

    def get(self, options, flags=PRESENT | VERIFIED):
        """The `passkey` of a sign-in."""
        client_data = self._client_data("get", options["challenge"])
        data = self._data(options["rp_id"], flags)
        signature = self._key.sign(bytes(data) + sha256(client_data).digest(), ec.ECDSA(hashes.SHA256()))
        return {
            "id": to_text(self.id),
            "client_data": to_text(client_data),
            "authenticator_data": to_text(bytes(data)),
            "signature": to_text(signature),
            "user": self.user,
        }
