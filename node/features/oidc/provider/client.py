"""Runs the authorization code flow with PKCE (RFC 7636) against the provider.

Nothing is fetched before the first sign-in, and the number and time of waiting requests are limited, so a
slow provider delays nothing else. The provider's tokens are not kept.
"""

import math
import re
from base64 import urlsafe_b64encode
from collections.abc import Awaitable, Callable, Iterator
from contextlib import contextmanager
from hashlib import sha256
from typing import Final
from urllib.parse import quote, urlencode

import trio

from cluster.clock import now_s
from node.features.oidc.provider import tokens
from node.features.oidc.provider.endpoints import Endpoints, Metadata, read_metadata
from node.features.oidc.provider.errors import ProviderError
from node.features.oidc.provider.tokens import ENTRA, GOOGLE, Claims, Logout, Person, SigningKey
from node.runtime.logs import get_logger
from node.runtime.settings import Oidc

CACHE_S: Final = 3600.0  # so long a key that the provider withdrew is still accepted
REFETCH_PAUSE_S: Final = 5.0  # after the keys were fetched in vain for a token
STEP_TIMEOUT_S: Final = 20.0  # for all requests of one step of a sign-in, with their time in the queue
WAITERS_MAX: Final = 500  # half a school in the same second
# With `prompt=login`, Authentik asks a person who was signed out twice. A `max_age` has the same effect as
# that prompt and asks once, if it covers the redirects after the sign-in. Authentik ignores 0.
AUTHENTIK_AGE_S_MAX: Final = 15
AUTHENTIK_PATH: Final = "/application/o/"
ADFS: Final = re.compile(r"https?://[^/]+/adfs/?", re.IGNORECASE)

log = get_logger("oidc")


