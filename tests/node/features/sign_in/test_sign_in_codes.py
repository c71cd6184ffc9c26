"""The pure parts of signing in: codes of authenticator apps, recovery codes, links, devices, addresses."""

from contextlib import suppress
from urllib.parse import parse_qsl, unquote

import pytest
from hypothesis import given, settings
from hypothesis import strategies as st

from node.features.mail.addresses import checked, with_digest
from node.features.sign_in import passkeys, recovery_codes, totp
from node.features.sign_in.device_names import device_name
from node.runtime import account_links
from node.runtime.tokens import Signer, TokenError
from node.web.qr_code import QUIET, qr_code
from tests.node.features.sign_in.authenticator import Authenticator

SIGNER = Signer(bytes(32))
RFC_SECRET = b"12345678901234567890"


@pytest.mark.parametrize(
    ("now_s", "code"),
    [(1111111111, "050471"), (1111111109, "081804"), (1234567890, "005924"), (20000000000, "353130")],
)
def test_codes_are_those_of_rfc_6238(now_s, code):
    step = now_s // 30
    assert totp.code_at(RFC_SECRET, step) == code
    for late_s, found in ((0, step), (30, step), (-30, step), (90, 0), (-60, 0)):
        assert totp.find_step(RFC_SECRET, f" {code[:3]} {code[3:]}", step * 30 + late_s) == found


def test_recovery_codes_can_be_typed_in_many_ways():
    codes = recovery_codes.make_codes()
    assert len(set(codes)) == recovery_codes.CODES
    code = codes[0]
    digests = {
        recovery_codes.digest(SIGNER, 7, text) for text in (code, code.upper(), code.replace("-", " "))
    }
    assert len(digests) == 1 and recovery_codes.digest(SIGNER, 8, code) not in digests
    assert recovery_codes.is_recovery_code(code) and not recovery_codes.is_recovery_code("123 456")


def test_apps_show_the_site_and_the_username():
    uri = totp.setup_uri(bytes(20), "ada", "Müller:  Fotos & Co")
    label, _, query = uri.removeprefix("otpauth://totp/").partition("?")
    issuer, name = map(unquote, label.split(":"))
    assert (issuer, name) == ("Müller Fotos & Co", "ada") and dict(parse_qsl(query))["issuer"] == issuer


def test_a_link_is_valid_for_one_purpose_and_user():
    token = account_links.make_token(SIGNER, "address", 7, 9)
    assert account_links.read_token(SIGNER, "address", f"https://x.example/sign-in/address/{token}/") == (
        7,
        9,
    )
    for copied in (f"<https://x.example/a/{token}>.", f" {token}/?utm=a/b#c\n", f"https://x.example/{token}"):
        assert account_links.read_token(SIGNER, "address", copied) == (7, 9)
    signs = "." * 1_000_000
    assert account_links.last_part(f"https://x.example/{signs}/{token}{signs}") == token  # at once
    for purpose, wrong in (
        ("recovery", token),
        ("address", "0" + token[1:-1] + "x"),
        ("address", ""),
        ("address", "é"),
    ):
        with pytest.raises(TokenError):
            account_links.read_token(SIGNER, purpose, wrong)


@pytest.mark.parametrize(
    ("agent", "name"),
    [
        ("Mozilla/5.0 (X11; Linux x86_64; rv:140.0) Gecko/20100101 Firefox/140.0", "Firefox · Linux"),
        (
            "Mozilla/5.0 (Windows NT 10.0) AppleWebKit/537.36 Chrome/140.0 Safari/537.36 Edg/140.0",
            "Edge · Windows",
        ),
        ("heliograph/0.1.0 (Linux)", "heliograph · Linux"),
        ("<b>x</b> y", "bx"),
        ("", ""),
    ],
)
def test_devices_have_short_names(agent, name):
    assert device_name(agent) == name


def test_addresses_are_stored_as_mail_servers_write_them():
    assert checked(" Ada+photos@Bücher.example ") == "Ada+photos@xn--bcher-kva.example"
    for wrong in (
        "",
        "a",
        "a@",
        "@b",
        "a b@c",
        "a@b\n",
        "a@b@c",
        "a" * 65 + "@b",
        ".a@b",
        "a@-b",
        f"a@{'b' * 300}",
    ):
        assert checked(wrong) in (None, "a@b"), wrong
    one, other = (with_digest(SIGNER, text, 16) for text in ("Ada@x.org", "ada@x.org"))
    assert one.digest == other.digest and one.home == other.home < 16


def test_a_qr_code_has_a_white_border():
    code = qr_code("otpauth://totp/x")
    assert code.size >= 21 + 2 * QUIET and code.path.startswith(f"M{QUIET} {QUIET}h7")


SITE = passkeys.RelyingParty("photos.example", "https://photos.example")


@pytest.mark.slow
@settings(max_examples=100, deadline=None)
@given(st.data())
def test_malformed_passkeys_are_rejected(data):
    """Whatever an authenticator sends, the only error is BadPasskey: others would be reported as bugs."""
    key = Authenticator(SITE.origin)
    options = {"rp_id": SITE.id, "user": "", "challenge": passkeys.make_challenge(SIGNER, passkeys.ADD, 1000)}
    made = key.create(options)
    client_data, attestation = (passkeys.from_text(made[name]) for name in ("client_data", "attestation"))
    good = passkeys.check_new(SIGNER, SITE, client_data, attestation, 1000)
    at = data.draw(st.integers(0, len(attestation)))
    broken = (
        attestation[:at] + data.draw(st.binary(max_size=8)) + attestation[at + data.draw(st.integers(0, 8)) :]
    )
    with suppress(passkeys.BadPasskey):
        passkeys.check_new(SIGNER, SITE, client_data, broken, 1000)
    options["challenge"] = passkeys.make_challenge(SIGNER, passkeys.SIGN_IN, 1000)
    answer = key.get(options)
    names = ("id", "client_data", "authenticator_data", "signature")
    parts = [passkeys.from_text(answer[name]) for name in names]
    passkeys.check_assertion(SIGNER, SITE, good.credential, passkeys.Assertion(*parts), 1000, verified=True)
    parts[data.draw(st.integers(0, 3))] = data.draw(st.binary(max_size=200))
    with pytest.raises(passkeys.BadPasskey):
        passkeys.check_assertion(
            SIGNER, SITE, good.credential, passkeys.Assertion(*parts), 1000, verified=True
        )
