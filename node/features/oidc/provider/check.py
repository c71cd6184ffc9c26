"""Tries the settings against the provider, as far as that is possible without a person who signs in."""

from collections.abc import Iterator
from contextlib import aclosing
from email.utils import mktime_tz, parsedate_tz
from secrets import token_urlsafe
from typing import Literal

from msgspec import Struct

from cluster.clock import now_s
from node.features.oidc.provider.endpoints import CertificateError, Endpoints, Metadata, read_metadata
from node.features.oidc.provider.errors import ProviderError, quoted
from node.features.oidc.provider.tokens import ALGORITHMS, CHOOSE_KEY, CLOCK_SKEW_S, SET_CLOCKS, uses_groups
from node.runtime.settings import Oidc


class SetupFinding(Struct, frozen=True):
    name: str
    state: Literal["ok", "warning", "failed"]
    detail: str


async def check_provider(settings: Oidc, redirect_uri: str) -> list[SetupFinding]:
    """Check issuer, certificate, clock, algorithm, client and scopes. A failure of the first two ends the
    check."""
    async with aclosing(Endpoints(settings)) as endpoints:
        try:
            answer = await endpoints.discover()
            metadata = read_metadata(answer, settings.issuer)
        except CertificateError as error:
            return [SetupFinding("certificate", "failed", str(error))]
        except ProviderError as error:
            return [SetupFinding("issuer", "failed", str(error))]
        return [
            SetupFinding("issuer", "ok", settings.issuer),
            _certificate(settings),
            _clock(answer.headers),
            await _algorithm(endpoints, metadata),
            await _client(endpoints, metadata, redirect_uri),
            *_scopes(settings, metadata),
        ]


def _certificate(settings: Oidc) -> SetupFinding:
    if settings.issuer.startswith("https:"):
        return SetupFinding("certificate", "ok", "valid and trusted")
    return SetupFinding("certificate", "warning", "plain HTTP exposes the secret and all sign-ins: use HTTPS")


def _clock(headers: dict[str, str]) -> SetupFinding:
    try:
        if (date := parsedate_tz(headers.get("date", ""))) is None:
            raise ValueError("no date")
        ahead_s = mktime_tz(date) - now_s()
        if ahead_s < 0:  # a cache may have kept the original date
            ahead_s = min(0, ahead_s + int(headers.get("age", "0")))
    except (ValueError, OverflowError):
        return SetupFinding("clock", "warning", f"the provider sends no valid Date header: {SET_CLOCKS}")
    if abs(ahead_s) <= CLOCK_SKEW_S // 2:
        return SetupFinding("clock", "ok", f"differs from the provider's by {abs(ahead_s)} s")
    return SetupFinding(
        "clock",
        "failed" if abs(ahead_s) > CLOCK_SKEW_S else "warning",
        f"the provider's clock is {abs(ahead_s)} s {'ahead' if ahead_s > 0 else 'behind'}, "
        f"and {CLOCK_SKEW_S} s are allowed: {SET_CLOCKS}",
    )


def _scopes(settings: Oidc, metadata: Metadata) -> Iterator[SetupFinding]:
    """Nothing here fails, because providers need not list all scopes, and may send groups without one."""
    listed = metadata.scopes_supported if isinstance(metadata.scopes_supported, list) else []
    offered = [scope for scope in listed if isinstance(scope, str)]
    requested, claim = " ".join(settings.scopes).split(), settings.groups_claim
    if offered and (unknown := [scope for scope in requested if scope not in offered]):
        detail = f"the provider does not list {quoted(' '.join(unknown))}: if it refuses, correct oidc.scopes"
        yield SetupFinding("scopes", "warning", detail)
    if not uses_groups(settings):
        return
    # The scope of the claim `groups` may be `groups`, `iserv:groups` or `groups_name`.
    word = "role" if "role" in claim.lower() else "group"
    fitting = [claim] if claim in offered else [scope for scope in offered if word in scope.lower()]
    if set(requested) & {claim, *fitting}:
        yield SetupFinding("scopes", "ok", f"oidc.scopes asks for the claim `{claim}`")
    elif fitting or not offered:
        scope = quoted(fitting[0] if fitting else f"{word}s")
        detail = f"the settings need the claim `{claim}`, which the provider may send only with the scope"
        yield SetupFinding("scopes", "warning", f"{detail} {scope}: if so, add that to oidc.scopes")
    else:
        detail = f"the provider lists no scope for `{claim}`; if sign-ins lack that claim, check oidc.scopes"
        yield SetupFinding("scopes", "ok", detail)


async def _algorithm(endpoints: Endpoints, metadata: Metadata) -> SetupFinding:
    offered = metadata.id_token_signing_alg_values_supported or ALGORITHMS
    try:
        keys = await endpoints.keys(metadata)
    except ProviderError as error:
        return SetupFinding("algorithm", "failed", str(error))
    if usable := {name for key in keys for name in key.algorithms if name in offered}:
        return SetupFinding("algorithm", "ok", ", ".join(sorted(usable)))
    detail = f"the provider signs with {quoted(', '.join(offered))}, and no public key fits: {CHOOSE_KEY}"
    return SetupFinding("algorithm", "failed", detail)


async def _client(endpoints: Endpoints, metadata: Metadata, redirect_uri: str) -> SetupFinding:
    try:
        await endpoints.tokens(
            metadata, code=token_urlsafe(), redirect_uri=redirect_uri, verifier=token_urlsafe()
        )
    except ProviderError as error:
        if error.kind != "rejected":
            return SetupFinding("client", "failed", str(error))
        # Some providers look at the code first.
        return SetupFinding("client", "ok", "the id and secret were not refused; only a sign-in proves them")
    return SetupFinding("client", "failed", "the provider accepted a made-up code: do not use it")
