"""Access tokens, key rotation, signed URLs and the cluster's secret."""

import os
import stat

import jwt
import pytest
from cryptography.hazmat.primitives.asymmetric.ed25519 import Ed25519PrivateKey

from cluster.members.meta_rows import PublicKey
from node.runtime.cursors import Cursors
from node.runtime.problems import Problem
from node.runtime.tokens import (
    CLOCK_SKEW_S,
    REFRESHES_PER_S_MAX,
    Expired,
    Keyring,
    Signer,
    TokenError,
    derive,
    edge_secret,
    event_secret,
    jwk_set,
    load_secret,
)

NOW = 1_800_000_000
A, B = "aa" * 16, "bb" * 16  # node ids


def make_keyring(folder, now=NOW, **changes):
    return Keyring(
        folder / "keys", **{"node_id": "node-1", "token_s": 900, "cache_entries": 3, "now": now, **changes}
    )


def test_a_token_identifies_the_user_until_it_expires(tmp_path):
    keyring = make_keyring(tmp_path)
    token = keyring.issue(2**62, 7, NOW)
    for _ in range(2):  # the second result comes from the cache
        claims = keyring.verify(token, NOW + 899)
        assert (claims.user_id, claims.session_id, claims.node_id) == (2**62, 7, "node-1")
    for ring in (keyring, make_keyring(tmp_path)):
        with pytest.raises(Expired) as expired:
            ring.verify(token, NOW + 900)
        assert expired.value.claims == claims
    with pytest.raises(TokenError, match="future"):
        keyring.verify(token, NOW - CLOCK_SKEW_S - 1)


def test_keys_are_stored_and_readable_only_by_the_owner(tmp_path):
    token = make_keyring(tmp_path).issue(1, 2, NOW)
    assert make_keyring(tmp_path).verify(token, NOW).user_id == 1
    (file,) = (tmp_path / "keys").iterdir()
    assert stat.S_IMODE(file.stat().st_mode) == 0o600
    assert stat.S_IMODE(file.parent.stat().st_mode) == 0o700


def test_tokens_stay_valid_until_they_expire_when_the_key_is_rotated(tmp_path):
    keyring = make_keyring(tmp_path)
    old = keyring.issue(1, 2, NOW)
    first = jwt.get_unverified_header(old)["kid"]
    second = keyring.rotate(NOW + 10)
    new = keyring.issue(1, 2, NOW + 10)
    assert jwt.get_unverified_header(new)["kid"] == second != first
    reloaded = make_keyring(tmp_path)
    for ring in (keyring, reloaded):
        assert ring.verify(old, NOW + 10).user_id == ring.verify(new, NOW + 10).user_id == 1
        assert {kid for kid, _, _ in ring.public_keys()} == {first, second}
    assert '"private":null' in (tmp_path / "keys" / f"{first}.json").read_text()
    keyring.forget_expired(NOW + 10 + 900 + CLOCK_SKEW_S)
    assert len(keyring.public_keys()) == 2
    keyring.forget_expired(NOW + 11 + 900 + CLOCK_SKEW_S)
    assert [kid for kid, _, _ in keyring.public_keys()] == [second]
    with pytest.raises(TokenError, match="does not know"):
        make_keyring(tmp_path).verify(old, NOW)


def test_tokens_can_be_verified_with_the_published_key(tmp_path):
    keyring = make_keyring(tmp_path)
    (entry,) = jwk_set({kid: raw for kid, raw, _ in keyring.public_keys()})["keys"]
    key = jwt.PyJWK(entry)
    claims = jwt.decode(
        keyring.issue(5, 6, NOW),
        key,
        algorithms=["EdDSA"],
        options={"verify_exp": False, "verify_iat": False},
    )
    assert claims == {"iss": "node-1", "sub": "5", "sid": "6", "iat": NOW, "exp": NOW + 900}


