"""`heliograph mail authorize`: writes the file for `mail.oauth_file`, without a running node.

It follows RFC 8252: a browser, a redirect to loopback, and PKCE (RFC 7636). If the browser runs on another
machine, the redirect fails there, and the operator pastes its address.
"""

import os
import secrets
import select
import stat
import sys
from base64 import urlsafe_b64encode
from hashlib import sha256
from http.server import BaseHTTPRequestHandler, HTTPServer
from pathlib import Path
from time import monotonic
from typing import Any, BinaryIO, Final, NamedTuple
from urllib.parse import parse_qsl, quote, urlencode

import click
import msgspec

from cli.client.output import Failure, note, print_toml
from cli.client.secret_input import ask
from node.features.mail.oauth import Credentials, OAuthError, check_url, read_object, request_tokens
from storage import presence
from storage.directory import write_durably

WAIT_S: Final = 900  # for the sign-in in the browser
CONNECTION_TIMEOUT_S: Final = 2  # browsers open connections that they never use
PASTED_BYTES_MAX: Final = 16 * 1024
APPLICATION_SCOPE: Final = "https://outlook.office365.com/.default"


class Provider(NamedTuple):
    authorize_url: str
    token_url: str
    scope: str
    redirect_host: str
    parameters: dict[str, str]
    mail_host: str


PROVIDERS: Final = {
    "google": Provider(
        "https://accounts.google.com/o/oauth2/v2/auth",
        "https://oauth2.googleapis.com/token",
        "https://mail.google.com/",
        "127.0.0.1",
        {"access_type": "offline", "prompt": "consent"},  # otherwise, only the first time has a refresh token
        "smtp.gmail.com",
    ),
    "microsoft": Provider(
        "https://login.microsoftonline.com/{tenant}/oauth2/v2.0/authorize",
        "https://login.microsoftonline.com/{tenant}/oauth2/v2.0/token",
        "https://outlook.office.com/SMTP.Send offline_access",
        "localhost",
        {"prompt": "select_account"},
        "smtp.office365.com",
    ),
}


class GoogleClient(msgspec.Struct, frozen=True):
    """The part of Google's downloaded file that is needed."""

    client_id: str = ""
    client_secret: str = ""
    auth_uri: str = ""
    token_uri: str = ""


@click.command("authorize")
@click.argument("file", type=click.Path(path_type=Path, dir_okay=False))
@click.option("--provider", type=click.Choice(tuple(PROVIDERS)), help="Not needed with --client-file.")
@click.option("--client-file", type=click.Path(path_type=Path), help="The client's JSON file from Google.")
@click.option("--client-id", help="The id of the client (application).")
@click.option("--secret-file", type=click.File("rb"), help="A file with the client's secret, if it has one.")
@click.option("--tenant", help="Microsoft: the id or domain of your organisation.")
@click.option("--application", is_flag=True, help="Microsoft: use client credentials, without a browser.")
@click.option("--port", type=click.IntRange(0, 65535), default=0, help="The port of the redirect; 0: any.")
@click.option("--authorize-url", help="Replaces the provider's sign-in page.")
@click.option("--token-url", help="Replaces the provider's token endpoint.")
@click.option("--scope", help="Replaces the provider's scope.")
def authorize(
    file: Path,
    provider: str | None,
    client_file: Path | None,
    client_id: str | None,
    secret_file: BinaryIO | None,
    tenant: str | None,
    application: bool,
    port: int,
    authorize_url: str | None,
    token_url: str | None,
    scope: str | None,
) -> None:
    """Get permission to send through Gmail or Microsoft 365, and write FILE for `mail.oauth_file`."""
    if client_file is None and not (provider and client_id):
        raise click.UsageError("give --client-file, or --provider and --client-id")
    if application and (provider != "microsoft" or not (tenant or token_url)):
        raise click.UsageError("--application requires --provider microsoft and --tenant")
    file = file.resolve()
    if client_file is not None and client_file.resolve() == file:
        raise click.UsageError("FILE would replace --client-file: choose another name")
    if not os.access(file.parent, os.W_OK):
        raise Failure(f"{file.parent} does not exist or is not writable: create it, or use sudo")
    usual, tenant = PROVIDERS[provider or "google"], quote(tenant or "common", safe="")
    try:
        google = _read_client(client_file) if client_file else GoogleClient()
        secret = google.client_secret
        if secret_file or application or (provider == "google" and not secret):
            secret = ask("client secret", "--secret-file", secret_file, confirm=False).strip()
        credentials = Credentials(
            token_url or google.token_uri or usual.token_url.format(tenant=tenant),
            client_id or google.client_id,
            secret,
            scope=scope or (APPLICATION_SCOPE if application else usual.scope),
        )
        if application:
            request_tokens(credentials, grant_type="client_credentials")
        else:
            page = authorize_url or google.auth_uri or usual.authorize_url.format(tenant=tenant)
            credentials = _with_refresh_token(credentials, usual, page, port)
    except OAuthError as error:
        raise Failure(str(error)) from None
    _write(file, credentials)
    note(f"{file} is written; the node must be able to read it. Add this to the settings, restart, and")
    note("try `heliograph mail test ADDRESS`. mail.user and mail.sender are the mailbox's address.")
    oauth_file = msgspec.json.encode(str(file)).decode()
    print_toml(f'[mail]\nhost = "{usual.mail_host}"\noauth_file = {oauth_file}\n')


