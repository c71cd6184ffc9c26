"""What all pages of the web app share: language, theme, headers, and errors as pages.

Pages are HTML with a content security policy that allows only files of this site. The pages are in
`home/pages.py`, the forms in `device_pages.py` and `sign_in/pages.py`, templates and texts in `node/web/`.
"""

from collections.abc import Callable, Iterable, Mapping
from contextlib import nullcontext
from types import MappingProxyType
from typing import Any, Final
from urllib.parse import parse_qsl, quote, urlsplit

from cluster.row_cache.exactness import exactness
from node.http.bodies import VISITOR_BYTES_MAX, read_whole
from node.http.conditions import SAFE
from node.http.cookies import CSRF_HEADER, Cookies
from node.http.idempotency import KEY_FIELD, form_retry
from node.http.problems import STORAGE_PAGE, answer
from node.http.request import Request, Response, empty
from node.runtime.caller import Caller, is_admin, is_moderator
from node.runtime.node import ReadNode
from node.runtime.problems import Problem, Restoring
from node.runtime.site_settings import APPROVAL, INVITATION, OPEN, SiteView
from node.social import people
from node.social.people import ShortUser, Signed, UserView
from node.social.visibility import allows_indexing
from node.web import packing
from node.web.i18n import Words
from node.web.mistakes import StaleForm, field_of, sentence_of
from node.web.packing import Piece
from node.web.rendering import Pages
from storage.rows import Reader

PAGE_CACHING: Final = "private, no-cache"  # browsers may store a page for their Back button only
PERMISSIONS: Final = "camera=(), geolocation=(), microphone=(), payment=(), usb=(), browsing-topics=()"
GZIP: Final = ("Content-Encoding", "gzip")
PRIVACY: Final = "/settings/privacy"
ACCEPT: Final = "/settings/texts"
THEME: Final = "heliograph-theme"
LANGUAGE: Final = "heliograph-language"
THEMES: Final = ("light", "dark")
PATH_CHARACTERS_MAX: Final = 500  # of an address to return to
AUTHORIZE: Final = "/oauth/authorize"
AUTHORIZE_CHARACTERS_MAX: Final = 5000  # its query contains the registration and the state of an app
NO_OPENER: Final = ("Cross-Origin-Opener-Policy", "same-origin")
# Apps in a browser sign in through a popup. One page with NO_OPENER on its way cuts it off for good.
POPUP_PATHS: Final = frozenset({
    AUTHORIZE, f"{AUTHORIZE}/", "/sign-up", "/sign-in", "/sign-in/passkey", "/sign-in/second-step",
    "/sign-in/forgotten", "/sign-in/recovery-code", "/sign-in/oidc", "/sign-in/oidc/callback",
    "/sign-in/oidc/join",
})  # fmt: skip
FORM: Final = "application/x-www-form-urlencoded"
FIELDS_MAX: Final = 128  # of a form; the longest one has a list of 100 people


