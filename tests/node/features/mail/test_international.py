"""Domains outside ASCII reach the mail server in their `xn--` form."""

import pytest

from node.features.mail.smtp import compose
from node.runtime.settings import SettingsError
from node.runtime.settings_sources import load
from tests.node.features.mail.test_api import server as server
from tests.node.node_fixture import running

DOMAIN = "xn--schule-sd-x9a.example"


@pytest.mark.slow
async def test_a_mail_from_and_to_an_international_domain(tmp_path, server):
    seen = []

    async def note(_server, session, envelope, address, _options):
        seen.extend((session.host_name, envelope.mail_from, address))
        envelope.rcpt_tos.append(address)
        return "250 OK"

    server.handle_RCPT = note
    flags = ("mail.sender=fotos@schule-süd.example", "http.public_url=http://schule-süd.example")
    async with running(tmp_path / "node", *server.settings, *flags) as node:
        answer = await node.admin.post("/v1/admin/mail/test", json={"address": "ada@Schule-SÜD.example"})
        assert answer.status_code == 204, answer.text
        answer = await node.admin.post("/v1/admin/mail/test", json={"address": "jörg@example.org"})
        assert "ASCII before the @" in answer.text
    [mail] = server.mails
    assert seen == [DOMAIN, f"fotos@{DOMAIN}", f"ada@{DOMAIN}"]
    assert mail["From"].addresses[0].addr_spec == f"fotos@{DOMAIN}"
    assert mail["Message-ID"].endswith(f"@{DOMAIN}>") and f"http://{DOMAIN}" in mail.get_content()


def test_settings_have_their_domains_in_ascii():
    flags = ["mail.host=smtp.straße.example", "http.public_url=https://photos.example"]
    flags += ["mail.sender=Fotos@schule-su\u0308d.example", "acme.email=it@schule-s\udcc3\udcbcd.example"]
    settings = load(flags=flags, environment={})
    assert settings.mail.host == "smtp.xn--strae-oqa.example"
    assert (settings.mail.sender, settings.acme.email) == (f"Fotos@{DOMAIN}", f"it@{DOMAIN}")


@pytest.mark.parametrize(
    ("flag", "cause"),
    [
        ("mail.sender=schüler@example.org", "outside ASCII before the @"),
        ("mail.sender=Schule Süd <fotos@example.org>", "only the address"),
        ("mail.sender=fotos@süd..example", "no valid domain"),
        ("mail.sender=fotos@s\udcfcd.example", "no valid domain"),
        ("mail.host=süd.example:587", "no valid domain"),
    ],
)
def test_what_cannot_be_sent_is_refused_with_its_cause(flag, cause):
    with pytest.raises(SettingsError, match=f"{flag.partition('=')[0]}.*{cause}"):
        load(flags=[flag], environment={})


def mail_settings(sender):
    flags = ["mail.host=127.0.0.1", "http.public_url=https://photos.example", f"mail.sender={sender}"]
    return load(flags=flags, environment={}).mail


@pytest.mark.parametrize(("sender", "cause"), [
    *((f"fotos@{domain}", "dot") for domain in ("schule..example", "example.org.", ".org", "süd.example.")),
    ("fotos@[x", "'[' after the @"),
    ("fotos@example.org,", "',' after the @"),
    ("mailto:fotos@example.org", "':' before the @"),
    ('"fotos@example.org"', "'\"' before the @"),
])  # fmt: skip
def test_a_sender_that_no_header_can_have_is_refused_with_its_cause(sender, cause):
    with pytest.raises(SettingsError, match=r"mail\.sender") as refusal:
        mail_settings(sender)
    assert cause in str(refusal.value)


@pytest.mark.parametrize(
    "sender",
    ["photos@localhost", "a@my_host.lan", "a@[127.0.0.1]", "a@[IPv6:::1]", "o'neil+x@b.org", '"a,b"@b.org'],
)
def test_unusual_senders_are_valid(sender):
    mail = compose(mail_settings(sender), "Photos", "ada@example.org", "Hello", "Text", "1", 0)
    assert mail["From"].addresses[0].addr_spec == sender
