"""Checks the provider's tokens and reads their claims, without I/O or a clock.

The rules are those of OpenID Connect Core 1.0, section 3.1.3.7, and Back-Channel Logout 1.0, section 2.6.
All checks raise ProviderError.
"""

import json
import re
from typing import TYPE_CHECKING, Any, Final

from msgspec import Struct

from cluster.late_imports import LateModule
from node.features.oidc.provider import groups
from node.features.oidc.provider.errors import Kind, ProviderError, quoted
from node.runtime.settings import Oidc
from node.runtime.text_input import cleaned

if TYPE_CHECKING:
    import jwt
else:
    jwt = LateModule("jwt")

CLOCK_SKEW_S: Final = 60  # between the provider and a node
TOKEN_AGE_S_MAX: Final = 540  # tokens arrive at once, but some providers date them minutes back
TIME_S_MAX: Final = 1 << 40  # excludes infinity and times in milliseconds
TOKEN_MAX: Final = 256 << 10  # characters; enough for thousands of groups
TEXT_MAX: Final = 255  # characters; the standard's limit for `sub`
GROUP_MAX: Final = 1024  # characters; some groups are paths in a directory
GROUPS_MAX: Final = 5000  # of a person; Active Directory allows about 1,000
KEYS_MAX: Final = 32  # a token without `kid` is tried with each; Entra ID has fewer than ten
RSA_BITS_MIN: Final = 2048  # RFC 7518
LOGOUT_EVENT: Final = "http://schemas.openid.net/event/backchannel-logout"
GOOGLE: Final = "https://accounts.google.com"
SET_CLOCKS: Final = "synchronize the clocks of this machine and the provider (NTP)"
CHOOSE_KEY: Final = (
    f"let the provider sign with RS256 ({RSA_BITS_MIN} bits or more) or ES256, and not encrypt; "
    "in Authentik, select a signing key"
)
# The key's type or curve limits the algorithm, so that a token cannot use a public key as a shared secret.
KEY_ALGORITHMS: Final = {
    "RSA": ("RS256", "RS384", "RS512", "PS256", "PS384", "PS512"),
    "P-256": ("ES256",),
    "P-384": ("ES384",),
    "P-521": ("ES512",),
    "Ed25519": ("EdDSA",),
}
ALGORITHMS: Final = tuple(name for names in KEY_ALGORITHMS.values() for name in names)
ENTRA: Final = re.compile(
    r"https://(login\.microsoftonline\.(com|us)|login\.partner\.microsoftonline\.cn|sts\.windows\.net"
    r"|[\w-]+\.ciamlogin\.com)/(?P<tenant>[^/]*)"
)
# The standard claim comes first. AD FS has `upn`, and `unique_name` as DOMAIN\name.
USERNAME_CLAIMS: Final = (
    *("preferred_username", "nickname", "upn", "unique_name", "winaccountname"),
    *("username", "cognito:username", "uid"),
)
NAME_CLAIMS: Final = ("name", "display_name", "displayName", "commonname")
EMAIL_CLAIMS: Final = ("email", "mail", "emails")

Claims = dict[str, Any]


class Person(Struct, frozen=True):
    """The person who signed in. All texts but `subject` may be empty."""

    subject: str
    groups: tuple[str, ...]
    username: str
    name: str
    email: str
    sid: str  # the session at the provider
    auth_age_s: int | None  # since the provider checked who this is; None if it does not say
    group_ids: tuple[str, ...] = ()  # of groups that are objects; unlike names, they match no prefix


class Logout(Struct, frozen=True):
    """A request to end sessions. Either `subject` or `sid` may be empty."""

    subject: str
    sid: str
    token_id: str
    until_s: int  # later, the token is rejected as too old, so its id can be forgotten


class SigningKey(Struct, frozen=True):
    key_id: str
    algorithms: tuple[str, ...]
    public_key: Any


def json_object(raw: bytes) -> dict[str, Any]:
    """Return the fields of a JSON object; none if `raw` is anything else."""
    try:
        fields = json.loads(raw)
    except (ValueError, RecursionError):
        return {}
    return fields if isinstance(fields, dict) else {}


def signing_keys(key_set: dict[str, Any]) -> list[SigningKey]:
    """Return the usable keys of a JWK set, at least one."""
    entries = key_set.get("keys")
    keys = list(filter(None, map(_signing_key, entries))) if isinstance(entries, list) else []
    if not keys:
        raise ProviderError("setup", f"the provider publishes no usable key, as with HS256: {CHOOSE_KEY}")
    return keys[:KEYS_MAX]


