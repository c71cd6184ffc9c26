"""Gives one mail to the site's mail server, with Python's smtplib in a worker thread."""

import os
import re
import ssl
from base64 import b64encode
from contextlib import suppress
from datetime import UTC, datetime
from email.message import EmailMessage
from email.utils import format_datetime, formataddr
from pathlib import Path
from typing import TYPE_CHECKING, Final
from urllib.parse import quote, urlsplit

import idna

from cluster.late_imports import LateModule
from node.features.mail.oauth import AUTHORIZE, AccessTokens, OAuthError, redacted
from node.runtime.own_authorities import allow_own_authorities
from node.runtime.settings import Mail as MailSettings
from node.runtime.text_input import NotText, first_line

if TYPE_CHECKING:
    import smtplib
    from email import policy
else:
    smtplib = LateModule("smtplib")
    policy = LateModule("email.policy")

PASSWORD: Final = "HELIOGRAPH_MAIL_PASSWORD"  # an environment variable
RESPONSE_TIMEOUT_S: Final = (
    20.0  # of each step of the conversation before the mail, of which there are about five
)
# A mail server may look for viruses and spam before it accepts a mail. If the node gave up earlier, it would
# send the same mail again and again. RFC 5321 recommends ten minutes, but another node takes over after five.
ACCEPT_TIMEOUT_S: Final = 150.0
QUIT_TIMEOUT_S: Final = 5.0
REASON_MAX: Final = 250  # characters
_TRUST_AUTHORITY: Final = "add your own authority to the system's certificates"
# Explanations of errors of OpenSSL.
_HINTS: Final = {
    "WRONG_VERSION_NUMBER": "it does not begin with TLS: set mail.security to starttls, or use port 465",
    "self-signed": _TRUST_AUTHORITY,
    "local issuer": _TRUST_AUTHORITY,
    "timed out": "if it expects TLS at once, as on port 465, set mail.security to tls",
}
SIGN_IN_NEEDED: Final = 530
SIGNED_IN: Final = 235
CHALLENGE: Final = 334
LINE_REJECTED: Final = (500, 501)
_USE_OAUTH: Final = f"run {AUTHORIZE} and set mail.oauth_file"
# What to do about answers of Microsoft 365 and Gmail.
_ADVICE: Final = {
    "smtpclientauthentication is disabled": (
        "SMTP AUTH is off for the tenant or the mailbox: turn on Authenticated SMTP in Microsoft 365"
    ),
    "basic authentication is": f"the server accepts no passwords: {_USE_OAUTH}",
    "application-specific password": f"use an app password, or {_USE_OAUTH}",
    "sendasdenied": "mail.user may not send as mail.sender: make them equal, or grant Send As",
    "submissionquotaexceeded": "the mailbox has reached its daily limit, so mails wait",
}
_STATUS: Final = re.compile(r"\s*#?([245]\.\d{1,3}\.\d{1,3})\b")  # RFC 3463
# The sender's address, a full mailbox or system, limits for senders, routing, policies.
_PASSING_STATUS: Final = re.compile(r"4\..*|5\.(1\.(7|8|90)|2\.(2|12[12]|252)|3\.[125]|4\.[3-7]|7\.\d+)")
_WRONG_RECIPIENT_STATUS: Final = re.compile(r"5\.1\.([1236]|10)")
# Providers give their limits almost any status, such as Microsoft's 5.2.0, or none. So the words decide.
_LIMIT_WORDS: Final = re.compile(
    r"quota|(?<!\bde)limit|exceed|throttl|too (many|fast|often)|per (minute|hour|day)|hourly|daily"
    r"|try (again )?later|unusual|outboundspam|continue sending|maximum number|credits|temporar"
    r"|sending (\w+ ){0,3}(paused|suspended|disabled)",
    re.I,
)
_SIZE_WORDS: Final = re.compile(r"\bsize|messagesize|too (big|large|long)|line length", re.I)
_POLICY_WORDS: Final = re.compile(r"relay|policy|not verified", re.I)  # in place of the status 5.7.x
_BUSY_WORDS: Final = re.compile(
    r"^432 4\.3\.2|concurren|too many (\w+ ){0,2}(connections|sessions)|connections? (count )?limit", re.I
)
_ADDRESS: Final = re.compile(r"(?<![^\s<>()])[^\s<>()]+@[^\s<>()]+")  # the first part keeps it fast


class Undeliverable(Exception):
    """The mail was not accepted. The message says why, without the address. `is_final`: another attempt is
    useless."""

    def __init__(self, reason: str, *, is_final: bool = False) -> None:
        super().__init__(reason)
        self.is_final = is_final


class ServerBusy(Undeliverable):
    """The mail server allows no further connection at the moment."""


class SignInRefused(Undeliverable):
    """The mail server or the provider of tokens did not accept the secret."""


class TokenRejected(SignInRefused):
    """The mail server did not accept the access token."""


