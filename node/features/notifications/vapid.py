"""The key with which the site identifies itself to push services (VAPID, RFC 8292).

It is derived from the cluster's secret. So all nodes have the same one, it survives a restore, and nobody has
to create or store it. Browsers bind each subscription to the key; with another one, all would be useless.
"""

from base64 import urlsafe_b64encode
from typing import TYPE_CHECKING, Final
from urllib.parse import urlsplit

from cryptography.hazmat.primitives.asymmetric import ec

from cluster.late_imports import LateModule
from node.features.notifications.push_encryption import point_of

if TYPE_CHECKING:
    import jwt
else:
    jwt = LateModule("jwt")

P256_ORDER: Final = 0xFFFFFFFF00000000FFFFFFFFFFFFFFFFBCE6FAADA7179E84F3B9CAC2FC632551
TOKEN_S: Final = 12 * 3600  # push services accept at most 24 hours
RENEW_S: Final = 3600  # a token is replaced when it is valid for less than this
NO_CONTACT: Final = "mailto:unset@example.org"  # a domain that is reserved, so nobody gets the mail
TOKENS_MAX: Final = 100  # push services with a token in memory; there are five large ones


def contact_of(sender: str, public_url: str) -> str:
    """Return the site's mail address or its URL. Apple accepts only mailto: and https:, and no local
    names."""
    if _is_public_name(sender.rpartition("@")[2]):
        return f"mailto:{sender}"
    host = urlsplit(public_url).hostname or ""
    if not _is_public_name(host):
        return NO_CONTACT
    return public_url if public_url.startswith("https:") else f"https://{host}"


def _is_public_name(host: str) -> bool:
    name, _, ending = host.lower().rpartition(".")
    return bool(name) and not ending.isdigit() and ending not in ("localhost", "local", "invalid")


class Vapid:
    def __init__(self, secret: bytes, contact: str) -> None:
        """`secret`: 32 bytes, the same on all nodes. `contact`: a mailto: or https: URL, where the operators
        of push services can reach those of the site. Apple refuses messages without one."""
        number = int.from_bytes(secret, "big") % (P256_ORDER - 1) + 1
        self._key = ec.derive_private_key(number, ec.SECP256R1())
        self._contact = contact
        self._tokens: dict[str, tuple[int, str]] = {}  # by origin, with the end in seconds since 1970
        self.public_key = point_of(self._key.public_key())

    def authorization(self, endpoint: str, now: int) -> str:
        """Return the header for a request to this address. `now` is in seconds since 1970."""
        # Without a space after the comma, which some libraries for push services do not expect.
        return f"vapid t={self.token(endpoint, now)},k={to_text(self.public_key)}"

    def token(self, endpoint: str, now: int) -> str:
        parts = urlsplit(endpoint)
        origin = f"{parts.scheme}://{parts.netloc}"
        until, token = self._tokens.get(origin, (0, ""))
        if until - now < RENEW_S or until - now > TOKEN_S:  # the clock may have been corrected
            until = now + TOKEN_S
            claims = {"aud": origin, "exp": until, "sub": self._contact}
            token = jwt.encode(claims, jwt.Key.load(self._key, "ES256"))
            if len(self._tokens) >= TOKENS_MAX:
                self._tokens.clear()
            self._tokens[origin] = until, token
        return token


def to_text(data: bytes) -> str:
    """Return the bytes as browsers write keys: base64url without padding."""
    return urlsafe_b64encode(data).rstrip(b"=").decode()
