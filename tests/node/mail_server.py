"""A real mail server for tests: it accepts mails on loopback and keeps them.

with mail_server() as server:
    async with running(tmp_path / "node", *server.settings) as node: ...
"""

import re
from contextlib import contextmanager
from email import message_from_bytes, policy

import trio
from aiosmtpd.controller import Controller
from aiosmtpd.smtp import AuthResult

PUBLIC_URL = "http://photos.example"
ARRIVAL_TIMEOUT_S = 15


class OnFreePort(Controller):
    """Listens on port 0, and remembers the port that it got."""

    def _trigger_server(self):
        self.port = self.server.sockets[0].getsockname()[1]
        super()._trigger_server()


class MailServer:
    """`answer` is its response to a mail: a text such as "550 No such mailbox" rejects it."""

    def __init__(self):
        self.mails = []
        self.answer = "250 OK"
        self.port = 0

    async def handle_DATA(self, server, session, envelope):
        if self.answer.startswith("250"):
            self.mails.append(message_from_bytes(envelope.content, policy=policy.default))
        return self.answer

    @property
    def settings(self):
        return (
            "mail.host=127.0.0.1", f"mail.port={self.port}", "mail.security=none",
            "mail.sender=photos@photos.example", f"http.public_url={PUBLIC_URL}",
        )  # fmt: skip

    async def next(self, to=None, after=0, about=""):
        """The first mail beyond the first `after` ones, to this address, with this word in its subject."""
        with trio.fail_after(ARRIVAL_TIMEOUT_S):
            while True:
                for mail in self.mails[after:]:
                    if to in (None, mail["To"]) and about in mail["Subject"]:
                        return mail
                await trio.sleep(0.02)


def link_of(mail):
    """The path of the link in a mail."""
    return re.search(rf"{PUBLIC_URL}(/\S+/\S+)", mail.get_content())[1]


@contextmanager
def mail_server(password=None, **options):
    """With a `password`, the user "photos" has to sign in. The `options` are aiosmtpd's."""
    server = MailServer()

    def authenticate(_server, _session, _envelope, _mechanism, data):
        is_right = (data.login, data.password) == (b"photos", (password or "").encode())
        return AuthResult(success=is_right, handled=False)

    more = (
        {"authenticator": authenticate, "auth_required": True, "auth_require_tls": False} if password else {}
    )
    controller = OnFreePort(server, hostname="127.0.0.1", port=0, **more, **options)
    controller.start()
    server.port = controller.port
    try:
        yield server
    finally:
        controller.stop()
