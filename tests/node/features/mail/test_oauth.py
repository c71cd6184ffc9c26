"""XOAUTH2 and `mail authorize`, with a mail server and a token server on loopback."""

import json
import re
import ssl
import subprocess
import threading
from base64 import b64decode, urlsafe_b64encode
from hashlib import sha256
from http.server import BaseHTTPRequestHandler, HTTPServer
from urllib.parse import parse_qsl

import httpx
import pytest
from aiosmtpd.smtp import AuthResult

from node.features.mail import oauth
from node.features.mail.oauth import AccessTokens
from node.features.mail.smtp import Undeliverable, compose, deliver
from node.runtime.settings import Mail
from tests.cli.live import HELIOGRAPH
from tests.hangs import killed_if_late
from tests.node.mail_server import MailServer, OnFreePort
from tests.node.node_fixture import running
from tests.node.server.test_server import make_certificate

SENDER = "photos@photos.example"


class TokenHandler(BaseHTTPRequestHandler):
    def do_POST(self):
        server = self.server
        server.forms.append(dict(parse_qsl(self.rfile.read(int(self.headers["Content-Length"])).decode())))
        number = len(server.forms)
        tokens = {"access_token": f"access-{number}{server.padding}", "refresh_token": f"refresh-{number}"}
        status, body = server.answers.pop(0) if server.answers else (200, {**tokens, "expires_in": "3600"})
        self.send_response(status)
        self.end_headers()
        self.wfile.write(json.dumps(body).encode())

    def log_message(self, *_):
        pass


class OAuthMailServer(MailServer):
    rejected = ()
    refusal = "535 5.7.8 Not accepted"

    async def auth_XOAUTH2(self, server, arguments):
        response = b64decode(arguments[1]) if arguments[1:] else await server.challenge_auth("")
        token = re.fullmatch(f"user={SENDER}\1auth=Bearer (.+)\1\1", response.decode())[1]
        if token not in self.rejected:
            return AuthResult(success=True)
        assert await server.challenge_auth('{"status":"401"}') == b""
        return AuthResult(success=False, handled=False, message=f"{self.refusal} {token}")


@pytest.fixture
def provider():
    with HTTPServer(("127.0.0.1", 0), TokenHandler) as server:
        server.forms, server.answers, server.padding = [], [], ""
        server.url = f"http://127.0.0.1:{server.server_port}/token"
        threading.Thread(target=server.serve_forever, args=(0.01,)).start()
        yield server
        server.shutdown()


@pytest.fixture
def server():
    server = OAuthMailServer()
    controller = OnFreePort(server, hostname="127.0.0.1", port=0, auth_require_tls=False, auth_required=True)
    controller.start()
    server.port = controller.port
    yield server
    controller.stop()


@pytest.fixture
def file(tmp_path, provider):
    fields = {
        "token_url": provider.url,
        "client_id": "id",
        "client_secret": "hush",
        "refresh_token": "refresh-0",
    }
    (tmp_path / "oauth.json").write_text(json.dumps(fields), "utf-16")
    return tmp_path / "oauth.json"


def send(server, tokens, user=""):
    settings = Mail(host="127.0.0.1", port=server.port, security="none", sender=SENDER, user=user)
    deliver(settings, compose(settings, "Photos", "ada@example.org", "Hello", "text", "1", 0), tokens)


@pytest.mark.slow
def test_tokens_are_cached_and_rotated_ones_survive_a_restart(server, provider, file, tmp_path, monkeypatch):
    tokens, began = AccessTokens(file, tmp_path), oauth.now_s()
    for later_s, requests in ((0, 1), (3000, 1), (3550, 2)):
        monkeypatch.setattr(oauth, "now_s", lambda later_s=later_s: began + later_s)
        send(server, tokens)
        assert len(provider.forms) == requests
    provider.answers = [(400, {"error": "invalid_grant"})]
    send(server, AccessTokens(file, tmp_path))
    file.write_text(file.read_text("utf-16").replace("refresh-0", "new"))
    send(server, tokens)
    used = [form["refresh_token"] for form in provider.forms]
    assert used == ["refresh-0", "refresh-1", "refresh-2", "refresh-0", "new"] and len(server.mails) == 5


def test_a_rejected_token_is_replaced_once(server, provider, file, tmp_path):
    tokens, server.rejected = AccessTokens(file, tmp_path), ["access-1"]
    send(server, tokens)
    server.rejected = ["access-2", "access-3"]
    server.refusal = "535 5.7.139 SmtpClientAuthentication is disabled for the Tenant."
    with pytest.raises(Undeliverable, match="turn on Authenticated SMTP") as raised:
        send(server, tokens)
    assert "access-" not in str(raised.value) and not raised.value.is_final
    assert (len(provider.forms), len(server.mails)) == (3, 1)


