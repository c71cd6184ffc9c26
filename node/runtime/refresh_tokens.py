"""Refresh tokens. Each names a session and contains a secret that continues the session once."""

from base64 import urlsafe_b64decode, urlsafe_b64encode
from binascii import Error as NotBase64
from os import urandom
from typing import Final

import msgspec
from blake3 import blake3

from node.runtime.database import Retry
from node.runtime.problems import Problem
from node.runtime.tokens import Signer, TokenError, UnknownKey

SECRET_BYTES: Final = 32
TOKEN_BYTES: Final = 16 + SECRET_BYTES  # user id, session id, secret
REFRESH: Final = "refresh"  # the purpose of the signature
SUCCESSOR: Final = "refresh successor"  # the purpose of the secret that follows another


class RefreshToken(msgspec.Struct, frozen=True):
    user: int
    session: int
    secret: bytes  # the session's row has its hash

    @property
    def hash(self) -> bytes:
        return blake3(self.secret).digest()

    def successor(self, signer: Signer) -> bytes:
        """Return the secret of the next token of a browser's session. Every node derives the same one."""
        return signer.secret(SUCCESSOR, str(self.user), str(self.session), self.secret.hex())

    def text(self, signer: Signer) -> str:
        """Return the token as text. It is signed, so that nobody can end a session with an invented token."""
        data = self.user.to_bytes(8, "big") + self.session.to_bytes(8, "big") + self.secret
        encoded = urlsafe_b64encode(data).decode()
        return f"{encoded}.{signer.sign(REFRESH, (encoded,), 0)}"

    @classmethod
    def parse(cls, token: str, signer: Signer) -> RefreshToken:
        """Parse the text of a token. Raises Problem unauthenticated."""
        try:
            return cls.verified(token, signer)
        except TokenError:
            raise invalid_token() from None

    @classmethod
    def verified(cls, token: str, signer: Signer) -> RefreshToken:
        """Like `parse`, but raises TokenError."""
        encoded, _, signature = token.partition(".")
        try:
            data = urlsafe_b64decode(encoded.encode())
        except (NotBase64, ValueError):
            data = b""
        if len(data) != TOKEN_BYTES:
            raise TokenError("the refresh token is malformed")
        try:
            signer.verify(REFRESH, (encoded,), 0, signature, -1)
        except (ValueError, TokenError) as error:
            raise UnknownKey(str(error)) from None
        return cls(int.from_bytes(data[:8], "big"), int.from_bytes(data[8:16], "big"), data[16:])


def invalid_token() -> Problem:
    return Problem("unauthenticated", "this is not a refresh token of this site")


def new_secret(retry: Retry | None) -> bytes:
    """Return a random secret. A retry derives it from its key, because it must return the same tokens."""
    return retry.command_id("secret") + retry.command_id("secret 2") if retry else urandom(SECRET_BYTES)


class Tokens(msgspec.Struct, frozen=True):
    access_token: str
    refresh_token: str
    token_type: str
    expires_in: int  # seconds