def _signing_key(entry: object) -> SigningKey | None:
    if not isinstance(entry, dict) or entry.get("use") not in (None, "sig"):
        return None
    family = "RSA" if entry.get("kty") == "RSA" else _identifier(entry.get("crv"))
    algorithms = tuple(name for name in KEY_ALGORITHMS.get(family, ()) if entry.get("alg") in (None, name))
    if not algorithms:
        return None
    public = {name: entry[name] for name in ("kty", "crv", "n", "e", "x", "y") if name in entry}
    try:
        key = jwt.PyJWK(public, algorithms[0]).key
    except (jwt.PyJWTError, ValueError, TypeError):
        return None
    if family == "RSA" and key.key_size < RSA_BITS_MIN:
        return None
    return SigningKey(_identifier(entry.get("kid")), algorithms, key)


def read_header(token: str, *, is_logout: bool) -> dict[str, Any]:
    """Return the header of a token whose form, type and algorithm are acceptable."""
    kind: Kind = "rejected" if is_logout else "setup"  # anybody can send a logout token
    if len(token) > TOKEN_MAX:
        raise ProviderError(kind, f"the token has more than {TOKEN_MAX} characters: send fewer claims")
    if token.count(".") == 4:
        raise ProviderError(kind, f"the token is encrypted: {CHOOSE_KEY}")
    try:
        header = jwt.get_unverified_header(token)
    except (jwt.PyJWTError, ValueError, TypeError, RecursionError):
        raise ProviderError("rejected", "the token is not a signed JWT") from None
    if header.get("alg") not in ALGORITHMS:
        raise ProviderError(kind, f"the token's algorithm is {quoted(header.get('alg'))}: {CHOOSE_KEY}")
    media_type = _identifier(header.get("typ")).lower().removeprefix("application/")
    if media_type in ("at+jwt", "id_token+jwt" if is_logout else "logout+jwt"):
        raise ProviderError("rejected", f"the token has the wrong type, {media_type}")
    return header


def signed_claims(token: str, header: dict[str, Any], keys: list[SigningKey]) -> Claims | None:
    """Return the token's claims, still unchecked; None if none of the keys signed it."""
    for key in keys:
        if header["alg"] in key.algorithms and (not key.key_id or header.get("kid") in (None, key.key_id)):
            try:
                return json_object(jwt.PyJWS().decode(token, jwt.Key.load(key.public_key, header["alg"])))
            except jwt.PyJWTError:
                continue
    return None


def check_id_token(claims: Claims, settings: Oidc, *, nonce: str, now_s: int) -> None:
    """Check that signed claims answer this site's request with this nonce."""
    _check_parties(claims, settings)
    if claims["aud"] not in (settings.client_id, [settings.client_id]) and not claims.get("azp"):
        raise ProviderError("rejected", "the ID token has several audiences, but no azp")
    if _is_logout(claims):
        raise ProviderError("rejected", "a logout token was sent as an ID token")
    if claims.get("nonce") != nonce:
        raise ProviderError("rejected", "the ID token's nonce is not that of this sign-in")
    if not _identifier(claims.get("sub")) or "exp" not in claims:
        raise ProviderError("rejected", "the ID token lacks a valid sub or exp")
    _valid_until_s(claims, now_s, "setup")
    domains = [domain.lower() for domain in settings.google_domains if domain]
    if (domains or settings.issuer == GOOGLE) and _identifier(claims.get("hd")).lower() not in domains:
        reason = f"the account's domain (hd), {quoted(claims.get('hd'))}, is not in oidc.google_domains"
        raise ProviderError("not_admitted", reason)


def read_person(claims: Claims, userinfo: Claims, settings: Oidc) -> Person:
    """Describe the person of a checked ID token. `userinfo` may be empty, and only adds names and groups."""
    if userinfo and userinfo.get("sub") != claims["sub"]:
        raise ProviderError("rejected", "userinfo is about another person (sub) than the ID token")
    subject = _identifier(claims.get("oid" if ENTRA.match(settings.issuer) else "sub"))
    if not subject:
        raise ProviderError("setup", "the ID token of Entra ID has no oid: add profile to oidc.scopes")

    def text(*names: str) -> str:
        texts = (_text(source.get(name)) for name in names for source in (claims, userinfo))
        return next(filter(None, texts), "")

    group_names, group_ids = _groups(claims, userinfo, settings)
    auth_s = _time_s(claims.get("auth_time")) or None  # Glewlwyd may send 0
    return Person(
        subject=subject,
        groups=group_names,
        group_ids=group_ids,
        username=text(*USERNAME_CLAIMS).rpartition("\\")[2],
        name=text(*NAME_CLAIMS) or _text(f"{text('given_name')} {text('family_name')}"),
        email=text(*EMAIL_CLAIMS),
        sid=_identifier(claims.get("sid")),
        auth_age_s=None if auth_s is None else max(0, int(claims["iat"]) - auth_s),
    )