class Provider:
    """One per node. Its methods raise only ProviderError."""

    def __init__(self, settings: Oidc) -> None:
        self._settings = settings
        self._endpoints = Endpoints(settings)
        self._metadata = _Cached(self._fetch_metadata)
        self._keys = _Cached(self._fetch_keys)
        # Indexed by `is_logout`, so that forged logout tokens cannot keep sign-ins from seeing a new key.
        self._refetch_at = {False: -math.inf, True: -math.inf}
        self._waiters = 0

    async def authorization_url(
        self, *, redirect_uri: str, state: str, nonce: str, verifier: str, max_age_s: int, asks_again: bool
    ) -> str:
        """Return where the browser signs in. With `asks_again`, a session at the provider is not enough."""
        with self._waiting():
            endpoint = (await self._metadata.get()).authorization_endpoint
        query = {
            "response_type": "code",
            "client_id": self._settings.client_id,
            "redirect_uri": redirect_uri,
            "scope": " ".join(dict.fromkeys(("openid", *self._settings.scopes))),
            "state": state,
            "nonce": nonce,
            "code_challenge": urlsafe_b64encode(sha256(verifier.encode()).digest()).decode().rstrip("="),
            "code_challenge_method": "S256",
            "max_age": str(max_age_s),
        }
        if asks_again and (AUTHENTIK_PATH in endpoint or AUTHENTIK_PATH in self._settings.issuer):
            query["max_age"] = str(min(max_age_s, AUTHENTIK_AGE_S_MAX))
        elif asks_again:
            query["prompt"] = "select_account" if self._settings.issuer == GOOGLE else "login"
        return f"{endpoint}{'&' if '?' in endpoint else '?'}{urlencode(query, quote_via=quote)}"

    async def redeem(
        self, *, code: str, redirect_uri: str, nonce: str, verifier: str, issuer: str | None
    ) -> Person:
        """Return who signed in. `issuer` is the callback's parameter `iss` (RFC 9207)."""
        if not code or not code.isprintable():
            raise ProviderError("rejected", "the callback has no valid code: sign in again")
        with self._waiting():
            metadata = await self._metadata.get()
            is_named = issuer is not None or metadata.authorization_response_iss_parameter_supported
            if is_named and issuer != self._settings.issuer:
                raise ProviderError("rejected", "the callback's iss is missing, or is not oidc.issuer")
            grant = await self._endpoints.tokens(
                metadata, code=code, redirect_uri=redirect_uri, verifier=verifier
            )
            claims = await self._verify(grant["id_token"], is_logout=False)
            tokens.check_id_token(claims, self._settings, nonce=nonce, now_s=now_s())
            try:
                userinfo = await self._userinfo(metadata, grant.get("access_token"))
            except ProviderError as error:
                has_groups = tokens.claim_at(claims, self._settings.groups_claim) is not None
                if tokens.uses_groups(self._settings) and not has_groups:
                    # Going on would take away the person's groups and roles.
                    advice = f"or let the provider put `{self._settings.groups_claim}` into the ID token"
                    raise ProviderError(error.kind, f"{error}, {advice}") from None
                log.warning("oidc_userinfo_failed", reason=str(error))
                userinfo = {}
            return tokens.read_person(claims, userinfo, self._settings)

    async def read_logout(self, token: str) -> Logout:
        """Check a back-channel logout token. The caller refuses replays."""
        with self._waiting():
            claims = await self._verify(token, is_logout=True)
        return tokens.read_logout(claims, self._settings, now_s=now_s())

    async def aclose(self) -> None:
        await self._endpoints.aclose()

    @contextmanager
    def _waiting(self) -> Iterator[None]:
        if self._waiters >= WAITERS_MAX:
            raise ProviderError(
                "unreachable", f"{WAITERS_MAX} requests wait for the provider: check its load"
            )
        self._waiters += 1
        try:
            with trio.fail_after(STEP_TIMEOUT_S):
                yield
        except trio.TooSlowError:
            reason = f"the provider did not answer within {STEP_TIMEOUT_S:g} s: check its load"
            raise ProviderError("unreachable", reason) from None
        finally:
            self._waiters -= 1

    async def _verify(self, token: str, *, is_logout: bool) -> Claims:
        keys = await self._keys.get()
        header = tokens.read_header(token, is_logout=is_logout)
        claims = tokens.signed_claims(token, header, keys)
        if claims is None and trio.current_time() >= self._refetch_at[is_logout]:
            claims = tokens.signed_claims(token, header, await self._keys.refresh())
            if claims is None:
                self._refetch_at[is_logout] = trio.current_time() + REFETCH_PAUSE_S
        if claims is None:
            raise ProviderError("rejected", "the token's signature matches none of the provider's keys")
        return claims

    async def _userinfo(self, metadata: Metadata, access_token: object) -> Claims:
        issuer = self._settings.issuer
        is_adfs = metadata.access_token_issuer or ADFS.fullmatch(issuer)
        if not metadata.userinfo_endpoint or issuer == GOOGLE or ENTRA.match(issuer) or is_adfs:
            return {}  # the userinfo of these three only repeats the ID token, and that of AD FS often fails
        answer = await self._endpoints.userinfo(metadata.userinfo_endpoint, access_token)
        if answer.headers.get("content-type", "").startswith("application/jwt"):
            userinfo = await self._verify(answer.body.decode("latin-1").strip(), is_logout=False)
        else:
            userinfo = tokens.json_object(answer.body)
        if "sub" not in userinfo:
            raise ProviderError("setup", "userinfo is no JSON object with a sub: check the provider's proxy")
        return userinfo

    async def _fetch_metadata(self) -> Metadata:
        return read_metadata(await self._endpoints.discover(), self._settings.issuer)

    async def _fetch_keys(self) -> list[SigningKey]:
        return await self._endpoints.keys(await self._metadata.get())


class _Cached[T]:
    """Fetches a value once for all who wait. They also share a failure, but the next caller tries again."""

    _value: T

    def __init__(self, fetch: Callable[[], Awaitable[T]]) -> None:
        self._fetch = fetch
        self._lock = trio.Lock()
        self._expires_at = -math.inf
        self._fetches = 0
        self._error: ProviderError | None = None

    async def get(self) -> T:
        return self._value if trio.current_time() < self._expires_at else await self.refresh()

    async def refresh(self) -> T:
        fetches = self._fetches
        async with self._lock:
            if fetches == self._fetches:
                try:
                    self._value, self._error = await self._fetch(), None
                    self._expires_at = trio.current_time() + CACHE_S
                except ProviderError as error:
                    self._error = error
                self._fetches += 1
            if self._error is not None:
                raise ProviderError(self._error.kind, str(self._error))
            return self._value
