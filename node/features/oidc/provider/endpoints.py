"""Sends single requests to the provider, and turns each failure into a ProviderError with a remedy.

Sign-ins and `heliograph oidc check` share this module, so both explain a fault in the same words.
"""

import re
import ssl
from base64 import b64encode
from collections.abc import Iterable
from typing import Any, Final
from urllib.parse import quote, quote_plus, urlencode, urljoin, urlsplit

import msgspec
import trio

from node.features.oidc.provider.errors import ProviderError, quoted
from node.features.oidc.provider.tokens import ENTRA, GOOGLE, SigningKey, json_object, signing_keys
from node.runtime.guarded_client import (
    CONNECTIONS_MAX,
    PORTS,
    REDIRECTS,
    Answer,
    GuardedClient,
    RequestFailed,
    UrlNotAllowed,
    default_tls,
)
from node.runtime.own_authorities import allow_own_authorities
from node.runtime.settings import Oidc
from node.runtime.text_input import NotText, first_line

DISCOVERY_PATH: Final = "/.well-known/openid-configuration"
REQUEST_TIMEOUT_S: Final = 8.0  # a person is waiting
RESPONSE_BYTES_MAX: Final = 1 << 20  # three tokens, each with thousands of groups
REDIRECTS_MAX: Final = 5  # of one request; Nextcloud needs one or two
POST_REDIRECTS: Final = (307, 308)  # the others would turn the request into a GET
# These tenants of Entra ID admit strangers. The last one has all personal Microsoft accounts.
SHARED_TENANTS: Final = ("common", "organizations", "consumers", "9188040d-6c67-4c5b-b112-36a304b66dad")
CERTIFICATE_REMEDIES: Final = {  # by OpenSSL's X509_V_ERR codes
    **dict.fromkeys((9, 10), "renew it, or correct this machine's clock"),
    **dict.fromkeys((62, 64), "use a host name that the certificate has, or issue one for this name"),
}
_URL: Final = re.compile(r"https?://([\w.-]+|\[[\da-fA-F:.]+\])(:\d{1,5})?([/?][!\"$-~]{0,1500})?", re.ASCII)
_TOKEN_LIKE: Final = re.compile(r"[\w.~+/=%-]{30,}")


class Metadata(msgspec.Struct, frozen=True):
    """The provider's description of itself (OpenID Connect Discovery 1.0)."""

    authorization_endpoint: str
    token_endpoint: str
    jwks_uri: str
    userinfo_endpoint: str | None = None
    token_endpoint_auth_methods_supported: list[str] | None = None
    id_token_signing_alg_values_supported: list[str] | None = None
    authorization_response_iss_parameter_supported: bool | None = None
    scopes_supported: Any = None  # only for advice, so no form of it is refused
    access_token_issuer: Any = None  # only AD FS has it


class CertificateError(ProviderError):
    """TLS with the provider cannot be set up."""