def _read_client(path: Path) -> GoogleClient:
    fields = read_object(path)
    try:
        client = msgspec.convert(fields.get("installed") or fields.get("web") or {}, GoogleClient)
    except msgspec.ValidationError as error:
        raise Failure(f"{path}: {error}") from None
    if not client.client_id:
        raise Failure(f"{path} is not the file of an OAuth client: create one of the type Desktop app")
    if "web" in fields:
        note("this is a web client: it must list the redirect http://127.0.0.1:PORT, with PORT from --port")
    return client


def _with_refresh_token(client: Credentials, provider: Provider, page: str, port: int) -> Credentials:
    check_url(page)
    check_url(client.token_url)
    verifier = secrets.token_urlsafe(48)
    try:
        listener = RedirectListener(port)
    except OSError as error:
        raise Failure(f"port {port} cannot be used: {error.strerror}; choose another --port") from None
    with listener:
        redirect = f"http://{provider.redirect_host}:{listener.server_port}"
        query = {
            "response_type": "code", "client_id": client.client_id, "redirect_uri": redirect,
            "scope": client.scope, "state": listener.state, "code_challenge_method": "S256",
            "code_challenge": urlsafe_b64encode(sha256(verifier.encode()).digest()).decode().rstrip("="),
            **provider.parameters,
        }  # fmt: skip
        note("Open this address in a browser, and sign in as the mailbox that sends:")
        note(f"{page}{'&' if '?' in page else '?'}{urlencode(query, quote_via=quote)}")
        note("On another machine, the browser ends at a page that does not load. Paste its address here:")
        answer = listener.wait()
    if "code" not in answer:
        raise Failure(f"permission was not given: {answer['error']} {answer.get('error_description', '')}")
    tokens = request_tokens(
        client, grant_type="authorization_code", code=answer["code"], redirect_uri=redirect,
        code_verifier=verifier,
    )  # fmt: skip
    if not tokens.refresh_token:
        raise Failure("the provider sent no refresh token; at Microsoft, --scope must contain offline_access")
    return msgspec.structs.replace(client, refresh_token=tokens.refresh_token)


class RedirectListener(HTTPServer):
    """Waits for the provider's redirect, from a browser or from standard input."""

    def __init__(self, port: int) -> None:
        super().__init__(("127.0.0.1", port), RedirectHandler)
        self.state = secrets.token_urlsafe(16)
        self._answer: dict[str, str] = {}

    def accept(self, address: str) -> bool:
        """Return whether the address answers this run's request, and keep its query if so."""
        query = dict(parse_qsl(address.strip().strip("'\"<>").partition("#")[0].partition("?")[2]))
        is_ours = secrets.compare_digest(query.get("state", "").encode(), self.state.encode())
        if not is_ours or not query.keys() & {"code", "error"}:
            return False
        self._answer = query
        return True

    def wait(self) -> dict[str, str]:
        """Return the query of the redirect. Raises Failure."""
        keyboard = sys.stdin.fileno()
        sources, pasted, deadline = [self.fileno(), keyboard], b"", monotonic() + WAIT_S
        while not self._answer:
            if (left_s := deadline - monotonic()) <= 0:
                raise Failure(f"nobody signed in within {WAIT_S // 60} minutes; run the command again")
            ready = select.select(sources, [], [], left_s)[0]
            if self.fileno() in ready:
                self.handle_request()
            elif ready:
                chunk = os.read(keyboard, PASTED_BYTES_MAX)
                if not chunk:
                    sources.remove(keyboard)
                *lines, pasted = (pasted[-PASTED_BYTES_MAX:] + (chunk or b"\n")).split(b"\n")
                for line in filter(bytes.strip, lines):
                    if not self.accept(line.decode(errors="replace")):
                        note("That is not the answer to this request. Paste the whole address, with code=…:")
        return self._answer


class RedirectHandler(BaseHTTPRequestHandler):
    server: RedirectListener
    timeout = CONNECTION_TIMEOUT_S

    def do_GET(self) -> None:
        is_accepted = self.server.accept(self.path)
        self.send_response(200 if is_accepted else 400)
        self.send_header("Content-Type", "text/plain")
        self.end_headers()
        self.wfile.write(b"Return to the terminal." if is_accepted else b"This answers another request.")

    def log_message(self, format: str, *args: Any) -> None:
        """Print nothing, because the address contains the code."""


def _write(file: Path, credentials: Credentials) -> None:
    """A file that is replaced keeps its owner and group, so that the node can still read it."""
    try:
        before = file.stat() if presence.exists(file) else None
        mode = stat.S_IMODE(before.st_mode) & 0o660 if before else 0o600
        write_durably(file, msgspec.json.format(msgspec.json.encode(credentials)) + b"\n", mode=mode)
        if before:
            os.chown(file, before.st_uid, before.st_gid)
    except OSError as error:
        raise Failure(f"{file} cannot be written: {error.strerror}") from None
