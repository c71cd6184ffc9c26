"""The pages that create accounts for the people of a list, and print their links.

The server keeps nothing between the preview and the import: the preview's form contains the list.
"""

import re
from typing import Final, get_args

import trio
from blake3 import blake3

from cluster.partition.commands import Refused
from node.features.member_groups.commands import GROUPS_MAX
from node.features.member_groups.reads import all_groups
from node.features.sign_up.imported_account_commands import JOINED, NEW
from node.features.sign_up.list_actions import DAYS, read_list
from node.features.sign_up.list_choice_actions import Hiding, ListChoices, ListPlan, carry_out, plan_list
from node.features.sign_up.list_views import (
    ImportedPerson,
    ImportSummary,
    explain,
    findings_of,
    import_summary,
    not_joined,
    users_not_joined,
)
from node.features.sign_up.lists.errors import Finding, NotAList
from node.features.sign_up.lists.reading import BYTES_MAX, LINES_NAMED_MAX, PEOPLE_MAX
from node.features.sign_up.lists.writing import write_table
from node.features.sign_up.missing_people_actions import MissingAction, is_confirmed
from node.http.bodies import FORM_PARTS_MAX
from node.http.problems import checked_id
from node.http.request import Request, Response
from node.http.request_checks import WEB
from node.http.routes import Routes
from node.runtime.caller import Caller
from node.runtime.node import Node
from node.runtime.problems import Problem
from node.runtime.public_urls import is_on_this_machine
from node.web.admin_shell import CARDS, STALE, admin_mistake, admin_page
from node.web.file_forms import session_upload
from node.web.i18n import Words
from node.web.mistakes import Mistake
from node.web.qr_code import QrCode, qr_code
from node.web.shell import Web

IMPORT: Final = "/admin/import"
SUMMARY: Final = re.compile("-".join(["([0-9]{1,6})"] * len(ImportSummary._fields)))  # in the query
CODES_MAX: Final = 60  # QR codes on a page: each takes some 10 ms of CPU time
FORM_BYTES_MAX: Final = 2 * BYTES_MAX  # an older character set may become longer as UTF-8
EXAMPLE: Final = (("Vorname", "Nachname", "Klasse"), ("Anna", "Müller", "7a"), ("Emre", "Öztürk", "7b"))

routes = Routes(WEB)


@routes.add("GET", IMPORT, "Create accounts for the people of a list: choose a file", admins_only=True)
def choose_list(node: Node, web: Web, request: Request) -> Response:
    return choice_page(node, web, request)


def choice_page(node: Node, web: Web, request: Request, error: Mistake | None = None) -> Response:
    with node.database.read() as rows:
        waiting = len(users_not_joined(node, rows))
    return admin_page(web, request, "admin_import.html", error, waiting=waiting, days=DAYS, example=EXAMPLE)


@routes.add("POST", IMPORT, "Check a list, or create the accounts", admins_only=True)
async def import_list(node: Node, web: Web, request: Request, caller: Caller) -> Response:
    t = web.words(request)
    try:
        fields, files = await session_upload(
            web, request, *STALE, files=("list",), bytes_max=FORM_BYTES_MAX + BYTES_MAX,
            parts_max=FORM_PARTS_MAX + PEOPLE_MAX + GROUPS_MAX,
        )  # fmt: skip
        choices = _choices(fields)
        listed = await read_list(files.get("list", b""), choices.group_column)
        planned = await plan_list(node, listed, choices)
    except NotAList as error:
        where = t("import_line", line=error.finding.line) + " " if error.finding.line else ""
        return choice_page(node, web, request, Mistake(where + explain(error.finding, t), "list"))
    except (Refused, Problem) as refusal:
        if refusal.code == "conflict":
            return choice_page(node, web, request, Mistake(t("import_needs_upgrade")))
        return choice_page(node, web, request, admin_mistake(t, refusal, {}, field="list"))
    mistake = None
    if planned.wrong_confirmations:
        mistake = Mistake(explain(planned.wrong_confirmations[0], t), "matches")
    confirmation, missing = fields.get("missing_confirmed", ""), planned.missing
    if missing and not missing.group_ids:
        mistake = Mistake(t("import_missing_no_groups"), "missing")
    elif missing and missing.unreadable_lines:
        lines = missing.unreadable_lines[:LINES_NAMED_MAX]
        mistake = Mistake(t("import_missing_unreadable", lines=", ".join(map(str, lines))), "missing")
    previewed, creates = _version(planned, choices), fields.get("do") == "create" and not mistake
    is_current = fields.get("previewed", "") == previewed
    if creates and is_current and (missing is None or is_confirmed(missing, confirmation)):
        done = await carry_out(caller, planned, DAYS, confirmation)
        summary = import_summary(listed, done)
        if remarks := [_remark(found, t) for found in done.findings if found.code != "unlisted_members"]:
            return admin_page(web, request, "admin_import_unfilled.html", remarks=remarks, summary=summary)
        return web.redirect(f"{CARDS}?imported={'-'.join(map(str, summary))}")
    findings = findings_of(listed, planned)
    named = [plan for plan in planned.people if plan.username]
    with node.database.read() as rows:
        site_groups = all_groups(rows)
    return admin_page(
        web, request, "admin_import_preview.html", mistake, people=named, headings=listed.headings,
        encoding=fields.get("encoding", listed.encoding), text=listed.text,
        plan=planned, choices=choices, previewed=previewed, is_outdated=creates, site_groups=site_groups,
        left_out=[(finding.line, explain(finding, t)) for finding in findings if finding.is_skipped],
        remarks=[(finding.line, explain(finding, t)) for finding in findings if not finding.is_skipped],
        new=sum(plan.state == NEW for plan in named), joined=sum(plan.state == JOINED for plan in named),
    )  # fmt: skip


