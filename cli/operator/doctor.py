"""`heliograph doctor`: checks an installation from inside, through the node's admin listener, and from
outside, through the address that people use."""

import os
import re
import shlex
import ssl
import time
from http.client import HTTPConnection, HTTPException, HTTPSConnection
from pathlib import Path
from shutil import disk_usage
from typing import Final
from urllib.parse import urlsplit

import click
import msgspec
from click.core import ParameterSource

from cli.client.admin_client import Target, admin, target_options
from cli.client.installed_service import installation_root, service_data
from cli.client.output import FAILED, UNREACHABLE, Failure, called, json_option, note, print_json, printable
from node.operations.maintenance.diagnosis import (
    DAY_MS,
    RENEW,
    Connection,
    Diagnosis,
    Finding,
    certificate_age,
    check_file_system,
    check_free_space,
    fine,
    problem,
)
from node.runtime.own_authorities import allow_own_authorities
from storage import presence
from storage.file_system_type import file_system_type

TIMEOUT_S: Final = 5.0  # for each request to the public URL
# A proxy that limits uploads rejects them at once. One that buffers them waits for the body instead.
UPLOAD_TIMEOUT_S: Final = 2.0
ANSWER_BYTES_MAX: Final = 64 << 10
WITHOUT_DATA: Final = re.compile("--data|^(config|mail authorize|backup (passphrase|prune|verify))")


@click.command()
@target_options
@json_option
def doctor(target: Target, as_json: bool) -> None:
    """Check what commonly goes wrong in a small installation.

    Prints one line of advice for each problem. Exits with 1 if there are problems.
    """
    findings = examine(target)
    if as_json:
        print_json([msgspec.structs.asdict(finding) for finding in findings])
    problems = [finding for finding in findings if not finding.ok]
    if not as_json:
        is_data_named = (
            click.get_current_context().get_parameter_source("data") is ParameterSource.COMMANDLINE
        )
        for trouble in problems:
            click.echo(printable(described(trouble, target.data if is_data_named else None)))
        good = ", ".join(dict.fromkeys(finding.check for finding in findings if finding.ok))
        count = f"{len(problems) or 'no'} problem{'' if len(problems) == 1 else 's'}"
        note(f"{count}; these are fine: {good or 'none'}")
    if problems:
        raise SystemExit(FAILED)


def described(finding: Finding, data: Path | None = None) -> str:
    """Return a problem and its advice, with commands that start and find the node as the present one did."""
    program = f"{'sudo ' * ('SUDO_USER' in os.environ)}{shlex.quote(called())}"
    option = f" --data {shlex.quote(str(data))}" if data else ""
    text = f"{finding.check}: {finding.found}. Advice: {finding.advice}"
    return re.sub(
        r"`heliograph ([^`]+)`",
        lambda words: f"`{program} {words[1]}{'' if WITHOUT_DATA.search(words[1]) else option}`",
        text,
    )


def examine(target: Target) -> list[Finding]:
    try:
        with admin(target) as client:
            diagnosis = client.get("/v1/admin/diagnosis", Diagnosis)
            if not diagnosis.public_url:
                return list(diagnosis.findings)
            outside = from_outside(diagnosis.public_url, diagnosis.photo_bytes_max)
            # Now the node has also seen how the proxy passes requests on.
            inside = client.get("/v1/admin/diagnosis", Diagnosis).findings
            if any(finding.check == "certificate" for finding in inside):  # it knows about renewals
                outside = [finding for finding in outside if finding.advice != RENEW]
            return [*inside, *outside]
    except Failure as failure:
        if failure.exit_code != UNREACHABLE:
            raise
        return _stopped(target.data, failure.message)


def _stopped(data: Path, reason: str) -> list[Finding]:
    """Return what can be said about a node that does not answer."""
    service = service_data(installation_root())
    is_service = service == data.absolute()
    other = "" if service is None or is_service else f"; for the service, add --data {service}"
    if not presence.exists(data / "node.json"):
        return [problem("node", f"{data} has no data of a node", f"name its directory with --data{other}")]
    advice = f"start the node of {data}, and look at the last lines of its log{other}"
    if is_service:
        advice = "run `sudo systemctl start heliograph`; `sudo journalctl -u heliograph -n 20` shows its log"
    finding = problem("node", reason.rstrip(".?"), advice)
    space = check_free_space(disk_usage(data).free)
    return [finding, space, check_file_system(file_system_type(data))]


