"""The encryption of push messages, against the example of RFC 8291 (appendix A) and a browser's side."""

import jwt
import pytest
from cryptography.hazmat.primitives.asymmetric import ec

from node.features.notifications.push_encryption import CONTENT_BYTES_MAX, encrypt, parse_key, point_of
from node.features.notifications.vapid import NO_CONTACT, RENEW_S, TOKEN_S, Vapid, contact_of
from tests.push_service import decrypt, to_bytes, to_text

CONTENT = b"When I grow up, I want to be a watermelon"
AUTH = to_bytes("BTBZMqHH6r4Tts7J_aSIgg")
SALT = to_bytes("DGv6ra1nlYgDCS1FRnbzlw")
SENDER_KEY = to_bytes("yfWPiYE-n46HLnH0KqZOF1fJJU3MYrct3AELtAQ-oRw")
BROWSER_KEY = to_bytes("q1dXpw3UpT5VOmu_cf_v6ih07Aems3njxI-JWgLcM94")
BODY = (
    "DGv6ra1nlYgDCS1FRnbzlwAAEABBBP4z9KsN6nGRTbVYI_c7VJSPQTBtkgcy27mlmlMoZIIgDll6e3vCYLocInmYWAmS6TlzAC8wEqKK"
    "6PBru3jl7A_yl95bQpu6cVPTpK4Mqgkf1CXztLVBSt2Ks3oZwbuwXPXLWyouBWLVWGNWQexSgSxsj_Qulcy4a-fN"
)


def private(data):
    return ec.derive_private_key(int.from_bytes(data, "big"), ec.SECP256R1())


def test_the_example_of_the_standard():
    browser = private(BROWSER_KEY)
    key = point_of(browser.public_key())
    assert to_text(encrypt(CONTENT, key, AUTH, salt=SALT, sender=private(SENDER_KEY))) == BODY
    assert decrypt(to_bytes(BODY), browser, AUTH) == CONTENT


@pytest.mark.parametrize("size", [0, 1, CONTENT_BYTES_MAX])
def test_every_message_has_its_own_key(size):
    browser = private(BROWSER_KEY)
    bodies = [encrypt(b"x" * size, point_of(browser.public_key()), AUTH) for _ in range(2)]
    assert bodies[0] != bodies[1] and all(len(body) <= 4096 for body in bodies)
    assert [decrypt(body, browser, AUTH) for body in bodies] == [b"x" * size] * 2


@pytest.mark.parametrize("key", [b"", b"\x04" + bytes(64), bytes(65), b"\x04" + b"\xff" * 64, bytes(33)])
def test_keys_that_are_no_points_are_refused(key):
    with pytest.raises(ValueError):
        parse_key(key)


def test_the_key_of_the_site_follows_from_its_secret():
    one, same, other = (Vapid(secret * 32, "https://photos.example") for secret in (b"a", b"a", b"b"))
    assert one.public_key == same.public_key != other.public_key
    header = one.authorization("https://push.example:444/abc?d", 1000)
    token, key = (part.split("=", 1)[1] for part in header.removeprefix("vapid ").split(","))
    assert to_bytes(key) == one.public_key
    public = jwt.Key.load(parse_key(one.public_key), "ES256")
    claims = jwt.decode(token, public, options={"verify_exp": False},
                        audience="https://push.example:444")  # fmt: skip
    assert claims["exp"] == 1000 + TOKEN_S and claims["sub"] == "https://photos.example"
    assert one.authorization("https://push.example:444/e", 2000) == header
    assert one.authorization("https://push.example:444/e", 1000 + TOKEN_S - RENEW_S + 1) != header


@pytest.mark.parametrize(
    ("sender", "public_url", "contact"),
    [
        ("photos@club.example", "https://club.example", "mailto:photos@club.example"),
        ("root@localhost", "https://club.example", "https://club.example"),
        ("", "http://club.example:8000", "https://club.example"),
        ("", "http://192.168.1.4:8000", NO_CONTACT),
        ("", "", NO_CONTACT),
    ],
)
def test_there_is_always_a_contact_that_apple_accepts(sender, public_url, contact):
    header = Vapid(bytes(32), contact_of(sender, public_url)).authorization("https://push.example/x", 1)
    token = header.removeprefix("vapid t=").partition(",")[0]
    assert jwt.decode(token, options={"verify_signature": False})["sub"] == contact