def compose(
    settings: MailSettings, site: str, to: str, subject: str, text: str, id: str, now_s: int
) -> EmailMessage:
    """`id` is the same for each attempt, so that mail servers recognise a repetition."""
    message = EmailMessage(policy.SMTP.clone(cte_type="7bit"))  # not every server accepts bytes above 127
    message["From"] = formataddr((" ".join(site.split()), settings.sender))
    message["To"] = to
    message["Subject"] = " ".join(subject.split())
    message["Date"] = format_datetime(datetime.fromtimestamp(now_s, UTC))
    message["Message-ID"] = f"<{id}@{settings.sender.rpartition('@')[2]}>"
    message["Auto-Submitted"] = "auto-generated"  # no answers from holiday notices (RFC 3834)
    message.set_content(text)
    return message


def offer_unsubscribing(message: EmailMessage, url: str) -> None:
    """Add the headers for unsubscribing with one click (RFC 8058)."""
    parts = urlsplit(url)
    if not parts.netloc.isascii():
        host, colon, port = parts.netloc.partition(":")
        url = parts._replace(netloc=idna.encode(host, uts46=True).decode() + colon + port).geturl()
    # Python would fold a long URL into encoded words, which providers do not decode in this header.
    message.policy = message.policy.clone(refold_source="none")  # type: ignore[call-arg]
    message.set_raw("List-Unsubscribe", f"<{quote(url, safe=':/%[]')}>")
    message["List-Unsubscribe-Post"] = "List-Unsubscribe=One-Click"


def deliver(settings: MailSettings, message: EmailMessage | None, tokens: AccessTokens | None = None) -> None:
    """Blocks until the mail server has accepted the mail, or without one the sign-in. `tokens` replace the
    password. Raises Undeliverable."""
    if tokens is None:
        _deliver(settings, message, "")
        return
    try:
        token = tokens.get()
        try:
            _deliver(settings, message, token)
        except TokenRejected:  # it may have been revoked before its time
            _deliver(settings, message, tokens.get(rejected=token))
    except OAuthError as error:
        kind = SignInRefused if error.code else Undeliverable
        raise kind(f"mail.oauth_file: {_clean(str(error))}") from None


def _deliver(settings: MailSettings, message: EmailMessage | None, token: str) -> None:
    try:
        server = _connected(settings)
        try:
            if token:
                _sign_in_with_token(server, settings.user or settings.sender, token)
            elif settings.user:
                _sign_in(server, settings.user, _password(settings))
            if server.sock is not None:
                server.sock.settimeout(ACCEPT_TIMEOUT_S)
            if message is not None:
                server.send_message(message, settings.sender, [message["To"]])
        finally:
            _leave(server)
    except smtplib.SMTPRecipientsRefused as error:
        code, reply = next(iter(error.recipients.values()))
        raise _refused(code, reply, is_final=_is_final(code, reply)) from None
    except smtplib.SMTPDataError as error:
        code, text = error.smtp_code, error.smtp_error
        raise _refused(code, text, is_final=_is_final(code, text)) from None
    except smtplib.SMTPResponseException as error:  # the sign-in, the sender, or the connection
        raise _refused(error.smtp_code, error.smtp_error, is_final=False) from None
    except (OSError, NotText, ValueError, smtplib.SMTPException) as error:
        reason = str(error) or type(error).__name__
        reason += next((f" ({hint})" for sign, hint in _HINTS.items() if sign in reason), "")
        raise Undeliverable(f"{settings.host}:{settings.port}: {_clean(reason)}") from None


def _connected(settings: MailSettings) -> smtplib.SMTP:
    name = settings.sender.rpartition("@")[2]  # otherwise, smtplib looks its own name up
    if settings.security == "tls":
        context = allow_own_authorities(ssl.create_default_context())
        return smtplib.SMTP_SSL(
            settings.host, settings.port, name, timeout=RESPONSE_TIMEOUT_S, context=context
        )
    server = smtplib.SMTP(settings.host, settings.port, name, timeout=RESPONSE_TIMEOUT_S)
    if settings.security == "starttls":
        try:
            server.starttls(context=allow_own_authorities(ssl.create_default_context()))
        except BaseException:
            server.close()
            raise
    return server


def _mechanisms(server: smtplib.SMTP) -> list[str]:
    server.ehlo_or_helo_if_needed()
    return server.esmtp_features.get("auth", "").upper().split()