# --- from outside --------------------------------------------------------------------------------------
def from_outside(url: str, photo_bytes_max: int) -> list[Finding]:
    """Use the public URL as people do. Redirects are not followed: they would hide a wrong address."""
    parts = urlsplit(url)
    path = parts.path.rstrip("/")
    try:
        link = _connect(url, TIMEOUT_S)
        try:
            link.request("GET", f"{path}/v1/connection")
            findings = [_certificate(link)] if isinstance(link, HTTPSConnection) else []
            answer = link.getresponse()
            body = answer.read(ANSWER_BYTES_MAX)
        finally:
            link.close()
    except ssl.SSLCertVerificationError as error:
        advice = "get a certificate that browsers accept, for example by setting acme.domain"
        return [problem("certificate", f"{url}: {error.verify_message}", advice)]
    except (OSError, HTTPException) as error:
        advice = "check the DNS name, the proxy and the firewall; some routers only reach it from outside"
        if isinstance(error, ssl.SSLError):
            advice = "a server is there, but offers no HTTPS: see that it has a certificate for this name"
        return [problem("address", f"{url} does not answer from this machine ({error})", advice)]
    try:
        seen = msgspec.json.decode(body, type=Connection)
    except msgspec.DecodeError:
        if where := answer.getheader("Location"):
            other = where.removesuffix("/v1/connection")
            advice = f"set http.public_url to {other} if that is this site, or change the redirect"
            return [*findings, problem("address", f"{url} redirects people to {other}", advice)]
        findings.append(
            problem(
                "address",
                f"{url} leads to something else (status {answer.status})",
                "check the proxy's target",
            )
        )
        return findings
    return [*findings, _as_seen(url, seen), _uploads(url, path, photo_bytes_max)]


def _connect(url: str, timeout_s: float) -> HTTPConnection:
    parts = urlsplit(url)
    if parts.scheme == "https":
        context = allow_own_authorities(ssl.create_default_context())
        return HTTPSConnection(parts.hostname or "", parts.port, timeout=timeout_s, context=context)
    return HTTPConnection(parts.hostname or "", parts.port, timeout=timeout_s)


def _certificate(link: HTTPSConnection) -> Finding:
    """Return the age of the certificate of an open connection, which Python has verified."""
    assert isinstance(link.sock, ssl.SSLSocket)
    certificate = link.sock.getpeercert() or {}
    ends_s = ssl.cert_time_to_seconds(str(certificate["notAfter"]))
    return certificate_age(int((ends_s - time.time()) * 1000 // DAY_MS))


def _as_seen(url: str, seen: Connection) -> Finding:
    if url.startswith("https:") and not seen.https and seen.forwarded != "ignored":
        return problem(
            "address",
            "the node does not learn that people use https",
            "let the proxy send X-Forwarded-Proto and X-Forwarded-For (docs/operators/proxy.md)",
        )
    return fine("address", f"{url} leads to this site")


def _uploads(url: str, path: str, photo_bytes_max: int) -> Finding:
    """Announce the largest photo, without sending it."""
    link = _connect(url, UPLOAD_TIMEOUT_S)
    try:
        link.putrequest("POST", f"{path}/v1/photos")
        link.putheader("Content-Type", "image/jpeg")
        link.putheader("Content-Length", str(photo_bytes_max))
        link.endheaders()
        status = link.getresponse().status
    except (OSError, HTTPException):
        status = 0
    finally:
        link.close()
    if status == 413:
        size = f"{photo_bytes_max >> 20} MiB"
        return problem(
            "uploads",
            f"the proxy rejects photos of {size}",
            "raise its limit (nginx: client_max_body_size 0)",
        )
    return fine("uploads", "large photos pass the proxy")
