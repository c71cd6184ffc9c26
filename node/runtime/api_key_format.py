"""API keys: long-lived credentials of programs, such as `hgk_AAAB…`.

A key contains the ids of its account and of its row, and a secret that follows from both and from a key of
the cluster. So no row contains a secret, and guesses are rejected without reading any rows. The row's id
is never used again, so a key ends with its row.
"""

import hmac
from base64 import urlsafe_b64decode, urlsafe_b64encode
from typing import Final, NamedTuple

from node.runtime.tokens import Signer, TokenError, UnknownKey
from storage.ids import time_of

PREFIX: Final = "hgk_"
APP_PREFIX: Final = "hga_"  # of a token that names only an app, and counts as a visitor
_PURPOSE: Final = "api key"
_ID_BYTES: Final = 8
_SECRET_BYTES: Final = 26  # with the ids a multiple of three, so that base64 needs no padding
_INVALID: Final = "this is not an API key of this site, or an admin has ended it"
_CHARACTERS: Final = (2 * _ID_BYTES + _SECRET_BYTES) // 3 * 4


class KeyIds(NamedTuple):
    user: int
    key: int


def key_text(signer: Signer, user: int, key: int) -> str:
    secret = signer.secret(_PURPOSE, str(user), str(key), issued_ms=time_of(key))[:_SECRET_BYTES]
    data = user.to_bytes(_ID_BYTES, "big") + key.to_bytes(_ID_BYTES, "big") + secret
    return PREFIX + urlsafe_b64encode(data).decode()


def parse(signer: Signer, text: str) -> KeyIds:
    """Return the ids in a key of this cluster, whose row may be gone. Raises TokenError."""
    encoded = text.removeprefix(PREFIX)
    if len(encoded) == _CHARACTERS and encoded.isascii():
        try:
            data = urlsafe_b64decode(encoded)
        except ValueError:
            data = b""
        if len(data) == 2 * _ID_BYTES + _SECRET_BYTES:
            ids = KeyIds(*(int.from_bytes(data[at : at + _ID_BYTES], "big") for at in (0, _ID_BYTES)))
            if hmac.compare_digest(key_text(signer, *ids).encode(), text.encode()):
                return ids
            raise UnknownKey(_INVALID)
    raise TokenError(_INVALID)


def app_token(signer: Signer, client_id: str) -> str:
    return f"{APP_PREFIX}{client_id}.{signer.sign('app token', (client_id,), 0)}"


def client_id_in(signer: Signer, token: str) -> str:
    """Return the client id in the result of `app_token`. Raises TokenError."""
    client_id = token.removeprefix(APP_PREFIX).rpartition(".")[0]
    if not token.isascii() or not hmac.compare_digest(app_token(signer, client_id), token):
        raise TokenError("this is not a token of this site")
    return client_id
