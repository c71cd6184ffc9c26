"""Access tokens, and signatures for URLs.

Access tokens are JWTs (RFC 7519) that a node signs with its own Ed25519 key (RFC 8037). A token names a user
and a session. Each request also reads the session's row, so that ended sessions are rejected at once. When a
key is rotated, its public half is kept until the last token that it signed has expired. Every node accepts
the tokens of all members: their public keys are rows of the meta group, which are deleted when a member is
removed. `now` is in seconds since 1970, and always a parameter.
"""

import hmac
import os
from base64 import urlsafe_b64decode, urlsafe_b64encode
from collections.abc import Callable, Iterator, Mapping
from pathlib import Path
from typing import TYPE_CHECKING

import blake3
import msgspec
from cryptography.hazmat.primitives.asymmetric.ed25519 import Ed25519PrivateKey, Ed25519PublicKey

from cluster.late_imports import LateModule
from cluster.members.meta_rows import PublicKey
from node.runtime.logs import get_logger
from node.runtime.own_tokens import WrongSignature, read_payload
from storage.directory import write_durably
from storage.system_entries import contents

if TYPE_CHECKING:
    import jwt
else:
    jwt = LateModule("jwt")

log = get_logger("node")

ALGORITHM = "EdDSA"
TOKEN_BYTES_MAX = 2048  # valid tokens have about 350; longer ones are rejected without decoding
CLOCK_SKEW_S = 60  # another node's clock may be ahead by this much
SIGNATURE_BYTES = 16  # of keyed BLAKE3: 2^128 guesses
SECRET_BYTES = 32
# Purposes of secrets that must be the same on all nodes, also on edge nodes. New ones go to the end.
EDGE_PURPOSES = ("urls", "cursors", "names", "retries")
EDGE_SECRET_BYTES = SECRET_BYTES * len(EDGE_PURPOSES)
KEY_SUFFIX = ".json"
DAMAGED_SUFFIX = ".damaged"
MEMBER_KEYS_MAX = 1024  # keys of other members in memory; a few per member suffice
# How often tokens with unknown keys may make the node read the rows again. Anyone can send such tokens.
REFRESHES_PER_S_MAX = 10


class TokenError(Exception):
    """An invalid token or signature. The message says why; clients get it as the detail of the problem."""


class Expired(TokenError):
    """The token or URL was valid, but has expired. `claims` are those of an access token."""

    def __init__(self, why: str, claims: Claims | None = None) -> None:
        super().__init__(why)
        self.claims = claims


class UnknownKey(TokenError):
    """No key that this node knows has signed it; a newer one may have. `issuer` is the node that an access
    token names, unverified."""

    def __init__(self, why: str, issuer: str = "") -> None:
        super().__init__(why)
        self.issuer = issuer


class NotYetValid(TokenError):
    """The token was issued in the future, so the clock of this node or of the issuing node is wrong."""


class Claims(msgspec.Struct, frozen=True):
    """The content of a verified access token."""

    user_id: int
    session_id: int
    issued_at: int  # seconds since 1970
    expires_at: int
    node_id: str


class KeyRecord(msgspec.Struct, frozen=True, forbid_unknown_fields=True):
    """The content of a key file. A retired key has no private half: it can verify tokens, but not sign."""

    kid: str
    created_at: int  # seconds since 1970
    public: str  # base64url of the 32 bytes of RFC 8032
    private: str | None = None
    retired_at: int | None = None


