"""Registrations of apps, which are sealed into their client ids, and the errors of OAuth (RFC 6749)."""

import hmac
import re
from base64 import urlsafe_b64decode, urlsafe_b64encode
from collections.abc import Sequence
from secrets import randbits
from typing import Final

import msgspec

from node.features.oauth import scopes
from node.runtime.problems import Problem
from node.runtime.text_input import cleaned_name
from node.runtime.tokens import Signer
from node.social.api_keys import NAME_MAX, Registration

OUT_OF_BAND: Final = "urn:ietf:wg:oauth:2.0:oob"  # in place of an address: the user copies the code
REGISTRATION_BYTES_MAX: Final = 1500  # a client id must fit into a URL
_ID_BITS: Final = 53  # exact as a number in JavaScript
_SIGNATURE_CHARACTERS: Final = 22
_URI: Final = re.compile(r"([A-Za-z][A-Za-z0-9+.-]*):[^\s#\\]*")
_WEB_URL: Final = re.compile(r"https?://[^\s/?#\\]+([/?#]\S*)?", re.IGNORECASE)
_UNSAFE_SCHEMES: Final = ("javascript", "data", "vbscript", "blob", "file")


class OAuthError(Exception):
    """A request that OAuth rejects. `error` is one of its codes, such as `invalid_grant`."""

    def __init__(self, error: str, description: str) -> None:
        super().__init__(error, description)
        self.error = error
        self.description = description


def register(name: str, website: str, redirect_uris: Sequence[str], scope_names: str) -> Registration:
    """Return a new registration. Raises Problem invalid_field."""
    # Control characters and changes of direction could disguise the name on the consent page.
    name = cleaned_name(name, 1000)
    if not 1 <= len(name) <= NAME_MAX:
        raise Problem("invalid_field", f"client_name: want 1 to {NAME_MAX} characters")
    if website and not (_WEB_URL.fullmatch(website) and website.isprintable()):
        raise Problem("invalid_field", "website: want an address that begins with https:// or http://")
    if not redirect_uris:
        raise Problem("invalid_field", f"redirect_uris: name at least one, or {OUT_OF_BAND}")
    if not all(map(_is_redirect_uri, redirect_uris)):
        raise Problem("invalid_field", "redirect_uris: want absolute addresses of an app, without a fragment")
    app = Registration(
        randbits(_ID_BITS), name, website, tuple(redirect_uris), " ".join(scopes.parse(scope_names))
    )
    if len(msgspec.msgpack.encode(app)) > REGISTRATION_BYTES_MAX:
        raise Problem("invalid_field", f"a registration has at most {REGISTRATION_BYTES_MAX} bytes in all")
    return app


def _is_redirect_uri(uri: str) -> bool:
    match = _URI.fullmatch(uri)
    if match is None or not uri.isprintable():
        return False
    scheme = match[1].lower()
    return bool(_WEB_URL.fullmatch(uri)) if scheme in ("http", "https") else scheme not in _UNSAFE_SCHEMES


def client_id_of(signer: Signer, app: Registration) -> str:
    return seal(signer, "client id", msgspec.msgpack.encode(app))


def secret_of(signer: Signer, client_id: str) -> str:
    return to_text(signer.secret("client secret", client_id))


def find(signer: Signer, client_id: str) -> Registration:
    """Raises OAuthError invalid_client."""
    data = unseal(signer, "client id", client_id)
    if data is None:
        raise OAuthError("invalid_client", "this client_id is unknown; register the app again")
    return msgspec.msgpack.decode(data, type=Registration)


def authenticate(signer: Signer, client_id: str, secret: str) -> Registration:
    """Raises OAuthError invalid_client."""
    app = find(signer, client_id)
    if not secret.isascii() or not hmac.compare_digest(secret_of(signer, client_id), secret):
        raise OAuthError("invalid_client", "the client_secret is missing or wrong")
    return app


def seal(signer: Signer, purpose: str, data: bytes) -> str:
    """Return the data and a signature, in characters that URLs allow. Anybody can read the data."""
    text = to_text(data)
    return text + signer.sign(purpose, (text,), 0)


def unseal(signer: Signer, purpose: str, sealed: str) -> bytes | None:
    """Return the data that `seal` got; None for any other text."""
    text, signature = sealed[:-_SIGNATURE_CHARACTERS], sealed[-_SIGNATURE_CHARACTERS:]
    if not sealed.isascii() or not hmac.compare_digest(signer.sign(purpose, (text,), 0), signature):
        return None
    return urlsafe_b64decode(text + "=" * (-len(text) % 4))


def to_text(data: bytes) -> str:
    return urlsafe_b64encode(data).rstrip(b"=").decode()
