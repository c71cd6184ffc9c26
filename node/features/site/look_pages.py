"""The page on which admins change how the site looks, with a preview of the front page.

Nothing is saved before an admin has seen it: the preview's form contains the new settings. Only an uploaded
logo is stored at once, in a version that no page shows yet.
"""

import re
from typing import Any, Final

import msgspec

from cluster.partition.commands import Refused
from node.features.site.actions import LOGO_BYTES_MAX, SvgRefused, change_settings, store_logo
from node.features.site.logo_commands import read_picture
from node.features.site.welcome import NewestAuthors, chosen_posts, welcome
from node.http.request import Request, Response
from node.http.request_checks import WEB
from node.http.routes import Routes
from node.runtime.caller import Caller
from node.runtime.node import Node
from node.runtime.problems import Problem
from node.runtime.site_settings import (
    ACCENT,
    COLOURS,
    FRONT_PAGES,
    NAME_MAX,
    SHOWN_MAX,
    WELCOME_MAX,
    SiteChanges,
    SiteView,
    checked_settings,
)
from node.social.photo_sizes import LOGO_NAMES
from node.web.admin_shell import DONE, STALE, admin_mistake, admin_page
from node.web.file_forms import session_upload
from node.web.mistakes import Mistake
from node.web.shell import Web

LOOK: Final = "/admin/look"
TEXT_BYTES_MAX: Final = 64 * 1024  # of the form without its files
PICTURES: Final = ("picture", "dark_picture")
OWN: Final = "own"  # the choice of an accent in place of a palette
POST_ID: Final = re.compile(r"(?:^|/p/|\s)([0-9]{1,19})(?=[\s/?#,;]|$)")  # in a link, or by itself

routes = Routes(WEB)


@routes.add("GET", LOOK, "How the site looks", admins_only=True)
def show_look(node: Node, web: Web, request: Request) -> Response:
    return look_page(web, request, node.site.view())


def look_page(
    web: Web, request: Request, site: SiteView, error: Mistake | None = None, typed_links: str = ""
) -> Response:
    links = typed_links or "\n".join(f"{web.base(request)}/p/{post}" for post in site.posts)
    return admin_page(
        web, request, "admin_look.html", error, wanted=site, post_links=links, palettes=COLOURS,
        front_pages=FRONT_PAGES, name_max=NAME_MAX, welcome_max=WELCOME_MAX, posts_max=SHOWN_MAX,
    )  # fmt: skip


@routes.add("POST", LOOK, "Show a preview of the site's look, or save it", admins_only=True)
async def change_look(
    node: Node, web: Web, request: Request, caller: Caller, newest_authors: NewestAuthors
) -> Response:
    t, site = web.words(request), node.site.view()
    try:
        fields, files = await session_upload(
            web, request, *STALE, files=PICTURES, bytes_max=2 * LOGO_BYTES_MAX + TEXT_BYTES_MAX
        )
    except Problem as problem:
        return look_page(web, request, site, admin_mistake(t, problem, {}, "picture"))
    look, error, upload = look_of(node, site, fields), None, ""
    try:
        if not all(POST_ID.search(line) for line in fields.get("posts", "").splitlines() if line.strip()):
            raise Refused("invalid_field", "posts: a line has no link")
        checked_settings(SiteChanges(**look))
        if data := files.get(upload := "picture"):
            look["logo"] = await store_logo(caller, data, is_dark=False, previewed=look["dark_logo"])
        if data := files.get(upload := "dark_picture"):
            look["dark_logo"] = await store_logo(caller, data, is_dark=True, previewed=look["logo"])
        if fields.get("do") == "save":
            await change_settings(caller, SiteChanges(**look))
            return web.redirect(f"{LOOK}?{DONE}")
    except (Refused, Problem) as refusal:
        no_picture = "look_no_svg" if isinstance(refusal, SvgRefused) else "look_no_picture"
        error = admin_mistake(
            t, refusal, fields, upload, posts="look_posts_wrong", accent="look_accent_wrong",
            invalid_media=no_picture, unsupported_media=no_picture, unavailable="problem_more",
        )  # fmt: skip
        if not ACCENT.fullmatch(look["accent"]):
            look["accent"] = ""  # the form cannot show it
    changed, posts = msgspec.structs.replace(site, **look), look["posts"]
    if error or fields.get("do") == "edit":
        return look_page(web, request, changed, error, fields.get("posts", "") if error else "")
    unsaved = {**look, "posts": " ".join(posts), "logo_only": "on" if changed.logo_only else ""}
    if changed.accent:
        unsaved["colours"] = OWN
    with node.database.read() as rows:
        hidden = len(posts) - len(chosen_posts(node, web, rows, posts))
        return welcome(node, web, request, rows, newest_authors, changed, unsaved=unsaved, hidden=hidden)


def look_of(node: Node, site: SiteView, fields: dict[str, str]) -> dict[str, Any]:
    """Return the settings in a form, as fields of SiteChanges."""
    colours = fields.get("colours", OWN if site.accent else site.colours)
    return {
        "name": fields.get("name", site.name).strip(),
        "colours": site.colours if colours == OWN else colours,
        "accent": fields.get("accent", site.accent).lower() if colours == OWN else "",
        "welcome": fields.get("welcome", site.welcome).replace("\r\n", "\n").strip(),
        "front_page": fields.get("front_page", site.front_page),
        "posts": tuple(dict.fromkeys(POST_ID.findall(fields.get("posts", "")))),
        "logo_only": bool(fields.get("logo_only")),
        **{
            name: "" if f"no_{name}" in fields else known_logo(node, fields.get(name, version))
            for name, version in (("logo", site.logo), ("dark_logo", site.dark_logo))
        },
    }


def known_logo(node: Node, version: str) -> str:
    """Return the version, if it is stored: the form may be old."""
    with node.database.read() as rows:
        return version if version and read_picture(rows, version, LOGO_NAMES[0]) else ""