class MemberKeys:
    """The public keys of the other members. The rows of the meta group are read again once a second while
    such keys are in use, so that the tokens of a removed member are rejected after one second, and up to
    REFRESHES_PER_S_MAX times for unknown keys."""

    def __init__(self, rows: Callable[[], Mapping[str, PublicKey]]) -> None:
        self._rows = rows
        self._keys: dict[str, tuple[Ed25519PublicKey, str]] = {}
        self._seen: dict[str, PublicKey] = {}
        self._refreshed_at = 0
        self._refreshes = 0
        self.has_removed = False  # a key was removed or changed; the verifier resets this

    def refresh(self, now: int, limit: int = 1) -> None:
        """Read the rows again, but at most `limit` times per second."""
        if now == self._refreshed_at:
            if self._refreshes >= limit:
                return
        else:
            self._refreshed_at, self._refreshes = now, 0
        self._refreshes += 1
        self.read()

    def read(self) -> None:
        rows = dict(list(self._rows().items())[:MEMBER_KEYS_MAX])
        if rows == self._seen:
            return
        self.has_removed |= any(rows.get(kid) != row for kid, row in self._seen.items())
        self._seen = rows
        self._keys = {
            kid: (Ed25519PublicKey.from_public_bytes(row.public), row.node.hex()) for kid, row in rows.items()
        }

    def find(self, kid: str, now: int) -> tuple[Ed25519PublicKey, str] | None:
        """Return the key and the id of its node. An unknown key is looked up in the rows, because it may be
        new."""
        if kid not in self._keys:
            self.refresh(now, REFRESHES_PER_S_MAX)
        return self._keys.get(kid)


class TokenVerifier:
    """Verifies the access tokens of all members, and caches those that are valid. It is not thread-safe."""

    def __init__(self, member_keys: MemberKeys, cache_entries: int, own: str = "") -> None:
        """`own`: the id of the node whose keys are added to `own_keys`; empty in processes that do not sign,
        which read them from the rows like those of other members."""
        self.own_keys: dict[str, Ed25519PublicKey] = {}
        self._own = own
        self._member_keys = member_keys
        self._cache_entries = cache_entries
        self._verified: dict[str, Claims] = {}
        self._kids: dict[str, str] = {}  # by the header of a token that was valid, as it is written
        self._learnt_version = -1

    def learn(self, version: int) -> None:
        """Read the members' keys now, unless that was done for this version of the meta group."""
        if version != self._learnt_version:
            self._learnt_version = version
            self._member_keys.read()

    def verify(self, token: str, now: int) -> Claims:
        """Return the claims of a token of this cluster. Raises Expired, NotYetValid, TokenError.

        Verifying a signature takes 80 µs, so verified tokens are cached. The whole token is the cache's key,
        so a changed token is never found there.
        """
        claims = self._verified.get(token)
        if claims is not None and claims.node_id != self._own:
            self._member_keys.refresh(now)
            if self._member_keys.has_removed:
                self._forget_other_members()
                claims = None
        if claims is None:
            claims = self._check(token, now)
            self._keep(token, claims)
        if claims.expires_at <= now:
            self._verified.pop(token, None)
            raise Expired(f"the access token expired {now - claims.expires_at} s ago; refresh it", claims)
        if claims.issued_at > now + CLOCK_SKEW_S:
            raise NotYetValid("the access token is from the future; compare the clocks")
        return claims

    def _keep(self, token: str, claims: Claims) -> None:
        while len(self._verified) >= self._cache_entries:
            del self._verified[next(iter(self._verified))]
        self._verified[token] = claims

    def _forget_other_members(self) -> None:
        """Remove the tokens of other members from the cache, because their member may have been removed."""
        own, self._member_keys.has_removed = self._own, False
        self._verified = {token: claims for token, claims in self._verified.items() if claims.node_id == own}

    def _find(self, token: str, kid: object, now: int) -> tuple[Ed25519PublicKey, str]:
        """Return the key and the id of its node. Raises TokenError."""
        if isinstance(kid, str):
            own = self.own_keys.get(kid)
            entry = (own, self._own) if own is not None else self._member_keys.find(kid, now)
            if entry is not None:
                return entry
        try:
            issuer = str(jwt.decode(token, options={"verify_signature": False}).get("iss"))
        except (jwt.InvalidTokenError, RecursionError) as error:
            raise TokenError(f"the access token is not valid: {error}") from None
        raise UnknownKey("the access token was signed with a key that this node does not know", issuer)

    def _read_own(self, token: str, kid: str, now: int) -> Claims | None:
        """Return the claims of a token with a known header; None if PyJWT must check it. Raises
        TokenError."""
        key, issuer = self._find(token, kid, now)
        try:
            payload = read_payload(token, key)
            if payload is None or payload.iss != issuer:
                return None
            return Claims(int(payload.sub), int(payload.sid), payload.iat, payload.exp, issuer)
        except WrongSignature:
            raise TokenError("the access token is not valid: Signature verification failed") from None
        except ValueError:
            return None

    def _check(self, token: str, now: int) -> Claims:
        if len(token) > TOKEN_BYTES_MAX:
            raise TokenError("the access token is too long")
        head = token.partition(".")[0]
        if head in self._kids and (own_claims := self._read_own(token, self._kids[head], now)) is not None:
            return own_claims
        try:
            kid = jwt.get_unverified_header(token).get("kid")
            key, issuer = self._find(token, kid, now)
            claims = jwt.decode(
                token,
                jwt.Key.load(key, ALGORITHM),
                issuer=issuer,
                # Times are compared by the caller, with its own clock.
                options={
                    "require": ["iss", "sub", "sid", "iat", "exp"],
                    "verify_exp": False,
                    "verify_iat": False,
                },
            )
            own_claims = Claims(
                int(claims["sub"]), int(claims["sid"]), int(claims["iat"]), int(claims["exp"]), claims["iss"]
            )
            if len(self._kids) >= MEMBER_KEYS_MAX:
                self._kids.clear()
            self._kids[head] = str(kid)
            return own_claims
        except (jwt.InvalidTokenError, ValueError, TypeError, RecursionError) as error:
            raise TokenError(f"the access token is not valid: {error}") from None