class Web:
    """Renders pages. One per public listener."""

    def __init__(self, node: ReadNode, cookies: Cookies, pages: Pages) -> None:
        self.node = node
        self.cookies = cookies
        self.pages = pages
        pages.environment.globals["oidc"] = node.settings.oidc
        self.counts: dict[str, Callable[[Reader, Signed], int]] = {}  # that features show in the header
        # Values for the layout, by the parameter of the address with which a form reports to any page.
        self.notices: dict[str, Callable[[Request], object]] = {}
        self.is_set_up: Callable[[], bool] = lambda: True  # false while the site awaits its first admin
        self.service_worker = pages.assets.service_worker(pages.href)
        urls = map(urlsplit, (node.settings.http.public_url, node.settings.http.media_url))
        # With a public URL, the addresses of photos begin with it, whatever the address of the page is.
        origin = "".join(f" {url.scheme}://{url.netloc}" for url in urls if url.netloc)
        policy = (
            f"default-src 'none'; script-src 'self'; style-src 'self'; img-src 'self' blob:{origin}; "
            f"media-src 'self' blob:{origin}; "
            f"connect-src 'self'{origin}; manifest-src 'self'; worker-src 'self'; form-action 'self'; "
            "base-uri 'none'; frame-ancestors 'none'; require-trusted-types-for 'script'; "
            "trusted-types heliograph"
        )
        # It has no `frame-ancestors`, whose `*` would still refuse a page that is opened from a file.
        frame_policy = (
            f"default-src 'none'; script-src 'self'; style-src 'self'; img-src 'self'{origin}; "
            f"media-src 'self' blob:{origin}; connect-src 'self'{origin}; form-action 'none'; "
            "base-uri 'none'; require-trusted-types-for 'script'"
        )
        self._frameable_headers = (
            ("Content-Type", "text/html; charset=utf-8"),
            ("Content-Security-Policy", frame_policy),
            ("Referrer-Policy", "same-origin"),
            ("Permissions-Policy", PERMISSIONS),
            ("Cross-Origin-Resource-Policy", "cross-origin"),
            ("Cache-Control", PAGE_CACHING),
            ("Vary", "Accept-Language, Accept-Encoding"),
        )
        self._headers = (
            ("Content-Type", "text/html; charset=utf-8"),
            ("Content-Security-Policy", policy),
            ("Referrer-Policy", "same-origin"),  # without a referrer, browsers send no origin either
            ("Permissions-Policy", PERMISSIONS),
            NO_OPENER,
            ("Cache-Control", PAGE_CACHING),
            ("Vary", "Cookie, Accept-Language, Accept-Encoding"),
        )

    # --- the reader ------------------------------------------------------------------------------------
    def words(self, request: Request, name: str | None = None) -> Words:
        """Return the texts in the reader's language, with the name of the site, or another one for a
        preview."""
        accepted = request.header("accept-language")
        words = self.pages.catalogue.choose(request.cookies.get(LANGUAGE), accepted)
        return words.named(self.node.site.view().name if name is None else name)

    def visitor_words(self, request: Request) -> Words:
        """Like `words`, but without the language that a cookie chooses."""
        words = self.pages.catalogue.choose(None, request.header("accept-language"))
        return words.named(self.node.site.view().name)

    def base(self, request: Request) -> str:
        """Return the address of this site, for links that other sites show."""
        public = self.node.settings.http.public_url.rstrip("/")
        scheme = "https" if self.cookies.is_secure(request) else request.scheme
        return public or f"{scheme}://{request.host}"

    def offers_sign_up(self, site: SiteView) -> bool:
        """Return whether the sign-up form opens without an invitation's link."""
        oidc = self.node.settings.oidc
        has_list = bool(oidc.allowed_groups or oidc.google_domains)  # it counts as an invitation
        is_invited = site.sign_up == INVITATION and oidc.provider_only and has_list
        return (site.sign_up in (OPEN, APPROVAL) or is_invited) and self.is_set_up()

    # --- pages -----------------------------------------------------------------------------------------
    def page(
        self,
        request: Request,
        template: str,
        status: int = 200,
        *,
        rows: Reader | None = None,
        pieces: Mapping[str, Iterable[bytes | Piece]] = MappingProxyType({}),
        keeps_frame: bool = False,
        **values: Any,
    ) -> Response:
        """Render a page. Its header has the links of the signed-in user, unless `me` is None. `rows` is used
        instead of opening another snapshot. `keeps_frame` is for signed-in users (`Pages.page`).

        A run that has guessed rows of other nodes ends here, after it has asked for those of the header."""
        site = values.setdefault("site", self.node.site.view())
        if request.signed is not None and values.get("me", request) is not None:
            with self.node.database.read() if rows is None else nullcontext(rows) as snapshot:
                values = {**self._reader(request, snapshot), **values}
            if request.query_string:
                values |= {
                    name: read(request) for name, read in self.notices.items() if name in request.query
                }
        elif (
            request.by_cookie and request.path == "/" and status == 200 and self._is_suspended(request, rows)
        ):
            return self.problem(request, Problem("suspended"))  # instead of the front page for visitors
        if values.get("me") is None:  # a node that has a problem reads no further rows
            values.setdefault("offers_sign_up", status < 500 and self.offers_sign_up(site))
        exactness.stop_if_guessed()
        theme = request.cookies.get(THEME)
        values = {
            "me": None,
            "admin": False,
            "moderates": False,
            "accept_page": "",
            "path": quote(request.path, safe="/@"),
            "theme": theme if theme in THEMES else None,
            **values,
        }
        # Error pages do not know where their form leads, and people go back from them.
        is_popup = request.path in POPUP_PATHS and values.get("next", AUTHORIZE).startswith(AUTHORIZE)
        if is_popup and "next" in values:
            values["bare"] = True  # the links of the header would lose the app
        words = self.words(request, site.name)
        parts = self.pages.page(template, words, values, pieces, keeps_frame=keeps_frame)
        response = _html(request, parts, status, self._headers)
        if is_popup:
            response.headers.remove(NO_OPENER)
        return response

    def frameable_page(self, request: Request, template: str, status: int, **values: Any) -> Response:
        """Render a page that any site may frame. It gets nothing of the reader but the browser's language."""
        text = self.pages.environment.get_template(template).render(values, t=self.visitor_words(request))
        return _html(request, [text.encode()], status, self._frameable_headers)

    def _is_suspended(self, request: Request, rows: Reader | None) -> bool:
        """Return whether the cookie of an ended session belongs to a suspended account."""
        token = self.cookies.refresh_token(request)
        with self.node.database.read() if rows is None else nullcontext(rows) as snapshot:
            return token is not None and people.is_suspended(snapshot, token.user)

    def is_indexable(
        self, request: Request, shown: Iterable[ShortUser | UserView | None], rows: Reader | None = None
    ) -> bool:
        """Return whether search engines may list a page that shows these people or their posts. Empty lists,
        searches and further pages are not worth listing. `shown` is only read for visitors."""
        if request.signed is not None or request.query:
            return False
        users = {int(user.id) for user in shown if user is not None}
        with self.node.database.read() if rows is None else nullcontext(rows) as snapshot:
            return bool(users) and all(allows_indexing(snapshot, user) for user in users)

    def read_header(self, request: Request) -> None:
        """Read the rows that the header shows to a signed-in user, so that missing ones are fetched."""
        with self.node.database.read() as rows:
            self._reader(request, rows)

    def _reader(self, request: Request, rows: Reader) -> dict[str, Any]:
        """Return the values for the pages of signed-in users: their name, a CSRF token, and the counts."""
        viewer, moderates = request.viewer, is_moderator(request.signed)
        return {
            "me": self.node.hot.values_for(rows).get(
                rows,
                ("me", viewer),
                lambda rows: people.short_users(rows, [viewer], self.node.avatar_url)[viewer],
            ),
            "admin": is_admin(request.signed),
            "moderates": moderates,
            "accept_page": self.accept_page(request),
            "csrf": self.cookies.token(f"session:{request.session.session}"),
            **{name: count(rows, request.session) for name, count in self.counts.items()},
        }

    def must_accept(self, request: Request) -> bool:
        """Return whether the user must accept changed texts of the site before the next post."""
        accepted = request.signed.accepted_texts if request.signed else 0
        return accepted < self.node.site.view().accepted_version_min

    def accept_page(self, request: Request) -> str:
        """Return the page on which the user accepts changed texts, and which leads back to this one; empty if
        there are none."""
        if not self.must_accept(request):
            return ""
        return f"{ACCEPT}?next={quote(return_path(request), safe='')}"

    def message(
        self,
        request: Request,
        heading: str,
        detail: str,
        status: int = 200,
        back: str = "/",
        action: str | None = None,
        **values: Any,
    ) -> Response:
        """Return a page with a short text and one link."""
        return self.page(
            request, "problem.html", status, heading=heading, detail=detail, back=back,
            action=action or self.words(request)("go_home"), **values,
        )  # fmt: skip

    def redirect(self, path: str) -> Response:
        """Lead to a page of this site; `path` is without the path of `http.public_url`."""
        return empty(303).add("Location", self.pages.root + path)

    def problem(self, request: Request, problem: Problem) -> Response:
        """Render an error as a page, or redirect to the sign-in form if the session has ended."""
        if request.is_form_of_script:
            return answer(self.worded(request, problem))
        if problem.code == "unauthenticated":
            return self.redirect(f"/sign-in?next={quote(return_path(request), safe='')}")
        t = self.words(request)
        # If this node has a problem, reading the user's rows might only cause it again.
        values: dict[str, Any] = {"me": None} if problem.status >= 500 else {}
        match problem.code:
            case "forbidden" if isinstance(problem, StaleForm):
                heading, detail = t("stale_page_old"), t("stale_form")
                values.update(back=problem.back, action=t(problem.action))
            case "suspended":
                heading, detail = t("suspended"), t("suspended_more")
                values.update(
                    back=f"/sign-in?next={quote(return_path(request), safe='')}", action=t("sign_in")
                )
            case "session_too_old":
                is_own = request.path.startswith("/settings")
                heading, detail = t("security" if is_own else "admin"), t("admin_old_session")
                values.update(back=f"/sign-in?next={quote(request.path, safe='/')}", action=t("sign_in"))
            case "admin_second_factor":
                heading, detail = t("admin"), t("admin_needs_factor")
                values.update(back="/settings/security", action=t("security"))
            case "link_ended" if request.path.startswith("/p/shared/"):
                heading, detail = t("guest_ended"), t("guest_ended_more")
                values.update(bare=True)
            case "link_ended" if request.path.startswith("/contests/"):
                heading, detail = t("link_ended"), t("contests_marking_link_ended")
                values.update(bare=True)
            case "link_ended":
                heading, detail = t("link_ended"), t("link_ended_more")
                values.update(back="/sign-in/forgotten", action=t("forgot_password"))
            case "not_found" if request.method not in SAFE:
                heading, detail = t("problem_gone"), t("not_found_more")
                if not any(map(str.isdecimal, request.form_page)):  # otherwise that page may be gone too
                    values.update(self._way_back(request))
            case "not_found":
                heading, detail = t("not_found"), t("not_found_more")
            case "forbidden":
                heading, detail = t("forbidden"), t("forbidden_more")
            case "unavailable" if isinstance(problem, Restoring):
                heading, detail = t("restoring"), t("restoring_more")
            case "idempotency_key_reused":
                fields = {name: text for name, text in request.form.items() if name != KEY_FIELD}
                return private_page(self, request, "repeated_form.html", problem.status, fields=fields)
            case "quota_reached" if STORAGE_PAGE in problem.detail:  # topics and events have other quotas
                heading, detail = t("problem"), sentence_of(t, problem)
                values.update(back=STORAGE_PAGE, action=t("space_title"))
            case "rate_limited":
                heading, detail = t("rate_limited"), ""
            case _ if problem.status >= 500 and request.method in SAFE:
                heading, detail = t("problem"), t("problem_more")
            case _:
                heading, detail = t("problem"), sentence_of(t, problem)
                values.update(self._way_back(request))
        response = self.message(request, heading, detail, problem.status, **values)
        response.headers += problem.headers.items()
        return response

    def _way_back(self, request: Request) -> dict[str, str]:
        return (
            {"back": request.form_page, "action": self.words(request)("go_back")} if request.form_page else {}
        )

    def script_words(self, request: Request) -> Words | None:
        """Return the reader's texts if a page's script has sent this write, and None for programs."""
        is_of_script = request.is_form_of_script or request.header(CSRF_HEADER.lower()) is not None
        return self.words(request) if is_of_script else None

    def worded(self, request: Request, problem: Problem) -> Problem:
        """Return the problem, with `message` and `field` for `problems.js` if a page's script gets it."""
        if (t := self.script_words(request)) is None:
            return problem
        worded = Problem(problem.code, problem.detail, problem.headers)
        worded.members = {**problem.members, "message": sentence_of(t, problem), "field": field_of(problem)}
        return worded

    # --- forms -----------------------------------------------------------------------------------------
    async def session_form(
        self,
        request: Request,
        back: str,
        action: str,
        *,
        bytes_max: int = VISITOR_BYTES_MAX,
        fields_max: int = FIELDS_MAX,
        once: Caller | None = None,
    ) -> dict[str, str]:
        """Return the fields of a form that a page of this session sent. Raises StaleForm for any other.

        The commands of the caller `once` take effect once, however often the form is sent. Its template
        needs `form_key()`."""
        fields = await form_fields(request, bytes_max, fields_max)
        self.check_form(request, fields, back, action)
        if once is not None:
            once.retry, request.form = form_retry(once.node.retry_key, request, fields), fields
        return fields

    def check_form(self, request: Request, fields: Mapping[str, str], back: str, action: str) -> None:
        """Raises StaleForm unless a page of this session sent the form."""
        request.form_page = back
        if request.signed is None:  # on routes that visitors may use, too
            raise Problem("unauthenticated", "sign in first")
        token = request.header(CSRF_HEADER.lower()) or fields.get("csrf", "")  # scripts renew theirs
        try:
            self.cookies.check(request, f"session:{request.session.session}", token)
        except Problem:
            raise StaleForm(back, action) from None