def test_forged_tokens_are_rejected(tmp_path):
    keyring = make_keyring(tmp_path)
    good = keyring.issue(1, 2, NOW)
    kid = jwt.get_unverified_header(good)["kid"]
    claims = jwt.decode(good, options={"verify_signature": False})
    head, body, signature = good.split(".")
    other = Ed25519PrivateKey.generate()
    forged = [
        "",
        "x",
        "a.b.c",
        "\x00" * 10,
        "é.é.é",
        "x" * 100_000,
        f"{head}.{body}.",
        f"{head}.{body}.{signature[:-4]}AAAA",
        jwt.encode({**claims, "sub": "2"}, jwt.Key.load(other, "EdDSA"), headers={"kid": kid}),
        jwt.encode(claims, None, algorithm="none", headers={"kid": kid}),
        jwt.encode(claims, jwt.Key.load(b"x" * 32, "HS256"), headers={"kid": kid}),
        jwt.encode(claims, jwt.Key.load(other, "EdDSA"), headers={"kid": "../../etc/passwd"}),
        jwt.encode(
            {**claims, "iss": "node-2"}, jwt.Key.load(keyring._private, "EdDSA"), headers={"kid": kid}
        ),
        jwt.encode({"sub": "1"}, jwt.Key.load(keyring._private, "EdDSA"), headers={"kid": kid}),
        jwt.encode({**claims, "sub": "me"}, jwt.Key.load(keyring._private, "EdDSA"), headers={"kid": kid}),
    ]
    last = "ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789-_"
    surplus_bits = signature[:-1] + last[last.index(signature[-1]) + 1]
    forged += [f"{head}.{body}.{surplus_bits}", f"{head}.{body}.{signature}.", f"{head}..{signature}"]
    another = make_keyring(tmp_path)  # did not issue the token, so it has to verify it
    for _ in range(2):  # tokens with a known header are read in another way
        for token in forged:
            with pytest.raises(TokenError):
                another.verify(token, NOW)
        assert another.verify(good, NOW).user_id == 1


def test_tokens_are_read_in_the_same_way_once_their_header_is_known(tmp_path):
    keyring = make_keyring(tmp_path)
    tokens = [keyring.issue(user, 7, NOW) for user in (1, 2)]
    kid = jwt.get_unverified_header(tokens[0])["kid"]
    claims = jwt.decode(tokens[0], options={"verify_signature": False})
    other_form = {"sub": "3", "nbf": NOW - 10**9, **{k: v for k, v in claims.items() if k != "sub"}}
    tokens.append(jwt.encode(other_form, jwt.Key.load(keyring._private, "EdDSA"), headers={"kid": kid}))
    another = make_keyring(tmp_path)
    assert [another.verify(token, NOW).user_id for token in tokens] == [1, 2, 3]
    not_yet = {**other_form, "nbf": 10**11}
    token = jwt.encode(not_yet, jwt.Key.load(keyring._private, "EdDSA"), headers={"kid": kid})
    with pytest.raises(TokenError, match="not yet valid"):
        another.verify(token, NOW)


def as_published(rings):
    """Return the keys as the meta group publishes them. `rings` maps node ids to keyrings."""
    return {
        kid: PublicKey(bytes.fromhex(node), public, 0, until)
        for node, ring in rings.items()
        for kid, public, until in ring.public_keys()
    }


@pytest.fixture
def two_keyrings(tmp_path):
    """The keyrings of two members, and the rows from which both read published keys."""
    rows, rings = {}, {}
    for node in (A, B):
        rings[node] = make_keyring(tmp_path / node, node_id=node, member_keys=lambda: rows)
    rows.update(as_published(rings))
    return rings[A], rings[B], rows


def test_tokens_of_other_members_are_accepted(two_keyrings):
    a, b, _ = two_keyrings
    token = a.issue(7, 8, NOW)
    for _ in range(2):  # the second result comes from the cache
        claims = b.verify(token, NOW)
        assert (claims.user_id, claims.session_id, claims.node_id) == (7, 8, A)
    with pytest.raises(Expired):
        b.verify(token, NOW + 900)


def test_a_member_can_sign_only_as_itself(two_keyrings):
    a, b, _ = two_keyrings
    good = a.issue(1, 2, NOW)
    kid = jwt.get_unverified_header(good)["kid"]
    claims = jwt.decode(good, options={"verify_signature": False})
    key_of_a = jwt.Key.load(a._private, "EdDSA")
    with pytest.raises(TokenError, match="issuer"):
        b.verify(jwt.encode({**claims, "iss": B}, key_of_a, headers={"kid": kid}), NOW)
    with pytest.raises(TokenError, match="Signature"):
        b.verify(jwt.encode(claims, jwt.Key.load(b._private, "EdDSA"), headers={"kid": kid}), NOW)


def test_the_tokens_of_a_revoked_member_are_rejected_within_a_second(two_keyrings):
    a, b, rows = two_keyrings
    old = a.issue(1, 2, NOW)
    assert b.verify(old, NOW).user_id == 1
    own = b.issue(3, 4, NOW)
    b.verify(own, NOW)
    for kid, row in list(rows.items()):
        if row.node.hex() == A:
            del rows[kid]
    b.verify(old, NOW)  # accepted, because the rows are read only once per second
    with pytest.raises(TokenError, match="does not know"):
        b.verify(old, NOW + 1)
    with pytest.raises(TokenError, match="does not know"):
        b.verify(old, NOW + 1)
    assert list(b._verified) == [own] and b.verify(own, NOW + 1).user_id == 3


