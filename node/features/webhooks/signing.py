"""Secrets and signatures of webhooks, as Standard Webhooks describes them.

https://github.com/standard-webhooks/standard-webhooks/blob/main/spec/standard-webhooks.md
"""

import hmac
from base64 import b64encode
from typing import Final

from blake3 import blake3

from node.runtime.tokens import Signer
from node.social.webhook_rows import Webhook

PREFIX: Final = "whsec_"
# After a secret was replaced, messages are also signed with the one before, so that receivers can change it.
BOTH_MS: Final = 24 * 3600 * 1000
GENERATIONS_TRIED_MAX: Final = 16  # each adds 48 bytes to a header
_USE: Final = "webhooks"


def secret_of(signer: Signer, webhook: Webhook, number: int, issued_ms: int) -> bytes:
    """Return the secret with this number, which was made at this time."""
    key = next(signer.keys_for(_USE, issued_ms))
    return blake3(webhook.salt + number.to_bytes(8, "big"), key=key).digest()


def _present_secret(signer: Signer, webhook: Webhook) -> bytes:
    return secret_of(signer, webhook, webhook.secret, max(webhook.made_ms, webhook.replaced_ms))


def secret_text(signer: Signer, webhook: Webhook) -> str:
    """Return the present secret, as libraries for webhooks expect it."""
    return PREFIX + b64encode(_present_secret(signer, webhook)).decode()


def sign(signer: Signer, webhook: Webhook, message_id: str, at_ms: int, body: bytes) -> dict[str, str]:
    """Return the headers with the signature of a message that is sent at this time."""
    at_s = at_ms // 1000
    secrets = [_present_secret(signer, webhook)]
    if webhook.secret > 1 and at_ms < webhook.replaced_ms + BOTH_MS:
        # The row does not say when the previous secret was made, unless it is the first.
        times = [webhook.made_ms]
        if webhook.secret > 2:
            times += signer.starts_between(_USE, webhook.made_ms, webhook.replaced_ms)[:GENERATIONS_TRIED_MAX]
        secrets += [secret_of(signer, webhook, webhook.secret - 1, issued_ms) for issued_ms in times]
    signatures = [signature(secret, message_id, at_s, body) for secret in secrets]
    return {
        "webhook-id": message_id,
        "webhook-timestamp": str(at_s),
        "webhook-signature": " ".join(signatures),
    }


def signature(secret: bytes, message_id: str, at_s: int, body: bytes) -> str:
    signed = b"%b.%d.%b" % (message_id.encode(), at_s, body)
    return "v1," + b64encode(hmac.digest(secret, signed, "sha256")).decode()
