"""The pages of the site's texts: for everybody, for users who must accept them, and for admins."""

from typing import Any, Final

from cluster.partition.commands import Refused
from node.features.accounts.mention_reads import in_site_text
from node.features.site.actions import accept_version, publish_version
from node.features.site.views import SiteTextView, TextVersion, read_text, version_views
from node.http.request import Request, Response
from node.http.request_checks import WEB
from node.http.routes import Routes
from node.runtime.caller import Caller
from node.runtime.node import Node, ReadNode
from node.runtime.problems import Problem
from node.runtime.site_settings import SiteView
from node.social.people import rfc3339
from node.social.site_texts import ACCEPTED, AGE_MAX, MINIMUM_AGE, NAMES, PAGES, RULES, TEXT_MAX
from node.web.admin_shell import DONE, STALE, admin_mistake, admin_page
from node.web.mistakes import Mistake, typed_number
from node.web.shell import ACCEPT, Web, safe_path, version_in
from storage.rows import Reader

TEXTS: Final = "/admin/texts"
FORM_BYTES_MAX: Final = 12 * TEXT_MAX  # a letter such as ü has six characters in a form, an emoji twelve

routes = Routes(WEB)


@routes.add(
    "GET", "/docs/site/<name>", "A text of the site, such as its rules", sign_in="optional", for_visitors=True
)
def show_text(node: ReadNode, web: Web, request: Request, rows: Reader, name: str) -> Response:
    text = find_text(rows, node.site.view(), name)
    return _texts_page(node, web, request, rows, [text], accepting=False, next="/", indexable=True)


def _texts_page(
    node: ReadNode, web: Web, request: Request, rows: Reader, texts: list[SiteTextView], **values: Any
) -> Response:
    unlinked = {text.name: in_site_text(rows, node.find_user, text.name, text.text) for text in texts}
    return web.page(request, "site_text.html", rows=rows, texts=texts, unlinked=unlinked, **values)


def find_text(rows: Reader, site: SiteView, name: str) -> SiteTextView:
    """Raises Problem not_found."""
    if name not in site.texts:
        raise Problem("not_found")
    if name == RULES and not site.texts_version:  # from a version that kept only the present rules
        return SiteTextView(RULES, site.rules, 0, rfc3339(0))
    return read_text(rows, name)


# --- accepting -----------------------------------------------------------------------------------------
@routes.add("GET", ACCEPT, "The texts that users accept")
def accept_page(node: ReadNode, web: Web, request: Request, rows: Reader) -> Response:
    site = node.site.view()
    texts = [find_text(rows, site, name) for name in ACCEPTED if name in site.texts]
    following = safe_path(request.query.get("next", "/"))
    return _texts_page(node, web, request, rows, texts, accepting=web.must_accept(request), next=following)


@routes.add("POST", ACCEPT, "Accept the site's texts")
async def accept_texts(web: Web, request: Request, caller: Caller) -> Response:
    fields = await web.session_form(request, ACCEPT, "texts_read")
    if version := version_in(fields):
        await accept_version(caller, version)
    return web.redirect(safe_path(fields.get("next", "/")))


# --- for admins ----------------------------------------------------------------------------------------
@routes.add("GET", TEXTS, "The site's texts", admins_only=True)
def list_texts(node: Node, web: Web, request: Request, rows: Reader) -> Response:
    newest: dict[str, TextVersion] = {}
    for version in version_views(rows):
        newest.setdefault(version.name, version)
    return admin_page(
        web, request, "admin_texts.html", names=NAMES, pages=PAGES, newest=newest,
        age=node.site.view().minimum_age, has_rules=bool(node.site.view().rules),
    )  # fmt: skip


@routes.add("GET", f"{TEXTS}/<name>", "Edit a text of the site", admins_only=True)
def edit_text(node: Node, web: Web, request: Request, name: str) -> Response:
    return text_form(node, web, request, name)


def text_form(
    node: Node,
    web: Web,
    request: Request,
    name: str,
    text: str | None = None,
    error: Mistake | None = None,
    *,
    important: bool | None = None,
) -> Response:
    """Return the form, with `text` if it could not be saved."""
    if name not in NAMES:
        raise Problem("not_found")
    site = node.site.view()
    with node.database.read() as rows:
        versions = [version for version in version_views(rows) if version.name == name]
        if text is None and name == MINIMUM_AGE:
            text = str(site.minimum_age or "")
        elif text is None:
            text = find_text(rows, site, name).text if name in site.texts else ""
    return admin_page(
        web, request, "admin_text.html", error, name=name, text=text, versions=versions, text_max=TEXT_MAX,
        is_age=name == MINIMUM_AGE, important=not versions if important is None else important,
    )  # fmt: skip


@routes.add("POST", f"{TEXTS}/<name>", "Publish a new version of a text", admins_only=True)
async def save_text(node: Node, web: Web, request: Request, caller: Caller, name: str) -> Response:
    fields = await web.session_form(request, *STALE, bytes_max=FORM_BYTES_MAX)
    text, important = fields.get("text", ""), "important" in fields
    t = web.words(request)
    try:
        is_age = name == MINIMUM_AGE and text.strip()
        stored = str(typed_number(t, fields, "text", 0, AGE_MAX)) if is_age else text
        await publish_version(caller, name, stored, important=important)
    except (Refused, Problem) as refusal:
        return text_form(
            node, web, request, name, text, admin_mistake(t, refusal, fields), important=important
        )
    return web.redirect(f"{TEXTS}?{DONE}")
