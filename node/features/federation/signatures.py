"""Signs requests with draft-cavage, and verifies that kind and RFC 9421.

We never send RFC 9421: several servers answer it with 202 and drop the activity later.
"""

import hashlib
import re
from base64 import b64decode, b64encode
from collections.abc import Mapping
from datetime import timedelta
from email.utils import formatdate, mktime_tz, parsedate_tz
from functools import lru_cache
from typing import Any, Final, NamedTuple
from urllib.parse import urlsplit

import http_sf
from cryptography.exceptions import InvalidSignature, UnsupportedAlgorithm
from cryptography.hazmat.primitives import hashes, serialization
from cryptography.hazmat.primitives.asymmetric import ed25519, padding, rsa
from http_message_signatures import (
    HTTPMessageSignaturesException,
    HTTPMessageVerifier,
    HTTPSignatureKeyResolver,
    algorithms,
)

from node.features.federation.addresses import host_of, origin_of

CLOCK_DIFFERENCE_S_MAX: Final = 3600
HEADER_MAX: Final = 4096  # characters of a signature's header
RSA_BITS: Final = range(2048, 8193)  # shorter keys can be broken, and longer ones take long to check
KEYS_KEPT: Final = 4096
_PARAMETER: Final = re.compile(r'([a-zA-Z]{1,20})=(?:"([^"]*)"|([^\s,"]+))')
_DIGESTS: Final = {"sha-256": hashlib.sha256, "sha-512": hashlib.sha512}

Key = rsa.RSAPublicKey | ed25519.Ed25519PublicKey


class BadSignature(Exception):
    """The sender is at fault. The message says why, and is sent back."""


class SignedRequest(NamedTuple):
    method: str
    url: str  # with our own host, whatever the request names
    headers: dict[str, str]  # names in lower case
    body: bytes


def sign(
    key_id: str, key: rsa.RSAPrivateKey, url: str, body: bytes | None, now_s: float,
    others: Mapping[str, str] | None = None, *, with_query: bool = True,
) -> dict[str, str]:  # fmt: skip
    """Return the headers of a POST of `body`, or of a GET if it is None. `others` are signed, too."""
    headers = {"Host": host_of(url), "Date": formatdate(now_s, usegmt=True), **(others or {})}
    if body is not None:
        headers["Digest"] = "SHA-256=" + b64encode(hashlib.sha256(body).digest()).decode()
    target = f"{'get' if body is None else 'post'} {_target(url, with_query=with_query)}"
    lines = {"(request-target)": target, **{name.lower(): value for name, value in headers.items()}}
    text = "\n".join(f"{name}: {value}" for name, value in lines.items())
    signature = b64encode(key.sign(text.encode(), padding.PKCS1v15(), hashes.SHA256())).decode()
    names = " ".join(lines)
    headers["Signature"] = (
        f'keyId="{key_id}",algorithm="rsa-sha256",headers="{names}",signature="{signature}"'
    )
    return headers


def _target(url: str, *, with_query: bool) -> str:
    parts = urlsplit(url)
    return (parts.path or "/") + (f"?{parts.query}" if parts.query and with_query else "")


def is_signed(headers: Mapping[str, str]) -> bool:
    return "signature" in headers or headers.get("authorization", "").lower().startswith("signature ")


def key_id_of(request: SignedRequest, now_s: float) -> str:
    """Check all that needs no key, and return the id of the key. Raises BadSignature."""
    if not is_signed(request.headers):
        raise BadSignature("the request is not signed")
    if any(len(request.headers.get(name, "")) > HEADER_MAX for name in ("signature", "signature-input")):
        raise BadSignature(f"a signature has at most {HEADER_MAX} characters")
    key_id = (
        _check_rfc9421(request, now_s)
        if "signature-input" in request.headers
        else _check_cavage(request, now_s)
    )
    if not origin_of(key_id):
        raise BadSignature("the id of the key is not a URL")
    return key_id


def matches(request: SignedRequest, pem: str) -> bool:
    """Return whether the key has signed a request that has passed `key_id_of`."""
    key = load_key(pem)
    if key is None:
        return False
    return (
        _matches_rfc9421(request, key)
        if "signature-input" in request.headers
        else _matches_cavage(request, key)
    )


@lru_cache(KEYS_KEPT)
def load_key(pem: str) -> Key | None:
    """Return the key; None if it is malformed or of a kind that we do not accept."""
    try:
        key = serialization.load_pem_public_key(pem.encode())
    except (ValueError, UnsupportedAlgorithm):
        return None
    if isinstance(key, rsa.RSAPublicKey):
        return key if key.key_size in RSA_BITS else None
    return key if isinstance(key, ed25519.Ed25519PublicKey) else None


def _check_time(created_s: object, expires_s: object, now_s: float) -> None:
    if not isinstance(created_s, int) or not isinstance(expires_s, int | None):
        raise BadSignature("the time of the signature is missing or malformed")
    if not now_s - CLOCK_DIFFERENCE_S_MAX <= created_s <= now_s + CLOCK_DIFFERENCE_S_MAX:
        raise BadSignature(
            f"the time of the signature differs from ours by more than {CLOCK_DIFFERENCE_S_MAX} s"
        )
    if expires_s is not None and expires_s < now_s:
        raise BadSignature("the signature has expired")