class Endpoints:
    """Has its own client, because `outgoing.allowed_hosts` would open the provider to members' webhooks."""

    def __init__(self, settings: Oidc) -> None:
        self._settings = settings
        hosts = (_host_and_port(settings.issuer), *settings.allowed_hosts)
        self._client = GuardedClient(hosts, create_tls=self._create_tls)
        self._connections = trio.Semaphore(CONNECTIONS_MAX)  # the pool's own queue takes quadratic time

    async def discover(self) -> Answer:
        """Return the response for `read_metadata`."""
        check_issuer(self._settings)
        return await self._call(self._settings.issuer.rstrip("/") + DISCOVERY_PATH)

    async def keys(self, metadata: Metadata) -> list[SigningKey]:
        answer = await self._call(metadata.jwks_uri)
        if answer.status != 200:
            reason = f"{quoted(metadata.jwks_uri)} answered {answer.status}: make the provider's keys public"
            raise ProviderError("setup", reason)
        return await trio.to_thread.run_sync(signing_keys, json_object(answer.body))  # may import PyJWT

    async def tokens(
        self, metadata: Metadata, *, code: str, redirect_uri: str, verifier: str
    ) -> dict[str, Any]:
        """Redeem a code. The result has a text as `id_token`."""
        client_id, secret = self._settings.client_id, await trio.to_thread.run_sync(self._read_secret)
        form = {"grant_type": "authorization_code", "code": code, "code_verifier": verifier}
        form |= {"redirect_uri": redirect_uri, "client_id": client_id}
        headers = {"Content-Type": "application/x-www-form-urlencoded"}
        basic = b64encode(f"{quote(client_id, safe='')}:{quote(secret, safe='')}".encode()).decode()
        methods = metadata.token_endpoint_auth_methods_supported or ()
        if secret and "client_secret_post" in methods and "client_secret_basic" not in methods:
            form["client_secret"] = secret
        elif secret:
            headers["Authorization"] = f"Basic {basic}"
            del form["client_id"]  # some providers take it for a second way to authenticate
        answer = await self._call(metadata.token_endpoint, headers, urlencode(form).encode())
        fields = json_object(answer.body)
        if answer.status != 200 or fields.get("error"):
            raise _refusal(answer.status, fields, secrets=(secret, basic, code, verifier))
        if not isinstance(fields.get("id_token"), str):
            raise ProviderError("setup", "the provider sent no ID token: allow this client the scope openid")
        return fields

    async def userinfo(self, url: str, access_token: object) -> Answer:
        if not isinstance(access_token, str) or not re.fullmatch(r"[!-~]+", access_token):
            raise ProviderError("setup", "the provider sent no access token for userinfo: see its log")
        answer = await self._call(url, {"Authorization": f"Bearer {access_token}"})
        if answer.status != 200:
            reason = f"userinfo answered {answer.status}: check oidc.scopes and the provider's log"
            raise ProviderError("setup", reason)
        return answer

    async def aclose(self) -> None:
        await self._client.aclose()

    async def _call(self, url: str, headers: dict[str, str] | None = None, form: bytes = b"") -> Answer:
        """Follow redirects only within the origin, so that no other server gets a secret or supplies keys.
        The header `location` of the result is that of the last redirect."""
        location = ""
        for _ in range(REDIRECTS_MAX + 1):
            answer = await self._call_once(url, headers, form)
            if answer.status not in REDIRECTS:
                return answer._replace(headers=answer.headers | {"location": location})
            location = answer.headers.get("location", "")
            target = _within_origin(url, location)
            if not target or (form and answer.status not in POST_REDIRECTS):
                break
            url = target
        raise ProviderError(
            "setup",
            f"{quoted(url.partition('?')[0])} answered {answer.status} with a redirect to "
            f"{quoted(location.partition('?')[0])}, but only {REDIRECTS_MAX} to the same scheme, host and "
            "port are followed, and for tokens only 307 and 308: check oidc.issuer and the provider's proxy",
        )

    async def _call_once(self, url: str, headers: dict[str, str] | None, form: bytes) -> Answer:
        host = _host_and_port(url)
        try:
            async with self._connections:
                answer = await self._client.call(
                    "POST" if form else "GET",
                    url,
                    headers={"Accept": "application/json", **(headers or {})},
                    content=form,
                    bytes_max=RESPONSE_BYTES_MAX,
                    timeout_s=REQUEST_TIMEOUT_S,
                )
        except UrlNotAllowed:
            reason = f"{host} is no public HTTPS server: if it is the provider, add it to oidc.allowed_hosts"
            raise ProviderError("setup", reason) from None
        except RequestFailed as error:
            raise _failure(host, error, has_root_cert=bool(self._settings.root_cert)) from None
        if answer.status >= 500 or answer.status in (408, 429):
            raise ProviderError("unreachable", f"{host} answered {answer.status}: if that lasts, see its log")
        return answer

    def _read_secret(self) -> str:
        """Read the file for each request, so that a new secret needs no restart."""
        if not self._settings.client_secret_file:
            return ""
        try:
            with open(self._settings.client_secret_file, "rb") as file:
                if secret := first_line(file).strip():
                    return secret
            cause = "its first line is empty"
        except OSError as error:
            cause = str(error.strerror)
        except NotText:
            cause = "not UTF-8"
        # The path is left out, because people put the secret itself into this setting.
        reason = f"oidc.client_secret_file cannot be read ({cause}): name a file with the client's secret"
        raise ProviderError("setup", reason)

    def _create_tls(self) -> ssl.SSLContext:
        path = self._settings.root_cert
        try:
            return allow_own_authorities(ssl.create_default_context(cafile=path)) if path else default_tls()
        except OSError as error:
            reason = f"oidc.root_cert {path!r} cannot be read ({error.strerror}): name a certificate in PEM"
            raise CertificateError("setup", reason) from None


def check_issuer(settings: Oidc) -> None:
    """Raise ProviderError for an issuer that is wrong whatever it answers."""
    issuer = settings.issuer
    if not _host_and_port(issuer):
        reason = "oidc.issuer is not a URL: set it to one such as https://id.example.org/realms/school"
    elif "/.well-known" in issuer:
        reason = f"oidc.issuer must end before /.well-known: set it to {issuer.partition('/.well-known')[0]}"
    elif (entra := ENTRA.match(issuer)) and entra["tenant"].lower() in SHARED_TENANTS:
        reason = (
            "oidc.issuer would admit Microsoft accounts of strangers: set it to "
            "https://login.microsoftonline.com/TENANT/v2.0, with the id of your own tenant"
        )
    elif issuer == GOOGLE and not settings.google_domains:
        reason = "anybody can have a Google account: set oidc.google_domains to your Workspace domains"
    else:
        return
    raise ProviderError("setup", reason)