class Keyring(TokenVerifier):
    """The node's signing key, the public keys that verify tokens, and a cache of verified tokens.

    It is not thread-safe. The folder has one file per key, which only the node's user can read. `member_keys`
    returns the public keys of all members by their key id (kid).
    """

    def __init__(
        self,
        folder: Path,
        *,
        node_id: str,
        token_s: float,
        cache_entries: int,
        now: int,
        member_keys: Callable[[], Mapping[str, PublicKey]] = dict,
    ) -> None:
        """Load the keys in `folder`, and create a signing key if there is none. Raises OSError."""
        super().__init__(MemberKeys(member_keys), cache_entries, node_id)
        self._folder = folder
        self._token_s = int(token_s)
        self._records: dict[str, KeyRecord] = {}
        folder.mkdir(mode=0o700, parents=True, exist_ok=True)
        for path in contents(folder, "*" + KEY_SUFFIX):
            record = _read_key(path)
            if record is not None:
                self._remember(record)
        if all(record.private is None for record in self._records.values()):
            self.add(now)
        self._select_signing_key()

    def issue(self, user_id: int, session_id: int, now: int) -> str:
        """Return a token for a user's session, valid for token_s from `now`."""
        claims = {
            "iss": self._own,
            "sub": str(user_id),
            "sid": str(session_id),
            "iat": now,
            "exp": now + self._token_s,
        }
        token = jwt.encode(claims, jwt.Key.load(self._private, ALGORITHM), headers={"kid": self._kid})
        # Its first request usually follows at once, and over the same connection.
        self._keep(token, Claims(user_id, session_id, now, now + self._token_s, self._own))
        return token

    def rotate(self, now: int, fresh: str = "") -> str:
        """Sign with a result of `add`, or else with a new key, and return its kid. Tokens of the old key stay
        valid until they expire."""
        fresh = fresh or self.add(now)
        for record in list(self._records.values()):
            if record.private is not None and record.kid != fresh:
                retired = msgspec.structs.replace(record, private=None, retired_at=now)
                self._records[record.kid] = retired
                self._write(retired)
        self._select_signing_key()
        self.forget_expired(now)
        return fresh

    def forget_expired(self, now: int) -> None:
        """Delete retired keys whose tokens have all expired."""
        for record in list(self._records.values()):
            if record.retired_at is not None and record.retired_at + self._token_s + CLOCK_SKEW_S < now:
                del self._records[record.kid], self.own_keys[record.kid]
                (self._folder / (record.kid + KEY_SUFFIX)).unlink(missing_ok=True)

    def public_keys(self) -> tuple[tuple[str, bytes, int], ...]:
        """All keys whose tokens may still be valid: (kid, 32 bytes, the time in ms at which its last token
        expires; 0 for the signing key)."""
        return tuple(
            (
                record.kid,
                _to_bytes(record.public),
                0 if record.retired_at is None else (record.retired_at + self._token_s) * 1000,
            )
            for record in self._records.values()
        )

    def add(self, now: int) -> str:
        """Create a key that does not sign yet, and return its kid."""
        private = Ed25519PrivateKey.generate()
        public, secret = private.public_key().public_bytes_raw(), private.private_bytes_raw()
        kid = _kid(public)
        record = KeyRecord(kid, now, _to_text(public), private=_to_text(secret))
        self._write(record)
        self._remember(record)
        return kid

    def _remember(self, record: KeyRecord) -> None:
        self._records[record.kid] = record
        self.own_keys[record.kid] = Ed25519PublicKey.from_public_bytes(_to_bytes(record.public))

    def _select_signing_key(self) -> None:
        """Sign with the newest private key. There may be two if the node crashed during a rotation."""
        signing = [record for record in self._records.values() if record.private is not None]
        newest = max(signing, key=lambda record: (record.created_at, record.kid))
        assert newest.private is not None
        self._kid = newest.kid
        self._private = Ed25519PrivateKey.from_private_bytes(_to_bytes(newest.private))

    def _write(self, record: KeyRecord) -> None:
        write_durably(self._folder / (record.kid + KEY_SUFFIX), msgspec.json.encode(record))


