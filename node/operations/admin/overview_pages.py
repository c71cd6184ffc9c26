"""The first page for admins."""

import re
from typing import Final, NamedTuple

from node.http.request import Request, Response
from node.http.request_checks import WEB
from node.http.routes import Routes
from node.operations.admin.overview import read_overview
from node.operations.maintenance.diagnosis import Finding
from node.runtime.node import Node
from node.web.admin_shell import admin_page
from node.web.i18n import Words
from node.web.numbers import size_text
from node.web.shell import Web

BINARY_SIZE: Final = re.compile(r"([0-9][0-9,]*(?:\.[0-9]+)?) ([KMGT])iB")

routes = Routes(WEB)


class Health(NamedTuple):
    """A finding of `heliograph doctor` in the reader's language."""

    check: str
    ok: bool
    title: str
    advice: str  # empty if the check succeeded
    details: str  # in English, because they quote the system


def health_of(t: Words, finding: Finding) -> Health:
    check = finding.check.lower().replace(" ", "_")
    details = finding.found
    if finding.advice and t.language.partition("-")[0] == "en":
        details += f". To fix it: {finding.advice}"
    # The command line counts in binary units, and pages in decimal ones.
    details = BINARY_SIZE.sub(
        lambda size: size_text(t, float(size[1].replace(",", "")) * 1024 ** ("KMGT".index(size[2]) + 1)),
        details,
    )
    advice = "" if finding.ok else t(f"health_{check}_advice")
    return Health(check, finding.ok, t(f"health_{check}"), advice, details)


@routes.add("GET", "/admin", "The state of the site at a glance", admins_only=True)
async def overview_page(node: Node, web: Web, request: Request, viewer: int) -> Response:
    overview, t = await read_overview(node, viewer), web.words(request)
    findings = [health_of(t, finding) for finding in overview.findings]
    return admin_page(web, request, "admin_overview.html", overview=overview, findings=findings)