def read_metadata(answer: Answer, issuer: str) -> Metadata:
    """Check the provider's description of itself. Raises ProviderError."""
    fields = json_object(answer.body)
    if answer.status != 200 or not isinstance(fields.get("issuer"), str):
        content = "an HTML page" if answer.body.lstrip().startswith(b"<") else "no provider's description"
        if location := answer.headers.get("location"):
            content += f", after a redirect to {quoted(location.partition('?')[0])}"
        raise ProviderError(
            "setup",
            f"{issuer.rstrip('/')}{DISCOVERY_PATH} answered {answer.status} with {content}: "
            "set oidc.issuer to the issuer that the provider shows, with its whole path",
        )
    if fields["issuer"] != issuer:
        is_slash = fields["issuer"].rstrip("/") == issuer.rstrip("/")
        hint = "the trailing slash counts" if is_slash else "or correct the provider's public address"
        reason = f"the provider calls itself {quoted(fields['issuer'])}: set oidc.issuer to that ({hint})"
        raise ProviderError("setup", reason)
    try:
        metadata = msgspec.convert(fields, Metadata, strict=False)
    except (msgspec.ValidationError, UnicodeError) as error:
        reason = f"the provider's description is invalid ({error}): turn on its authorization code flow"
        raise ProviderError("setup", reason) from None
    urls = (metadata.authorization_endpoint, metadata.token_endpoint, metadata.jwks_uri)
    for url in (*urls, metadata.userinfo_endpoint or issuer):
        if not _host_and_port(url) or (issuer.startswith("https:") and not url.startswith("https:")):
            reason = f"the endpoint {quoted(url)} is no HTTPS URL: correct the provider's public address"
            raise ProviderError("setup", reason)
    return metadata


def _host_and_port(url: str) -> str:
    """Return HOST:PORT; nothing for an invalid URL."""
    if not (match := _URL.fullmatch(url)):
        return ""
    try:
        parts = urlsplit(url)
        return f"{match[1]}:{parts.port or PORTS[parts.scheme]}"
    except ValueError:
        return ""


def _within_origin(url: str, location: str) -> str:
    """Return the target of a redirect; nothing if it is invalid or has another origin."""
    try:
        target = urljoin(url, location).partition("#")[0]
    except ValueError:
        return ""
    origin, target_origin = ((each.partition(":")[0], _host_and_port(each).lower()) for each in (url, target))
    return target if location and origin == target_origin else ""


def _failure(host: str, error: RequestFailed, *, has_root_cert: bool) -> ProviderError:
    cause: BaseException | None = error
    while cause is not None and not isinstance(cause, ssl.SSLError):
        cause = cause.__cause__ or cause.__context__
    if isinstance(cause, ssl.SSLCertVerificationError):
        untrusted = "let the provider send its whole chain, or set oidc.root_cert to your own authority"
        if has_root_cert:
            untrusted = "put the authority that signed it into oidc.root_cert, with any intermediate ones"
        remedy = CERTIFICATE_REMEDIES.get(cause.verify_code, untrusted)
        reason = f"the certificate of {host} is not trusted ({cause.verify_message}): {remedy}"
        return CertificateError("setup", reason)
    if type(cause) is ssl.SSLError and "EOF" not in str(cause.reason):
        reason = f"TLS with {host} failed ({cause.reason}): check that this port serves HTTPS"
        return CertificateError("setup", reason)
    # The text of a protocol error quotes the response, which may contain a token.
    detail = "no valid HTTP response" if "ProtocolError" in str(error) else str(error)
    reason = f"{host} is unreachable ({detail}): check the provider, the network and oidc.issuer"
    return ProviderError("unreachable", reason)


def _refusal(status: int, fields: dict[str, Any], secrets: Iterable[str]) -> ProviderError:
    """Explain an error of the token endpoint (RFC 6749, section 5.2)."""
    error = fields.get("error")
    words = " ".join(text for text in (error, fields.get("error_description")) if isinstance(text, str))
    for secret in sorted(filter(None, secrets), key=len, reverse=True):
        for spelling in (secret, quote_plus(secret), quote(secret, safe="")):
            words = words.replace(spelling, "…")
    evidence = f"{status} {quoted(_TOKEN_LIKE.sub('…', words))}"
    if error in ("temporarily_unavailable", "server_error"):
        return ProviderError("unreachable", f"the provider failed ({evidence}): if that lasts, see its log")
    if error in ("invalid_grant", "invalid_code") or (status, error) == (400, "invalid_request"):
        return ProviderError("rejected", f"the provider rejected the code ({evidence}): sign in again")
    return ProviderError(
        "setup",
        f"the provider rejected this client ({evidence}): check oidc.client_id, the registered redirect "
        "address, and the secret in oidc.client_secret_file, which may have expired",
    )
