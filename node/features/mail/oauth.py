"""Gets the OAuth 2 access tokens (RFC 6749) with which the node signs in to Gmail or Microsoft 365.

Everything here blocks, so the node calls it in worker threads. No error contains a secret.
"""

import re
import ssl
import threading
from collections.abc import Iterable
from contextlib import suppress
from pathlib import Path
from time import monotonic
from typing import TYPE_CHECKING, Any, Final
from urllib.parse import quote_plus, urlsplit

import msgspec
from blake3 import blake3

from cluster.clock import now_s
from cluster.late_imports import LateModule
from node.runtime.logs import get_logger
from node.runtime.own_authorities import allow_own_authorities
from node.runtime.public_urls import is_on_this_machine
from node.runtime.text_input import NotText, decode
from storage import presence
from storage.directory import write_durably

if TYPE_CHECKING:
    import httpx
else:
    httpx = LateModule("httpx")

AUTHORIZE: Final = "`heliograph mail authorize`"
ROTATED_FILE: Final = "mail-oauth.json"  # in the node's `keys/`
DOCUMENT_BYTES_MAX: Final = 64 * 1024  # of a file or a response; Microsoft's tokens have about 2 KiB
TOKEN_TIMEOUT_S: Final = 15.0  # of each step of a request, and of its whole body
EXPIRY_MARGIN_S: Final = 120  # a token is replaced so long before it expires
LIFETIME_S: Final = 600  # of a token whose provider names none
LIFETIME_S_MAX: Final = 7 * 24 * 3600
DESCRIPTION_MAX: Final = 120  # characters of a provider's explanation
_TOKEN: Final = re.compile(r"[!-~]+")  # a control character would end its field of XOAUTH2
_SECRET_FIELDS: Final = ("client_secret", "refresh_token", "code", "code_verifier")
_CHECK_CLIENT: Final = "check the client's id and secret, which may have expired"
_ADVICE: Final = {
    "invalid_grant": f"the permission has expired or was revoked: run {AUTHORIZE} again",
    "interaction_required": f"the account must sign in: run {AUTHORIZE} again",
    "invalid_client": _CHECK_CLIENT,
    "unauthorized_client": _CHECK_CLIENT,
    "invalid_scope": "check the scope; for Microsoft's client credentials, it ends with /.default",
}

log = get_logger("mail")


class OAuthError(Exception):
    """There is no token. The message says why and what to do; `code` is the provider's `error`."""

    def __init__(self, reason: str, code: str = "") -> None:
        super().__init__(reason)
        self.code = code


class Credentials(msgspec.Struct, frozen=True, omit_defaults=True):
    """The content of `mail.oauth_file`. Without a refresh token, the grant is `client_credentials`."""

    token_url: str
    client_id: str
    client_secret: str = ""  # public clients have none
    refresh_token: str = ""
    scope: str = ""

    def __repr__(self) -> str:
        return f"Credentials(client_id={self.client_id!r})"


class Tokens(msgspec.Struct, frozen=True):
    """A provider's response."""

    access_token: str = ""
    refresh_token: str | None = None
    expires_in: float | None = None  # seconds
    error: str = ""
    error_description: str | None = None

    def __repr__(self) -> str:
        return f"Tokens(error={self.error!r})"


def read_object(path: Path) -> dict[str, Any]:
    """Return the JSON object in a file. Raises OAuthError."""
    try:
        with path.open("rb") as file:
            return msgspec.json.decode(decode(file.read(DOCUMENT_BYTES_MAX)), type=dict[str, Any])
    except OSError as error:
        raise OAuthError(f"{path} cannot be read: {error.strerror}") from None
    except (NotText, msgspec.DecodeError) as error:
        raise OAuthError(f"{path} is not a JSON object: {error}") from None


def read_credentials(path: Path) -> Credentials:
    """Raises OAuthError."""
    fields = read_object(path)
    if "installed" in fields or "web" in fields:
        raise OAuthError(f"{path} only describes a client: give it to {AUTHORIZE} as --client-file")
    if "token_uri" in fields:  # as Google's libraries write it
        fields.setdefault("token_url", fields["token_uri"])
    try:
        credentials = msgspec.convert({name: v for name, v in fields.items() if v is not None}, Credentials)
    except msgspec.ValidationError as error:
        raise OAuthError(f"{path}: {error}; {AUTHORIZE} writes this file") from None
    if not credentials.refresh_token and not credentials.client_secret:
        raise OAuthError(f"{path} has neither a refresh_token nor a client_secret: run {AUTHORIZE}")
    return credentials


def check_url(url: str) -> str:
    """Return the host of a provider's URL. Raises OAuthError if secrets would travel unencrypted."""
    with suppress(ValueError):
        parts = urlsplit(url)
        if parts.hostname and (parts.scheme == "https" or is_on_this_machine(url.partition("?")[0])):
            return parts.hostname
    raise OAuthError("the provider's URLs must begin with https://")


