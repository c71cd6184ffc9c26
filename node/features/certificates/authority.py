"""Talks to the certificate authority (CA) with Certbot's library. All functions block, and raise OrderFailed
with a message for the operator."""

import re
from base64 import urlsafe_b64encode
from collections.abc import Iterator
from contextlib import contextmanager
from datetime import datetime
from time import monotonic, sleep, time
from typing import Annotated, Any, Final

import msgspec
import requests
from acme import challenges, client, crypto_util, errors, messages
from cryptography import x509
from cryptography.hazmat.primitives import serialization
from cryptography.hazmat.primitives.asymmetric import ec
from josepy.errors import Error as JoseError
from josepy.interfaces import JSONDeSerializable
from josepy.json_util import field
from josepy.jwa import ES256
from josepy.jwk import JWK, JWKEC
from requests.adapters import HTTPAdapter
from urllib3.util import create_urllib3_context

from node.features.certificates.schedule import Advice, Validity
from node.runtime.guarded_client import retry_after_s
from node.runtime.own_authorities import allow_own_authorities
from node.runtime.settings import Acme
from node.runtime.text_input import NotText, first_line

REQUEST_TIMEOUT_S: Final = 20
ORDER_TIMEOUT_S: Final = 180.0  # for the validation and the signature together
FAILING_TIMEOUT_S: Final = 30.0  # from the first error of a challenge that the CA has not given up
POLL_S: Final = 1.0  # unless the CA names a time
POLL_S_MAX: Final = 3600.0  # an order is given up if the CA names a longer time
ANSWER_AGAIN_S: Final = 10.0  # between requests to repeat a validation (RFC 8555 §8.2)
BUSY_S_MAX: Final = 10.0  # a request that the CA puts off for longer ends the order
BUSY_ATTEMPTS: Final = 3
NONCE_ATTEMPTS: Final = 8  # the library makes two
DETAIL_LENGTH_MAX: Final = 400  # of the CA's own words


class OrderFailed(Exception):
    """`is_refused`: the CA has answered, and may limit further attempts. `is_temporary`: a timeout, or an
    error of the CA's server. `wait_s`: the CA's `Retry-After`."""

    def __init__(self, reason: str, *, is_refused: bool = False, wait_s: float = 0) -> None:
        super().__init__(reason)
        self.is_refused = is_refused
        self.is_temporary = False
        self.wait_s = wait_s


# The library's own steps hide `Retry-After` and the errors of pending challenges, so it only signs and sends.
class _Challenge(msgspec.Struct):
    type: str = ""
    status: str = "pending"
    url: str = ""
    token: str = ""
    error: dict[str, Any] | None = None


class _Authorization(msgspec.Struct):
    status: str
    challenges: list[_Challenge] = []

    @property
    def http(self) -> _Challenge | None:
        return next((offered for offered in self.challenges if offered.type == "http-01"), None)


class _Order(msgspec.Struct):
    status: str = "pending"
    authorizations: list[str] = []
    finalize: str = ""
    certificate: str | None = None
    error: dict[str, Any] | None = None


class _Window(msgspec.Struct):
    start: Annotated[datetime, msgspec.Meta(tz=True)]
    end: Annotated[datetime, msgspec.Meta(tz=True)]


class _RenewalInfo(msgspec.Struct):
    window: _Window = msgspec.field(name="suggestedWindow")
    explanation_url: Any = msgspec.field(name="explanationURL", default=None)


class _NewOrder(messages.NewOrder):
    replaces: str = field("replaces", omitempty=True)


def new_key() -> bytes:
    return ec.generate_private_key(ec.SECP256R1()).private_bytes(
        serialization.Encoding.PEM, serialization.PrivateFormat.PKCS8, serialization.NoEncryption()
    )


def terms_url(settings: Acme) -> str:
    """Return the address of the CA's terms of service; empty if it has none."""
    network = _Network(settings)
    with network.explained():
        return _terms_of(network.connect())


def advice(settings: Acme, pem: bytes) -> tuple[Advice | None, float | None]:
    """Return when the CA wants the certificate renewed (RFC 9773), and the seconds until it wants to be asked
    again. Either is None if it does not say."""
    network = _Network(settings)
    with network.explained():
        url, name = _advice_url(network.connect()), certificate_id(pem)
        if not (url and name):
            return None, None
        info = msgspec.json.decode(network.get(f"{url.rstrip('/')}/{name}").content, type=_RenewalInfo)
    if info.window.end <= info.window.start:
        raise OrderFailed("the CA's window for the renewal does not end after its start")
    link = str(info.explanation_url)
    is_link = len(link) <= DETAIL_LENGTH_MAX and re.fullmatch("https?://[!-~]+", link)
    window = Validity(info.window.start.timestamp(), info.window.end.timestamp())
    return Advice(name, window, link if is_link else ""), network.wait_s