def _read_key(path: Path) -> KeyRecord | None:
    """Read a key file. A damaged file is renamed, and None is returned. The tokens of its key are rejected
    from then on, and clients get new ones with their refresh tokens. Raises OSError."""
    try:
        record = msgspec.json.decode(path.read_bytes(), type=KeyRecord)
        public = _to_bytes(record.public)
        is_intact = record.kid == path.name.removesuffix(KEY_SUFFIX) == _kid(public)
        if record.private is not None:
            private = Ed25519PrivateKey.from_private_bytes(_to_bytes(record.private))
            is_intact = is_intact and public == private.public_key().public_bytes_raw()
    except ValueError:  # DecodeError is a subclass
        is_intact = False
    if is_intact:
        return record
    path.rename(path.with_name(path.name + DAMAGED_SUFFIX))
    log.warning("signing_key_damaged", path=str(path), renamed_to=path.name + DAMAGED_SUFFIX)
    return None


def _kid(public: bytes) -> str:
    return blake3.blake3(public).hexdigest()[:16]


class Signer:
    """Signs URLs with keyed BLAKE3 over purpose, fields and expiry. A signature is therefore valid only for
    one purpose and one URL."""

    def __init__(self, secret: bytes) -> None:
        if len(secret) != SECRET_BYTES:
            raise ValueError(f"a signing secret has {SECRET_BYTES} bytes, not {len(secret)}")
        self._secret = secret

    def keys_for(self, use: str, issued_ms: int | None = None) -> Iterator[bytes]:
        """Return the keys that are accepted for a use; the first one signs. `issued_ms` is the time at which
        the signed thing was made, if it has one. This class has one key; `PurposeSigner` has many."""
        yield self._secret

    def starts_between(self, use: str, after_ms: int, until_ms: int) -> list[int]:
        """Return the times in this period at which a key for the use was replaced, the latest first."""
        return []

    def sign(self, purpose: str, fields: tuple[str, ...], expires: int, issued_ms: int | None = None) -> str:
        """Return the signature: 22 characters that are allowed in URLs. `expires` is in seconds since
        1970."""
        return _signature(next(self.keys_for(purpose, issued_ms)), purpose, *fields, str(expires))

    def secret(self, purpose: str, *fields: str, issued_ms: int | None = None) -> bytes:
        """32 bytes that only the cluster's nodes can compute. Never use the same purpose for signatures."""
        return _mac(next(self.keys_for(purpose, issued_ms)), purpose, *fields).digest(SECRET_BYTES)

    def verify(
        self,
        purpose: str,
        fields: tuple[str, ...],
        expires: int,
        signature: str,
        now: int,
        issued_ms: int | None = None,
    ) -> None:
        """Raises TokenError for a wrong signature, and Expired for a correct one that has expired. The
        signature is checked first, so that wrong ones reveal nothing."""
        given = signature.encode("utf-8", "replace")
        if not any(
            hmac.compare_digest(_signature(key, purpose, *fields, str(expires)).encode(), given)
            for key in self.keys_for(purpose, issued_ms)
        ):
            raise TokenError("the signature does not match this URL")
        if expires <= now:
            raise Expired(f"the URL expired {now - expires} s ago")