@pytest.mark.parametrize(
    ("answer", "advice"),
    [
        ((400, {"error": "invalid_grant", "error_description": "refresh-0 hush"}), "mail authorize"),
        ((401, {"error": "invalid_client"}), "may have expired"),
        ((503, "down"), "answered 503"),
        ((200, {"access_token": "a\r\nb"}), "without a token"),
        ((200, {"access_token": "a" * 70_000}), "too long"),
    ],
)
def test_errors_of_the_provider_say_what_to_do(server, provider, file, tmp_path, answer, advice):
    provider.answers = [answer]
    with pytest.raises(Undeliverable, match=advice) as raised:
        send(server, AccessTokens(file, tmp_path))
    assert not re.search("hush|refresh-0", str(raised.value)) and not raised.value.is_final


def test_a_refused_password_points_to_oauth(server, monkeypatch):
    monkeypatch.setenv("HELIOGRAPH_MAIL_PASSWORD", "hush")
    with pytest.raises(Undeliverable, match=r"mail\.oauth_file"):
        send(server, None, SENDER)


async def test_a_node_sends_with_client_credentials_and_a_long_token(server, provider, file, tmp_path):
    provider.padding = "x" * 600
    file.write_text(json.dumps({"token_url": provider.url, "client_id": "id", "client_secret": "hush"}))
    async with running(tmp_path / "node", *server.settings, f"mail.oauth_file={file}") as node:
        answer = await node.admin.post("/v1/admin/mail/test", json={"address": "ada@example.org"})
    assert answer.is_success and len(server.mails) == 1, answer.text
    assert [form["grant_type"] for form in provider.forms] == ["client_credentials"]


@pytest.mark.slow
@pytest.mark.parametrize("is_pasted", [True, False])
def test_authorize_with_googles_file(server, provider, tmp_path, is_pasted):
    client = {"client_id": "id", "client_secret": "hush", "auth_uri": provider.url, "token_uri": provider.url}
    (tmp_path / "client.json").write_text(json.dumps({"installed": client}))
    file = tmp_path / "oauth.json"
    arguments = ["mail", "authorize", file, "--client-file", tmp_path / "client.json"]
    pipes = dict.fromkeys(("stdin", "stdout", "stderr"), subprocess.PIPE)
    with (
        subprocess.Popen([*HELIOGRAPH, *arguments], text=True, **pipes) as command,
        killed_if_late(command),
    ):
        page = next(line for line in command.stderr if line.startswith(provider.url))
        query = dict(parse_qsl(page.strip().partition("?")[2]))
        wrong, right = (
            f"{query['redirect_uri']}/?code=4%2Fc&state={state}" for state in ("x", query["state"])
        )
        if not is_pasted:
            assert [httpx.get(url, trust_env=False).status_code for url in (wrong, right)] == [400, 200]
        printed = "".join(command.communicate(f"{wrong}\n{right}\n" if is_pasted else ""))
    assert command.returncode == 0 and not re.search("hush|refresh-1", printed), printed
    [form] = provider.forms
    challenge = urlsafe_b64encode(sha256(form["code_verifier"].encode()).digest()).decode().rstrip("=")
    assert (form["code"], challenge) == ("4/c", query["code_challenge"])
    assert file.stat().st_mode & 0o777 == 0o600
    send(server, AccessTokens(file, tmp_path))
    assert provider.forms[1]["refresh_token"] == "refresh-1"


@pytest.mark.parametrize("security", ["starttls", "tls"])
def test_a_token_goes_only_to_a_server_with_a_trusted_certificate(file, tmp_path, monkeypatch, security):
    make_certificate(tmp_path / "cert", tmp_path / "key")
    context, server = ssl.create_default_context(ssl.Purpose.CLIENT_AUTH), OAuthMailServer()
    context.load_cert_chain(tmp_path / "cert", tmp_path / "key")
    tls = (
        {"ssl_context": context, "auth_require_tls": False} if security == "tls" else {"tls_context": context}
    )
    controller = OnFreePort(server, hostname="127.0.0.1", port=0, **tls)
    controller.start()
    try:
        settings = Mail(host="127.0.0.1", port=controller.port, security=security, sender=SENDER)
        mail = compose(settings, "Photos", "ada@example.org", "Hello", "text", "1", 0)
        with pytest.raises(Undeliverable, match="certificate"):
            deliver(settings, mail, AccessTokens(file, tmp_path))
        monkeypatch.setenv("SSL_CERT_FILE", str(tmp_path / "cert"))
        deliver(settings, mail, AccessTokens(file, tmp_path))
        assert len(server.mails) == 1
    finally:
        controller.stop()