def certificate_id(pem: bytes) -> str:
    """Return the CA's name for a certificate (RFC 9773 §4.1); empty if it has none."""
    issued = x509.load_pem_x509_certificate(pem)
    try:
        issuer = issued.extensions.get_extension_for_class(x509.AuthorityKeyIdentifier).value.key_identifier
    except x509.ExtensionNotFound:
        return ""
    serial = issued.serial_number.to_bytes(issued.serial_number.bit_length() // 8 + 1, signed=True)
    parts = (issuer, serial) if issuer else ()
    return ".".join(urlsafe_b64encode(part).decode().rstrip("=") for part in parts)


class Order:
    """One order of a certificate with a new key. Serve `challenge`, if there is one, then call `finish`.
    `replaced` is the present certificate, if it is of the same account."""

    def __init__(self, settings: Acme, account_key: bytes, replaced: bytes = b"") -> None:
        self._settings = settings
        self._key = new_key()
        self._answer: tuple[_Challenge, challenges.ChallengeResponse] | None = None
        self._deadline = 0.0
        self.challenge = ""
        self.trouble = ""  # why the validation has failed so far; other threads may read it
        account = JWKEC(key=serialization.load_pem_private_key(account_key, None))
        self._network = _Network(settings, account)
        with self._network.explained():
            self._client = self._network.connect()
            _sign_in(self._client, settings, account)
            created = self._create(certificate_id(replaced) if replaced and _advice_url(self._client) else "")
            self._url = created.headers["Location"]
            self._order = msgspec.json.decode(created.content, type=_Order)
            (self._authorization_url,) = self._order.authorizations
            authorization = self._read(self._authorization_url, _Authorization)
            if authorization.status == "valid":
                return
            if (offered := authorization.http) is None:
                raise OrderFailed(f"the CA offers no HTTP challenge for {settings.domain}", is_refused=True)
            task = challenges.Challenge.from_json({"type": offered.type, "token": offered.token})
            assert isinstance(task, challenges.HTTP01)
            response, self.challenge = task.response_and_validation(account)
            self._answer = offered, response

    def _create(self, replaces: str) -> requests.Response:
        names = [messages.Identifier(typ=messages.IDENTIFIER_FQDN, value=self._settings.domain)]
        url = self._client.directory["newOrder"]
        if replaces:
            try:
                return self._post(url, _NewOrder(identifiers=names, replaces=replaces))
            except errors.Error:
                # Besides `alreadyReplaced`, a CA may have forgotten the certificate or its account.
                if self._network.status not in (400, 403, 404, 409) or self._network.wait_s:
                    raise
        return self._post(url, _NewOrder(identifiers=names))

    def finish(self) -> bytes:
        """Return the certificate chain, followed by its key."""
        self._deadline = monotonic() + ORDER_TIMEOUT_S
        with self._network.explained():
            if self._answer is not None:
                self._validate(*self._answer)
            chain = self._download()
            issued = x509.load_pem_x509_certificate(chain)
        if issued.public_key() != serialization.load_pem_private_key(self._key, None).public_key():
            raise OrderFailed("the CA sent a certificate for another key", is_refused=True)
        return chain + b"\n" + self._key

    def _validate(self, offered: _Challenge, response: challenges.ChallengeResponse) -> None:
        if offered.status == "pending":  # After an order that was interrupted, the CA may be validating.
            self._request_validation(offered.url, response)
        answered = monotonic()
        while (authorization := self._read(self._authorization_url, _Authorization)).status != "valid":
            state = authorization.http or offered
            self._note_error(state)
            if authorization.status != "pending":
                reason = self.trouble or f"the CA's authorization of the domain is {authorization.status!r}"
                raise OrderFailed(reason, is_refused=True)
            self._pause()
            # Some CAs, such as Caddy's, only try again on request.
            if state.error and state.status == "pending" and monotonic() >= answered + ANSWER_AGAIN_S:
                self._request_validation(offered.url, response)
                answered = monotonic()
        self.trouble, self._deadline = "", monotonic() + ORDER_TIMEOUT_S

    def _request_validation(self, url: str, response: challenges.ChallengeResponse) -> None:
        state = self._read(url, _Challenge, response)
        self._note_error(state)
        if self._network.wait_s and state.status in ("pending", "processing"):
            self._pause()

    def _note_error(self, state: _Challenge) -> None:
        if state.error:
            self.trouble = explain(messages.Error.from_json(state.error), self._settings)
            self._deadline = min(self._deadline, monotonic() + FAILING_TIMEOUT_S)

    def _download(self) -> bytes:
        csr = x509.load_pem_x509_csr(crypto_util.make_csr(self._key, [self._settings.domain]))
        request = messages.CertificateRequest(csr=csr)
        order = _Order("ready")
        while not (order.status == "valid" and order.certificate):
            if order.status == "invalid":
                error = messages.Error.from_json(order.error or {"detail": "the order is invalid"})
                raise OrderFailed(explain(error, self._settings), is_refused=True)
            if order.status == "ready":
                try:
                    order = self._read(self._order.finalize, _Order, request)
                except messages.Error as error:
                    if error.code != "orderNotReady":
                        raise
                if order.status in ("valid", "invalid") and (order.certificate or order.error):
                    continue
            self._pause()
            order = self._read(self._url, _Order)
        return self._post(order.certificate).content

    def _pause(self) -> None:
        """Sleep for as long as the CA's last answer asks, also beyond the deadline, or end the order."""
        wait_s = self._network.wait_s or 0
        if monotonic() >= self._deadline or wait_s > POLL_S_MAX:
            reason = self.trouble or f"{self._settings.directory_url} did not finish the order in time"
            raise OrderFailed(reason, is_refused=bool(self.trouble), wait_s=wait_s)
        sleep(max(wait_s, POLL_S))

    def _read[T](self, url: str, kind: type[T], body: JSONDeSerializable | None = None) -> T:
        return msgspec.json.decode(self._post(url, body).content, type=kind)

    def _post(self, url: str, body: JSONDeSerializable | None = None) -> requests.Response:
        return self._network.post(url, body, new_nonce_url=self._client.directory["newNonce"])


class _OwnAuthorityAdapter(HTTPAdapter):
    """urllib3 loads the trusted certificates into this context when it connects."""

    def __init__(self) -> None:
        super().__init__()
        self._tls = allow_own_authorities(create_urllib3_context())

    def build_connection_pool_key_attributes(self, *args: Any, **kwargs: Any) -> Any:
        host, options = super().build_connection_pool_key_attributes(*args, **kwargs)
        return host, {**options, "ssl_context": self._tls}


class _Network(client.ClientNetwork):
    """Remembers the status and the `Retry-After` of the last answer; None without a valid one."""

    def __init__(self, settings: Acme, account: JWK | None = None) -> None:
        trusted: Any = settings.root_cert or True
        super().__init__(
            account, alg=ES256, verify_ssl=trusted, user_agent="heliograph", timeout=REQUEST_TIMEOUT_S
        )
        self._settings = settings
        self.status = 0
        self.wait_s: float | None = None
        self.session.mount("https://", _OwnAuthorityAdapter())
        self.session.hooks["response"].append(self._remember)

    def _remember(self, response: requests.Response, **_: Any) -> None:
        is_zero = response.headers.get("Retry-After") == "0"
        self.status = response.status_code
        self.wait_s = 0 if is_zero else retry_after_s(response.headers, time()) or None

    def connect(self) -> client.ClientV2:
        return client.ClientV2(client.ClientV2.get_directory(self._settings.directory_url, self), self)

    def post(self, *args: Any, **kwargs: Any) -> requests.Response:
        """Repeat a request that the CA puts off for a few seconds."""
        for _ in range(BUSY_ATTEMPTS - 1):
            try:
                return self._post_with_nonces(*args, **kwargs)
            except errors.Error:
                if self.status not in (429, 503) or self.wait_s is None or self.wait_s > BUSY_S_MAX:
                    raise
                sleep(max(self.wait_s, POLL_S))
        return self._post_with_nonces(*args, **kwargs)

    def _post_with_nonces(self, *args: Any, **kwargs: Any) -> requests.Response:
        """A CA with several servers may reject nonces more than once (RFC 8555 §6.5)."""
        for _ in range(NONCE_ATTEMPTS // 2 - 1):
            try:
                return super().post(*args, **kwargs)
            except messages.Error as error:
                if error.code != "badNonce":
                    raise
        return super().post(*args, **kwargs)

    @contextmanager
    def explained(self) -> Iterator[None]:
        """Turn the library's errors into OrderFailed."""
        try:
            yield
        except (errors.Error, JoseError, ValueError, KeyError, TypeError, AttributeError, OSError) as error:
            failure = _failure(error, self.status, self._settings)
            failure.is_temporary = isinstance(error, requests.Timeout) or self.status >= 500
            failure.wait_s = (self.wait_s or 0) if self.status >= 400 else 0
            raise failure from None


def _advice_url(authority: client.ClientV2) -> str:
    return str(getattr(authority.directory, "renewalInfo", None) or "")


def _terms_of(authority: client.ClientV2) -> str:
    return str(authority.directory.meta.terms_of_service or "")


def _sign_in(authority: client.ClientV2, settings: Acme, account: JWK) -> None:
    """Use the account of this key, and register it if the CA does not know it. The first request has no
    binding, because many CAs accept one only once. Others want it even to find an account."""

    def find(binding: dict[str, Any] | None) -> str:
        """Return the code of the CA's refusal; empty if it knows the account."""
        query = messages.Registration(external_account_binding=binding)
        try:
            authority.query_registration(messages.RegistrationResource(body=query))
        except messages.Error as error:
            unbound = ("unauthorized", "malformed") if settings.eab_key_id and not binding else ()
            if error.code not in ("accountDoesNotExist", "externalAccountRequired", *unbound):
                raise
            return error.code or ""
        return ""

    if not (refusal := find(None)):
        return
    binding = None
    if settings.eab_key_id:
        key, directory = binding_key(settings.eab_key_file), authority.directory
        binding = messages.ExternalAccountBinding.from_data(
            account.public_key(), settings.eab_key_id, key, directory
        )
    if (terms := _terms_of(authority)) and not settings.agree_terms:
        if binding and refusal != "accountDoesNotExist" and not find(binding):
            return  # Another node has accepted the terms.
        raise OrderFailed(f"read the CA's terms at {terms}, and accept them with --agree-terms")
    if not binding and (refusal == "externalAccountRequired" or authority.external_account_required()):
        raise OrderFailed(
            "the CA requires external account binding: set acme.eab_key_id and acme.eab_key_file"
        )
    registration = messages.NewRegistration.from_data(
        email=settings.email or None, terms_of_service_agreed=True, external_account_binding=binding
    )
    try:
        authority.new_account(registration)
    except errors.ConflictError as known:  # The account exists.
        authority.net.account = messages.RegistrationResource(body=registration, uri=known.location)


def binding_key(path: str) -> str:
    """Return the key in `acme.eab_key_file`, in base64url."""
    try:
        with open(path, "rb") as file:
            key = first_line(file).strip().rstrip("=").replace("+", "-").replace("/", "_")
    except OSError as error:
        raise OrderFailed(f"acme.eab_key_file, {path}: {error.strerror}") from None
    except NotText:
        key = ""
    if not re.fullmatch(r"[\w-]+", key, re.ASCII) or len(key) % 4 == 1:
        raise OrderFailed(f"acme.eab_key_file, {path}, has no key in base64url")
    return key


def _failure(error: Exception, status: int, settings: Acme) -> OrderFailed:
    """`status`: of the CA's last answer."""
    url = settings.directory_url
    match error:
        case messages.Error():
            return OrderFailed(explain(error, settings), is_refused=status < 500)
        case requests.exceptions.SSLError():
            reason = f"the certificate of {url} is not trusted; for a private CA, set acme.root_cert"
            if settings.root_cert:
                reason = f"the certificate of {url} is not trusted; check its name, dates and acme.root_cert"
        case requests.ConnectionError() | requests.Timeout():
            reason = f"{url} cannot be reached; check this machine's DNS and outgoing connections"
        case errors.Error() if status == 429:
            return OrderFailed("the CA's rate limit is reached", is_refused=True)
        case errors.Error() if status >= 500:
            reason = f"{url} is out of service (status {status})"
        case OSError() if not isinstance(error, ValueError):  # also a missing acme.root_cert
            reason = f"the request to {url} failed: {error}"
        case _:
            reason = f"{url} does not answer as an ACME directory does: {str(error)[:DETAIL_LENGTH_MAX]}"
    return OrderFailed(reason)


def explain(error: messages.Error, settings: Acme) -> str:
    """Return what the operator can do about a problem that the CA reports."""
    domain, detail = settings.domain, str(error.detail or error.description or "")[:DETAIL_LENGTH_MAX]
    port = "port 80" if settings.http_port == 80 else f"port 80, which must lead to port {settings.http_port}"
    # Some CAs report a name without an address as a failed connection.
    is_unknown = error.code == "connection" and any(words in detail for words in ("resolv", "no such host"))
    causes = {
        "dns": f"the DNS has no address for {domain}: create an A or AAAA record for this machine",
        "connection": f"the CA cannot connect to {domain} on {port}: open the port in the firewall and the "
        "router, and check that all A and AAAA records in the DNS lead to this machine",
        "unauthorized": f"another server answers for {domain} on {port}: let all A and AAAA records "
        "in the DNS lead to this machine",
        "caa": f"a CAA record in the DNS forbids this CA to issue certificates for {domain}",
        "rateLimited": "the CA's rate limit is reached",
        "rejectedIdentifier": f"the CA issues no certificates for {domain}: use a public name that you own",
        "externalAccountRequired": "the CA wants another binding: check acme.eab_key_id and eab_key_file",
        "invalidContact": "the CA rejects acme.email",
    }
    code = "dns" if is_unknown else {"incorrectResponse": "unauthorized"}.get(error.code or "", error.code)
    if code == "unauthorized" and not any(
        words in detail for words in ("acme-challenge", "key authorization")
    ):
        code = None  # it concerns the account
    return f"{causes.get(code or '', 'the CA refused the request')} (the CA says: {detail})"