def test_a_newly_published_key_is_found(two_keyrings):
    a, b, rows = two_keyrings
    b.verify(a.issue(1, 2, NOW), NOW)
    a.rotate(NOW)
    fresh = a.issue(5, 6, NOW)
    with pytest.raises(TokenError, match="does not know"):
        b.verify(fresh, NOW)
    rows.update(as_published({A: a, B: b}))
    assert b.verify(fresh, NOW).user_id == 5


def test_the_number_of_lookups_for_unknown_keys_is_limited(tmp_path):
    lookups = []
    ring = make_keyring(tmp_path, node_id=A, member_keys=lambda: lookups.append(1) or {})
    stranger = make_keyring(tmp_path / "stranger", node_id=B)
    token = stranger.issue(1, 2, NOW)
    for now in (NOW, NOW + 1):
        for _ in range(100):
            with pytest.raises(TokenError, match="does not know"):
                ring.verify(token, now)
    assert len(lookups) == 2 * REFRESHES_PER_S_MAX
    many = [ring.issue(1, 2, NOW) for _ in range(3)]
    for one in many:
        ring.verify(one, NOW + 2)
    assert len(lookups) == 2 * REFRESHES_PER_S_MAX  # the node's own keys need no lookup


def test_all_members_can_open_what_one_has_sealed(tmp_path):
    """Cursors, signed URLs and keyed names are derived from the cluster's secret, which all members have."""
    secret = load_secret(tmp_path / "a" / "cluster.secret")
    (tmp_path / "b").mkdir()
    (tmp_path / "b" / "cluster.secret").write_bytes(secret)
    a, b = (load_secret(tmp_path / node / "cluster.secret") for node in "ab")
    cursor = Cursors(derive(a, "cursors")).seal(77, reader=1, name="feed", now=NOW)
    assert Cursors(derive(b, "cursors")).open(cursor, int, reader=1, name="feed", now=NOW) == 77
    signature = Signer(derive(a, "urls")).sign("media", ("x", "1"), NOW + 1)
    Signer(derive(b, "urls")).verify("media", ("x", "1"), NOW + 1, signature, NOW)
    assert event_secret(edge_secret(a)) == event_secret(b)
    with pytest.raises(Problem):
        Cursors(derive(os.urandom(32), "cursors")).open(cursor, int, reader=1, name="feed", now=NOW)


def test_the_cache_of_verified_tokens_is_limited(tmp_path):
    keyring = make_keyring(tmp_path)
    tokens = [keyring.issue(user, 1, NOW) for user in range(5)]
    for token in tokens:
        keyring.verify(token, NOW)
    assert list(keyring._verified) == tokens[2:]
    assert keyring.verify(tokens[0], NOW).user_id == 0


def test_a_signature_is_valid_for_one_url_until_it_expires():
    signer = Signer(derive(b"s" * 32, "urls"))
    signature = signer.sign("upload", ("12", "3"), NOW)
    signer.verify("upload", ("12", "3"), NOW, signature, NOW - 1)
    with pytest.raises(Expired):
        signer.verify("upload", ("12", "3"), NOW, signature, NOW)
    for purpose, fields, expires in [
        ("media", ("12", "3"), NOW),
        ("upload", ("1", "23"), NOW),
        ("upload", ("123",), NOW),
        ("upload", ("12", "3"), NOW + 1),
    ]:
        with pytest.raises(TokenError, match="does not match"):
            signer.verify(purpose, fields, expires, signature, NOW - 1)
    for forged in ("", "x", signature[:-1], signature + "A", "é" * 22, "\ud800"):
        with pytest.raises(TokenError, match="does not match"):
            signer.verify("upload", ("12", "3"), NOW, forged, NOW + 1)
    with pytest.raises(TokenError, match="does not match"):
        Signer(derive(b"s" * 32, "other")).verify("upload", ("12", "3"), NOW, signature, NOW - 1)
    with pytest.raises(ValueError):
        Signer(b"short")


def test_a_secret_is_created_once_and_damage_is_detected(tmp_path):
    path = tmp_path / "keys" / "secret"
    secret = load_secret(path)
    assert load_secret(path) == secret and len(secret) == 32
    assert stat.S_IMODE(path.stat().st_mode) == 0o600
    path.write_bytes(b"short")
    with pytest.raises(ValueError, match="damaged"):
        load_secret(path)
