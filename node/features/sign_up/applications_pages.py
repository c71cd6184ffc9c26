"""The pages on which moderators approve and reject sign-ups, several at once, and see who invited whom."""

from typing import Final

from cluster.partition.commands import Refused
from node.features.accounts.waiting_account_commands import REASON_MAX
from node.features.sign_up.application_actions import Decided, decide_applicants
from node.features.sign_up.views import read_applications, read_origin
from node.http.request import Request, Response
from node.http.request_checks import WEB
from node.http.routes import Routes
from node.runtime.caller import Caller
from node.runtime.node import Node
from node.runtime.problems import Problem
from node.social.people import usernames
from node.web.admin_shell import DONE, admin_mistake, admin_page
from node.web.i18n import Words
from node.web.mistakes import Mistake
from node.web.shell import Web
from storage.rows import Reader

APPLICATIONS: Final = "/admin/applications"
CHOSEN: Final = "user-"  # and an id: the name of a checkbox

routes = Routes(WEB)


@routes.add("GET", APPLICATIONS, "Sign-ups that wait for approval", moderators_only=True)
def show_applications(node: Node, web: Web, request: Request) -> Response:
    return applications_page(node, web, request)


def applications_page(
    node: Node, web: Web, request: Request, error: Mistake | None = None, fields: dict[str, str] | None = None
) -> Response:
    with node.database.read() as rows:
        applications = read_applications(node, rows, request.query.get("after", ""))
    site = node.site.view()
    return admin_page(
        web, request, "admin_applications.html", error, found=applications, reason_max=REASON_MAX,
        question=site.question or web.words(request)("application_question"), mode=site.sign_up,
        fields=fields or {},
    )  # fmt: skip


@routes.add("POST", APPLICATIONS, "Approve or reject sign-ups", moderators_only=True)
async def decide_applications(node: Node, web: Web, request: Request, caller: Caller) -> Response:
    fields = await web.session_form(request, APPLICATIONS, "admin_applications")
    users = tuple(name.removeprefix(CHOSEN) for name in fields if name.startswith(CHOSEN))
    approve = fields.get("do") == "approve"
    reason = fields.get("reason", "").replace("\r\n", "\n").strip()
    if not users:
        return applications_page(
            node, web, request, Mistake(web.words(request)("applications_choose"), "users"), fields
        )
    try:
        decided = await decide_applicants(caller, users, approve=approve, reason=reason)
    except (Refused, Problem) as refusal:
        return applications_page(
            node, web, request, admin_mistake(web.words(request), refusal, fields), fields
        )
    if sentences := _about_skipped(node, web.words(request), decided):
        return applications_page(node, web, request, Mistake(" ".join(sentences)))
    return web.redirect(f"{APPLICATIONS}?{DONE}")


def _about_skipped(node: Node, t: Words, decided: Decided) -> list[str]:
    sentences = []
    for key, user_ids in (
        ("applications_already_approved", decided.already_approved),
        ("applications_already_rejected", decided.already_rejected),
    ):
        with node.database.read() as rows:
            names = sorted(usernames(rows, set(map(int, user_ids))).values())
        sentences += [t(key, username=name) for name in names]
    if decided.not_found:
        sentences.append(t("applications_ended"))
    if sentences and decided.user_ids:
        sentences.append(t("applications_others_saved"))
    return sentences


@routes.add(
    "GET", "/admin/origin/<username>", "Who invited a user, and whom the user invited", moderators_only=True
)
def show_origin(node: Node, web: Web, request: Request, rows: Reader, username: str) -> Response:
    user = node.find_user(rows, username)
    if user is None:
        raise Problem("not_found")
    return admin_page(web, request, "admin_origin.html", origin=read_origin(rows, user))