def read_logout(claims: Claims, settings: Oidc, *, now_s: int) -> Logout:
    """Check the signed claims of a logout token. `exp` is optional, as in the standard's first edition."""
    _check_parties(claims, settings)
    if not _is_logout(claims) or "nonce" in claims:
        raise ProviderError("rejected", "not a logout token: it needs the logout event, and no nonce")
    subject, sid, token_id = (_identifier(claims.get(name)) for name in ("sub", "sid", "jti"))
    # Ignoring an invalid `sid` would end all the person's sessions.
    if not token_id or not (sid if claims.get("sid") else subject):
        raise ProviderError("rejected", "the logout token lacks a valid jti, sub or sid")
    return Logout(subject, sid, token_id, _valid_until_s(claims, now_s, "rejected"))


def uses_groups(settings: Oidc) -> bool:
    return any(
        (settings.allowed_groups, settings.moderator_groups, settings.admin_groups, settings.member_groups)
    )


def claim_at(claims: Claims, path: str) -> Any:
    """Return the claim with this name, or else at this dotted path. Names in the path may have dots, too."""
    if path in claims:
        return claims[path]
    for name, inner in claims.items():
        is_on_path = isinstance(inner, dict) and path.startswith(f"{name}.")
        if is_on_path and (value := claim_at(inner, path[len(name) + 1 :])) is not None:
            return value
    return None


def _groups(claims: Claims, userinfo: Claims, settings: Oidc) -> tuple[tuple[str, ...], tuple[str, ...]]:
    """Return the names and the ids."""
    path = settings.groups_claim
    if (value := claim_at(claims, path)) is None:
        value = claim_at(userinfo, path)
    entries = groups.entries(value)
    is_withheld = value is None and (
        claim_at(userinfo | claims, f"_claim_names.{path}") or (path == "groups" and claims.get("hasgroups"))
    )
    if uses_groups(settings) and (is_withheld or len(entries) > GROUPS_MAX):
        raise ProviderError(
            "setup",
            "the person has too many groups for a token: send only the groups that are assigned to the "
            "application, or use app roles and set oidc.groups_claim to roles",
        )
    labels = dict.fromkeys(
        (kind, text)
        for key, group in entries[:GROUPS_MAX]
        for kind, text in groups.labels(key, group, settings)
        if _identifier(text, GROUP_MAX)
    )
    names = tuple(text for kind, text in labels if kind == "name")
    return names, tuple(text for kind, text in labels if kind == "id")


def _check_parties(claims: Claims, settings: Oidc) -> None:
    issuer, audience = claims.get("iss"), claims.get("aud")
    if issuer != settings.issuer and (settings.issuer, issuer) != (GOOGLE, "accounts.google.com"):
        raise ProviderError("rejected", f"the token's issuer, {quoted(issuer)}, is not oidc.issuer")
    if settings.client_id not in (audience if isinstance(audience, list) else [audience]):
        raise ProviderError("rejected", "the token's audience (aud) is not oidc.client_id")
    if claims.get("azp") not in (None, settings.client_id):
        raise ProviderError("rejected", "the token was issued to another client (azp) than oidc.client_id")


def _valid_until_s(claims: Claims, now_s: int, kind: Kind) -> int:
    """Return the last second in which the token is valid. Raises an error of `kind` if it is not now."""
    issued_s = _time_s(claims.get("iat"))
    start_s, end_s = _time_s(claims.get("nbf", 0)), _time_s(claims.get("exp", TIME_S_MAX))
    if issued_s is None or start_s is None or end_s is None:
        raise ProviderError("rejected", "the token's iat, nbf or exp is not a time")
    start_s, end_s = max(start_s, issued_s), min(end_s, issued_s + TOKEN_AGE_S_MAX)
    if start_s > now_s + CLOCK_SKEW_S:
        raise ProviderError(kind, f"the token only becomes valid in {start_s - now_s} s: {SET_CLOCKS}")
    if now_s > end_s + CLOCK_SKEW_S:
        raise ProviderError(kind, f"the token expired {now_s - end_s} s ago: {SET_CLOCKS}")
    return end_s + CLOCK_SKEW_S


def _is_logout(claims: Claims) -> bool:
    events = claims.get("events")
    return isinstance(events, dict) and isinstance(events.get(LOGOUT_EVENT), dict)


def _time_s(value: Any) -> int | None:
    return int(value) if type(value) in (int, float) and 0 <= value <= TIME_S_MAX else None


def _identifier(value: object, length_max: int = TEXT_MAX) -> str:
    """Return the text unchanged, or nothing: cutting or cleaning could make two identifiers equal."""
    if (
        isinstance(value, str)
        and len(value) <= length_max
        and not re.search(r"[\0-\x1f\ud800-\udfff]", value)
    ):
        return value
    return ""


def _text(value: object) -> str:
    if isinstance(value, list) and value:  # directories have attributes with several values
        value = value[0]
    return cleaned(value, TEXT_MAX) if isinstance(value, str) else ""