def _html(
    request: Request, parts: list[bytes | Piece], status: int, headers: Iterable[tuple[str, str]]
) -> Response:
    is_packed = packing.accepts_gzip(request.header("accept-encoding") or "")
    body = packing.gzipped(parts) if is_packed else packing.plain(parts)
    return Response(status, body, [*headers, GZIP] if is_packed else [*headers])


async def form_fields(
    request: Request, bytes_max: int = VISITOR_BYTES_MAX, fields_max: int = FIELDS_MAX
) -> dict[str, str]:
    """Return the fields of a form without files. Raises Problem."""
    if request.mimetype != FORM:
        raise Problem("unsupported_media", f"send {FORM}")
    raw = await read_whole(request, bytes_max)
    try:
        pairs = parse_qsl(raw.decode(), keep_blank_values=True, max_num_fields=fields_max, errors="strict")
    except ValueError:
        raise Problem("malformed_form", "the form cannot be decoded") from None
    return dict(pairs)


def return_path(request: Request) -> str:
    """Return the path and query of this page, to return to it."""
    if request.method not in SAFE:
        return "/"
    query = request.query_string.decode("latin-1")
    return quote(request.path, safe="/@") + (f"?{query}" if query else "")


def safe_path(text: str) -> str:
    """`text` if it is a path on this site; otherwise the home page. Links to other sites must not pass."""
    is_plain = text.startswith("/") and text.isascii() and text.isprintable()
    length_max = AUTHORIZE_CHARACTERS_MAX if text.startswith(AUTHORIZE) else PATH_CHARACTERS_MAX
    if not is_plain or text[1:2] in ("/", "\\") or len(text) > length_max:
        return "/"
    return text


def version_in(fields: dict[str, str]) -> int:
    """Return the version of the texts that the form showed; 0 without one."""
    version = fields.get("texts_version", "")
    return int(version) if version.isascii() and version.isdecimal() and len(version) < 10 else 0


def allow_form_redirects(response: Response) -> Response:
    """Let the forms of a page lead to other sites. Browsers apply `form-action` to all redirects after a
    form, also to those of the other site, so a list of hosts would not do."""
    response.headers = [
        (name, value.replace("form-action 'self'; ", "") if name == "Content-Security-Policy" else value)
        for name, value in response.headers
    ]
    return response


def allow_own_frames(response: Response) -> Response:
    """Let a page contain the frameable pages of this site."""
    response.headers = [
        (name, f"{value}; frame-src 'self'" if name == "Content-Security-Policy" else value)
        for name, value in response.headers
    ]
    return response


def private_page(web: Web, request: Request, template: str, status: int = 200, **values: Any) -> Response:
    """Return a page with a secret, which browsers must not store."""
    response = web.page(request, template, status, **values)
    response.headers = [header for header in response.headers if header[0] != "Cache-Control"]
    return response.add("Cache-Control", "no-store")