def _remark(finding: Finding, t: Words) -> str:
    """The reason for an unfilled group is the API's English text, which pages do not show."""
    is_unfilled = finding.code == "unfilled_group"
    return t("import_group_refused", **finding.values) if is_unfilled else explain(finding, t)


def _choices(fields: dict[str, str]) -> ListChoices:
    hiding: Hiding = next((known for known in get_args(Hiding) if known == fields.get("members_only")), "")
    confirmed = frozenset(
        f"{name.split('_')[1]}:{username.lower()}"
        for name, username in fields.items()
        if name.startswith("confirm_")
    )
    actions: tuple[MissingAction, ...] = get_args(MissingAction)
    missing: MissingAction = next((known for known in actions if known == fields.get("missing")), "")
    ticked = (value for name, value in fields.items() if name.startswith("missing_from_"))
    return ListChoices(
        hiding, fields.get("group_column", ""), confirmed, "all_imported" in fields, "split_groups" in fields,
        missing, tuple(checked_id("missing_from", text) for text in ticked),
    )  # fmt: skip


def _version(plan: ListPlan, choices: ListChoices) -> str:
    """Return a text that changes with the groups and matches, so that the admin sees them first."""
    groups = [(group.name, group.id, group.joining, group.leaders) for group in plan.groups]
    matches = [(match.line, match.username) for match in plan.matches]
    shown = repr((groups, matches, choices.split_groups))
    return blake3(shown.encode()).hexdigest() if choices.group_column or matches else ""


@routes.add("GET", CARDS, "The links of people who have not signed in yet, to print", admins_only=True)
async def show_links(node: Node, web: Web, request: Request) -> Response:
    base = web.base(request)
    waiting = await not_joined(node, base)
    names, group = list(dict.fromkeys(person.group for person in waiting)), request.query.get("group")
    replaced, numbers = request.query.get("replaced"), SUMMARY.fullmatch(request.query.get("imported", ""))
    groups: dict[str, list[ImportedPerson]] = {}
    for person in waiting:
        if group in (None, person.group) and replaced in (None, person.username):
            groups.setdefault(person.group, []).append(person)
    links = [person.url for people in groups.values() for person in people]
    codes = await trio.to_thread.run_sync(qr_codes, links) if len(links) <= CODES_MAX else {}
    return admin_page(
        web, request, "admin_import_links.html", groups=groups, count=len(waiting), base=base, names=names,
        group=group, codes=codes, only_here=is_on_this_machine(base), is_replaced=bool(replaced and groups),
        summary=ImportSummary(*map(int, numbers.groups())) if numbers else None,
    )  # fmt: skip


def qr_codes(links: list[str]) -> dict[str, QrCode]:
    return {link: qr_code(link) for link in links}


@routes.add("GET", f"{CARDS}.csv", "The same list as a table", admins_only=True)
async def links_table(node: Node, web: Web, request: Request) -> Response:
    t = web.words(request)
    waiting = await not_joined(node, web.base(request))
    heads = ("display_name", "import_group", "username", "import_password", "import_url")
    table = [tuple(t(head) for head in heads)]
    table += [
        (person.display_name, person.group, person.username, person.password, person.url)
        for person in waiting
    ]
    response = Response(200, write_table(table), [("Content-Type", "text/csv; charset=utf-8")])
    response.add("Content-Disposition", 'attachment; filename="accounts.csv"')
    return response.add("Cache-Control", "no-store")
