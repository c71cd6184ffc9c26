"""Mail servers as they are: slow, old, impolite, or expecting something else."""

import smtplib
import socket

import pytest

from node.features.mail import smtp
from node.features.mail.smtp import Undeliverable, compose, deliver
from node.runtime.settings import Mail
from tests.node.mail_server import mail_server

TO = "ada@example.org"


@pytest.fixture
def server():
    with mail_server() as server:
        yield server


def settings(port, **changes):
    found = {
        "host": "127.0.0.1",
        "port": port,
        "security": "none",
        "sender": "photos@photos.example",
        **changes,
    }
    return Mail(**found)


def send(port, text="Grüße", **changes):
    chosen = settings(port, **changes)
    deliver(chosen, compose(chosen, "Müllers Fotos, 2026", TO, "Größe", text, "1", 1_800_000_000))


def test_mails_have_only_ascii(server):
    send(server.port, "Grüße\n" + "x" * 3000)
    [mail] = server.mails
    assert mail.as_bytes().isascii() and mail["Content-Transfer-Encoding"] != "8bit"
    assert mail.get_content().splitlines() == ["Grüße", "x" * 3000] and mail["Subject"] == "Größe"
    assert [str(one) for one in mail["From"].addresses] == ['"Müllers Fotos, 2026" <photos@photos.example>']


def test_the_reply_that_accepts_a_mail_has_a_longer_timeout(server, monkeypatch):
    getreply, timeouts_s = smtplib.SMTP.getreply, []

    def note_timeout(client):
        reply = getreply(client)
        if server.mails:  # the first such reply accepts the mail
            timeouts_s.append(client.sock.gettimeout())
        return reply

    monkeypatch.setattr(smtplib.SMTP, "getreply", note_timeout)
    send(server.port)
    assert timeouts_s[0] == smtp.ACCEPT_TIMEOUT_S > smtp.RESPONSE_TIMEOUT_S
    assert len(server.mails) == 1


def test_an_accepted_mail_is_sent_whatever_follows(server):
    async def leave(*_):
        return "421 Too busy to say goodbye"

    server.handle_QUIT = leave
    send(server.port)
    assert len(server.mails) == 1


def test_passwords_with_other_letters(monkeypatch):
    monkeypatch.setenv(smtp.PASSWORD, "Schlüssel")
    with mail_server(password="Schlüssel") as server:
        send(server.port, user="photos")
        assert len(server.mails) == 1
        monkeypatch.setenv(smtp.PASSWORD, "Schlößer")
        with pytest.raises(Undeliverable, match="535") as refusal:
            send(server.port, user="photos")
        assert "ö" not in str(refusal.value)


def test_passwords_with_other_letters_where_only_login_is_offered(monkeypatch):
    with mail_server(password="Schlüssel", auth_exclude_mechanism=["PLAIN"]) as server:
        monkeypatch.setenv(smtp.PASSWORD, "Schlüssel")
        send(server.port, user="photos")
        assert len(server.mails) == 1
        monkeypatch.setenv(smtp.PASSWORD, "Schl\udcfcssel")  # in Latin-1
        with pytest.raises(smtp.SignInRefused, match="535"):
            send(server.port, user="photos")


def test_a_wrong_security_is_explained(server, monkeypatch):
    with pytest.raises(Undeliverable, match=r"set mail\.security to starttls"):
        send(server.port, security="tls")
    with pytest.raises(Undeliverable, match="STARTTLS extension not supported"):
        send(server.port, security="starttls")
    monkeypatch.setattr(smtp, "RESPONSE_TIMEOUT_S", 0.2)
    silent = socket.create_server(("127.0.0.1", 0))  # as a server that waits for TLS
    with silent, pytest.raises(Undeliverable, match=r"set mail\.security to tls"):
        send(silent.getsockname()[1], security="starttls")


@pytest.mark.parametrize(
    ("answer", "is_final"),
    [
        ("550 5.4.5 Daily user sending limit exceeded", False),
        ("550 5.7.26 This mail is unauthenticated", False),
        ("554 5.7.1 Relay access denied", False),
        ("552 5.2.2 Mailbox full", False),
        ("550 Daily sending quota exceeded", False),
        ("530 Authentication required", False),
        ("554 5.2.0 STOREDRV.Submission.Exception:MapiExceptionSessionLimit; Failed", False),
        ("550 Sendelimit erreicht", False),
        ("550 Maximum number of messages reached for today", False),
        ("554 Sender temporarily blocked", False),
        ("554 5.2.0 STOREDRV.Submission.Exception:SubmissionQuotaExceededException; Failed", False),
        ("554 5.2.0 STOREDRV.Submission.Exception:OutboundSpamException; Failed", False),
        ("554 5.2.0 STOREDRV.Submission.Exception:SendAsDeniedException; Failed", False),
        ("550 5.3.4 Requested action not taken; to continue sending messages, please sign in", False),
        ("554 Message rejected: Sending paused for this account", False),
        ("554 Message rejected: Email address is not verified", False),
        ("554 Transaction failed: Maximum sending rate exceeded", False),
        ("550-Requested action not taken: mailbox unavailable\r\n550 Mail send limit reached", False),
        ("554-Transaction failed\r\n554 Reject due to policy restrictions", False),
        ("550 5.4.6 Unusual sending activity detected", False),
        ("550 Domain photos.example has exceeded the max emails per hour (200/200) allowed", False),
        ("550 5.5.3 Too many messages from this sender", False),
        ("554 5.0.0 Ratelimit reached", False),
        ("554 5.2.0 STOREDRV.Submission.Exception:InvalidRecipientsException; Failed", True),
        ("552 5.3.4 Message size exceeds fixed limit", True),
        ("550 <daily@example.org>: no such mailbox", True),
        ("550 5.1.1 Unknown in relay recipient table", True),
        ("550 5.1.1 No such mailbox", True),
        ("550 No such mailbox", True),
    ],
)
def test_a_mail_is_only_given_up_if_the_cause_cannot_pass(server, answer, is_final):
    server.answer = answer
    with pytest.raises(Undeliverable) as raised:
        send(server.port)
    assert raised.value.is_final is is_final