def _signature(key: bytes, *words: str) -> str:
    return _to_text(_mac(key, *words).digest(SIGNATURE_BYTES))


def _mac(key: bytes, *words: str) -> blake3.blake3:
    # The length before each part makes the message unambiguous: ("ab", "c") differs from ("a", "bc").
    parts = [word.encode() for word in words]
    return blake3.blake3(b"".join([len(part).to_bytes(4, "big") + part for part in parts]), key=key)


def jwk_set(keys: Mapping[str, bytes]) -> dict[str, list[dict[str, str]]]:
    """Public keys (kid → 32 bytes) as a JWK set (RFC 7517, RFC 8037), for /.well-known/jwks.json."""
    fixed = {"kty": "OKP", "crv": "Ed25519", "use": "sig", "alg": ALGORITHM}
    return {"keys": [{**fixed, "kid": kid, "x": _to_text(public)} for kid, public in keys.items()]}


def load_secret(path: Path) -> bytes:
    """Return the 32-byte secret in `path`, which the first call creates. Only the node's user can read it.
    Raises OSError, ValueError."""
    try:
        secret = path.read_bytes()
    except FileNotFoundError:
        path.parent.mkdir(mode=0o700, parents=True, exist_ok=True)
        secret = os.urandom(SECRET_BYTES)
        write_durably(path, secret)
    if len(secret) not in (SECRET_BYTES, EDGE_SECRET_BYTES):
        raise ValueError(f"{path} has {len(secret)} bytes instead of {SECRET_BYTES}: it is damaged")
    return secret


def edge_secret(secret: bytes) -> bytes:
    """Return what an edge node gets instead of the cluster's secret. It cannot decrypt the key of the CA with
    it."""
    return b"".join(derive(secret, purpose) for purpose in EDGE_PURPOSES)


def derive(secret: bytes, purpose: str) -> bytes:
    """Return a 32-byte secret for one purpose, derived from the cluster's secret with BLAKE3. An edge node
    has the result for EDGE_PURPOSES, and its own secrets for other purposes."""
    if len(secret) == EDGE_SECRET_BYTES and purpose in EDGE_PURPOSES:
        start = EDGE_PURPOSES.index(purpose) * SECRET_BYTES
        return secret[start : start + SECRET_BYTES]
    return blake3.blake3(secret, derive_key_context="heliograph " + purpose).digest()


def event_secret(secret: bytes) -> bytes:
    """Return the secret for the ids of live events. It follows from one that edge nodes have, so that clients
    can move between them and other nodes."""
    return derive(derive(secret, "cursors"), "events")


def webhook_secret(secret: bytes) -> bytes:
    """Return the key for the ids of webhooks' messages, and for the secrets that the first releases made."""
    return derive(derive(secret, "cursors"), "webhooks")


def _to_text(data: bytes) -> str:
    return urlsafe_b64encode(data).rstrip(b"=").decode()


def _to_bytes(text: str) -> bytes:
    return urlsafe_b64decode(text + "=" * (-len(text) % 4))