def _check_digest(header: str, body: bytes) -> None:
    """`header` is a `Digest` or a `Content-Digest`."""
    pairs = (part.strip().partition("=") for part in header.split(",")[:8])
    given = {name.lower(): value.strip(":") for name, _, value in pairs if name.lower() in _DIGESTS}
    if not given or any(b64encode(_DIGESTS[name](body).digest()).decode() != given[name] for name in given):
        raise BadSignature("the digest is missing or does not match the body; send SHA-256")


# --- draft-cavage --------------------------------------------------------------------------------------
def _parameters(request: SignedRequest) -> dict[str, str]:
    header = request.headers.get("signature") or request.headers.get("authorization", "")
    return {name.lower(): quoted or bare for name, quoted, bare in _PARAMETER.findall(header[:HEADER_MAX])}


def _seconds(text: str) -> int | None:
    whole = text.partition(".")[0]
    return int(whole) if whole.isascii() and whole.isdecimal() and len(whole) < 12 else None


def _check_cavage(request: SignedRequest, now_s: float) -> str:
    parameters = _parameters(request)
    names = parameters.get("headers", "").lower().split()
    digest = "content-digest" if "content-digest" in names else "digest"
    needed = ["(request-target)", "host", "(created)" if "(created)" in names else "date"]
    if missing := [name for name in (*needed, *([digest] * (request.method == "POST"))) if name not in names]:
        raise BadSignature(f"the signature must cover {', '.join(missing)}")
    if len(set(names)) != len(names):
        raise BadSignature("the signature covers a header twice")
    if "(created)" in names:
        created_s = _seconds(parameters.get("created", ""))
    else:
        try:
            date = parsedate_tz(request.headers.get("date", "")[:64])
            created_s = mktime_tz(date) if date else None
        except (ValueError, OverflowError):
            raise BadSignature("the date is malformed") from None
    _check_time(created_s, _seconds(parameters.get("expires", "")), now_s)
    if request.method == "POST":
        _check_digest(request.headers.get(digest, ""), request.body)
    return parameters.get("keyid", "")


def _matches_cavage(request: SignedRequest, key: Key) -> bool:
    parameters, method = _parameters(request), request.method.lower()
    host, named = host_of(request.url), request.headers.get("host", "")
    values = {
        **request.headers,
        "host": named if named.lower() in (host, f"{host}:443") else host,
        "(created)": parameters.get("created", ""),
        "(expires)": parameters.get("expires", ""),
    }
    digest = hashes.SHA512() if parameters.get("algorithm") == "rsa-sha512" else hashes.SHA256()
    for target in dict.fromkeys(_target(request.url, with_query=choice) for choice in (True, False)):
        values["(request-target)"] = f"{method} {target}"
        try:
            text = "\n".join(f"{name}: {values[name]}" for name in parameters["headers"].lower().split())
            signature, data = b64decode(parameters["signature"]), text.encode("latin-1")
            if isinstance(key, rsa.RSAPublicKey):
                key.verify(signature, data, padding.PKCS1v15(), digest)
            else:
                key.verify(signature, data)
        except (InvalidSignature, KeyError, ValueError):
            continue
        return True
    return False


# --- RFC 9421 ------------------------------------------------------------------------------------------
def _check_rfc9421(request: SignedRequest, now_s: float) -> str:
    try:
        inputs: Any = http_sf.parse(request.headers["signature-input"].encode("latin-1"), tltype="dictionary")
    except ValueError:
        raise BadSignature("Signature-Input is malformed") from None
    if len(inputs) != 1:
        raise BadSignature("send exactly one signature")
    ((members, parameters),) = inputs.values()
    names = [name for name, _ in members] if isinstance(members, list) else []
    has_parts = "@authority" in names and ("@path" in names or "@request-target" in names)
    needed = (
        "@method",
        *([] if has_parts else ["@target-uri"]),
        *(["content-digest"] * (request.method == "POST")),
    )
    if missing := [name for name in needed if name not in names]:
        raise BadSignature(f"the signature must cover {', '.join(missing)}")
    _check_time(parameters.get("created"), parameters.get("expires"), now_s)
    if request.method == "POST":
        _check_digest(request.headers.get("content-digest", ""), request.body)
    return str(parameters.get("keyid", ""))


class _OneKey(HTTPSignatureKeyResolver):
    def __init__(self, key: Key) -> None:
        self._key = key

    def resolve_public_key(self, key_id: str) -> Key:
        return self._key


def _matches_rfc9421(request: SignedRequest, key: Key) -> bool:
    algorithm = algorithms.RSA_V1_5_SHA256 if isinstance(key, rsa.RSAPublicKey) else algorithms.ED25519
    verifier = HTTPMessageVerifier(signature_algorithm=algorithm, key_resolver=_OneKey(key))
    verifier.max_clock_skew = timedelta(seconds=CLOCK_DIFFERENCE_S_MAX)
    request = request._replace(headers={**request.headers, "host": host_of(request.url)})
    try:
        return bool(verifier.verify(request, body=request.body if request.method == "POST" else None))
    except HTTPMessageSignaturesException:
        return False