def request_tokens(client: Credentials, **grant: str) -> Tokens:
    """Send a grant to the provider. Raises OAuthError."""
    host = check_url(client.token_url)
    form = {"client_id": client.client_id, "client_secret": client.client_secret, "scope": client.scope}
    form = {name: value for name, value in (form | grant).items() if value}
    secrets = [form.get(name, "") for name in _SECRET_FIELDS]
    try:
        status, body = _post(client.token_url, form)
    except (httpx.HTTPError, httpx.InvalidURL, UnicodeError) as error:
        # The text of a protocol error quotes the response, which may contain a token.
        reason = str(error) if isinstance(error, httpx.ConnectError) else type(error).__name__
        raise OAuthError(f"no token from {host} ({reason}): check token_url and the network") from None
    try:
        tokens = msgspec.json.decode(body, type=Tokens, strict=False)  # some send numbers as strings
    except (msgspec.DecodeError, UnicodeError):
        tokens = Tokens()
    if tokens.error:
        answer = redacted(f"{tokens.error} {tokens.error_description or ''}", secrets)
        advice = _ADVICE.get(tokens.error, "no token was issued")
        raise OAuthError(f"{advice} ({host}: {' '.join(answer.split())[:DESCRIPTION_MAX]})", tokens.error)
    if status != 200 or not _TOKEN.fullmatch(tokens.access_token):
        raise OAuthError(f"{host} answered {status} without a token; if that lasts, check token_url")
    return tokens


def _post(url: str, form: dict[str, str]) -> tuple[int, bytes]:
    headers = {"Accept": "application/json", "Accept-Encoding": "identity"}
    with httpx.stream(
        "POST", url, data=form, headers=headers, timeout=TOKEN_TIMEOUT_S,
        verify=allow_own_authorities(ssl.create_default_context()), trust_env=not is_on_this_machine(url),
    ) as response:  # fmt: skip
        body, deadline = b"", monotonic() + TOKEN_TIMEOUT_S
        for chunk in response.iter_raw():
            body += chunk
            if len(body) > DOCUMENT_BYTES_MAX or monotonic() > deadline:
                raise OAuthError("the provider's response is too long or too slow: check token_url")
        return response.status_code, body


def redacted(text: str, secrets: Iterable[str]) -> str:
    """Return a server's text without the secrets that it quotes."""
    for secret in sorted(filter(None, secrets), key=len, reverse=True):
        text = text.replace(secret, "(secret)").replace(quote_plus(secret), "(secret)")
    return text


class AccessTokens:
    """Caches the access token for all threads.

    Microsoft answers with a new refresh token, and lets each expire after 90 days. The operator's file may be
    read-only, so the newest one is stored in `keys`, with a digest of the one from which it descends.
    """

    def __init__(self, file: Path, keys: Path) -> None:
        self._file = file
        self._rotated_file = keys / ROTATED_FILE
        self._lock = threading.Lock()
        self._credentials: Credentials | None = None
        self._refresh_token = ""
        self._access_token = ""
        self._valid_s = range(0)  # by the wall clock, which also runs while a machine is suspended

    def get(self, rejected: str = "") -> str:
        """Return a valid token, and request a new one in place of `rejected`. Raises OAuthError."""
        if not self._lock.acquire(timeout=2 * TOKEN_TIMEOUT_S):
            raise OAuthError("the provider has not answered an earlier request for a token yet")
        try:
            credentials = read_credentials(self._file)  # each time, because it may have been replaced
            if credentials != self._credentials:
                self._credentials, self._valid_s = credentials, range(0)
                self._refresh_token = self._stored(credentials) or credentials.refresh_token
            if now_s() not in self._valid_s or self._access_token == rejected:
                self._renew(credentials)
            return self._access_token
        finally:
            self._lock.release()

    def _renew(self, credentials: Credentials) -> None:
        self._valid_s, began_s = range(0), now_s()
        tokens = self._request(credentials)
        named_s = tokens.expires_in
        lifetime_s = int(named_s) if named_s is not None and 0 <= named_s < LIFETIME_S_MAX else LIFETIME_S
        self._access_token = tokens.access_token
        self._valid_s = range(began_s, began_s + max(lifetime_s - EXPIRY_MARGIN_S, lifetime_s // 2))
        if self._refresh_token and tokens.refresh_token and tokens.refresh_token != self._refresh_token:
            self._refresh_token = tokens.refresh_token
            rotated = {"origin": _origin(credentials), "refresh_token": tokens.refresh_token}
            try:
                write_durably(self._rotated_file, msgspec.json.encode(rotated))
            except OSError as error:
                log.warning("mail_refresh_token_not_stored", reason=str(error))

    def _request(self, credentials: Credentials) -> Tokens:
        if not self._refresh_token:
            return request_tokens(credentials, grant_type="client_credentials")
        try:
            return request_tokens(credentials, grant_type="refresh_token", refresh_token=self._refresh_token)
        except OAuthError as error:
            if error.code != "invalid_grant" or self._refresh_token == credentials.refresh_token:
                raise
            log.warning("mail_refresh_token_rejected", reason="trying the one in mail.oauth_file")
        return request_tokens(
            credentials, grant_type="refresh_token", refresh_token=credentials.refresh_token
        )

    def _stored(self, credentials: Credentials) -> str:
        """Return the newest refresh token that descends from these credentials; empty without one."""
        if not presence.exists(self._rotated_file):
            return ""
        try:
            rotated = read_object(self._rotated_file)
        except OAuthError as error:
            log.warning("mail_refresh_token_unreadable", reason=str(error))
            return ""
        return str(rotated.get("refresh_token", "")) if rotated.get("origin") == _origin(credentials) else ""


def _origin(credentials: Credentials) -> str:
    """The client's secret is left out: refresh tokens outlive it."""
    origin = (credentials.token_url, credentials.client_id, credentials.refresh_token)
    return blake3(msgspec.json.encode(origin)).hexdigest()