def _sign_in_with_token(server: smtplib.SMTP, user: str, token: str) -> None:
    """smtplib would answer an error challenge with the token again, and knows only ASCII."""
    if "XOAUTH2" not in _mechanisms(server):
        raise Undeliverable("the mail server does not offer XOAUTH2: check mail.host and mail.security")
    response = b64encode(f"user={user}\1auth=Bearer {token}\1\1".encode()).decode()
    code, reply = server.docmd("AUTH", f"XOAUTH2 {response}")
    if code in LINE_REJECTED:  # a long token may exceed the limit of a command (RFC 4954 §4)
        code, reply = server.docmd("AUTH", "XOAUTH2")
    if code == CHALLENGE and not reply.startswith(b"ey"):  # Gmail's errors are JSON in Base64
        code, reply = server.docmd(response)
    if code == CHALLENGE:
        try:
            code, reply = server.docmd("")  # the final answer follows an empty line
        except smtplib.SMTPServerDisconnected:
            code, reply = 535, b"(it closed the connection)"
    if code == SIGNED_IN:
        return
    text = redacted(reply.decode("utf-8", "replace"), (response, token))
    if code < 500:
        raise _refused(code, text, is_final=False)
    advice = "the token was rejected: check that it belongs to mail.user and permits SMTP"
    raise TokenRejected(str(_refused(code, text, is_final=False, advice=advice)))


def _sign_in(server: smtplib.SMTP, user: str, password: str) -> None:
    mechanisms = _mechanisms(server)
    if "XOAUTH2" in mechanisms and not {"PLAIN", "LOGIN", "CRAM-MD5"}.intersection(mechanisms):
        raise SignInRefused(f"the mail server accepts no passwords: {_USE_OAUTH}")
    try:
        _send_password(server, mechanisms, user, password)
    except smtplib.SMTPAuthenticationError as error:
        if error.smtp_code < 500:
            raise
        advice = f"the password was refused; if the provider wants OAuth, {_USE_OAUTH}"
        advice = advice if "XOAUTH2" in mechanisms else ""
        refusal = _refused(error.smtp_code, error.smtp_error, is_final=False, advice=advice)
        raise SignInRefused(str(refusal)) from None


def _send_password(server: smtplib.SMTP, mechanisms: list[str], user: str, password: str) -> None:
    """smtplib only knows passwords in ASCII, and its error would name the letter that is not."""
    if (user + password).isascii():
        server.login(user, password)
        return
    # In an ASCII locale, Python reads the other bytes of flags and variables as surrogates.
    name, secret = (text.encode(errors="surrogateescape") for text in (user, password))
    if "PLAIN" in mechanisms:
        code, reply = server.docmd("AUTH", "PLAIN " + b64encode(b"\0%b\0%b" % (name, secret)).decode())
    elif "LOGIN" in mechanisms:  # Exchange has no PLAIN
        code, reply = server.docmd("AUTH", "LOGIN")
        for answer in (name, secret):
            if code == CHALLENGE:
                code, reply = server.docmd(b64encode(answer).decode())
    else:
        raise Undeliverable(
            "the mail server offers neither PLAIN nor LOGIN, which a user name or password outside ASCII "
            "needs: check mail.security"
        )
    if code != SIGNED_IN:
        raise smtplib.SMTPAuthenticationError(code, reply)


def _leave(server: smtplib.SMTP) -> None:
    """End the connection. Whether the mail was accepted is known already, whatever the server answers now."""
    with suppress(OSError, smtplib.SMTPException):
        if server.sock is not None:
            server.sock.settimeout(QUIT_TIMEOUT_S)
        server.quit()
    server.close()


def _password(settings: MailSettings) -> str:
    """Read each time, because the file may have been replaced. Raises OSError, NotText, ValueError."""
    if not settings.password_file:
        if password := os.environ.get(PASSWORD):
            return password
        raise ValueError(f"mail.user is set without a password: set mail.password_file or {PASSWORD}")
    with Path(settings.password_file).open("rb") as file:
        return first_line(file)


def _is_final(code: int, reply: bytes | str) -> bool:
    """Return whether the recipient or the mail itself is refused. Other causes pass, or the operator ends
    them."""
    text = reply.decode("utf-8", "replace") if isinstance(reply, bytes) else reply
    status = _STATUS.match(text)
    if code < 500 or code == SIGN_IN_NEEDED:
        return False
    if status and _WRONG_RECIPIENT_STATUS.fullmatch(status[1]):
        return True
    words = _ADDRESS.sub("", " ".join(text.split()))
    is_limit = _LIMIT_WORDS.search(words) and not _SIZE_WORDS.search(words)
    if is_limit or any(sign in words.lower() for sign in _ADVICE):
        return False
    return not (_PASSING_STATUS.fullmatch(status[1]) if status else _POLICY_WORDS.search(words))


def _refused(code: int, reply: bytes | str, *, is_final: bool, advice: str = "") -> Undeliverable:
    text = reply.decode("utf-8", "replace") if isinstance(reply, bytes) else reply
    answer = f"the mail server answered {code}: {_clean(text)}"
    advice = next((known for sign, known in _ADVICE.items() if sign in text.lower()), advice)
    if not is_final and _BUSY_WORDS.search(f"{code} {_clean(text)}"):
        return ServerBusy(answer)
    # The advice comes first, because stored reasons are cut.
    return Undeliverable(f"{advice} ({answer})" if advice else answer, is_final=is_final)


def _clean(text: str) -> str:
    """One line without mail addresses, which must not be in logs."""
    return _ADDRESS.sub("(address)", " ".join(text.split()))[:REASON_MAX]
