"""The form for preferences of this device, which works without scripts."""

from typing import Final

from node.http.request import Request, Response
from node.http.request_checks import WEB
from node.http.routes import Routes
from node.web.shell import LANGUAGE, THEME, THEMES, Web

YEAR_S: Final = 365 * 86400

routes = Routes(WEB)


@routes.add("POST", "/preferences", "Theme and language on this device", works_without_majority=True)
async def preferences(web: Web, request: Request) -> Response:
    fields = await web.session_form(request, "/settings", "settings")
    theme, language = fields.get("theme", ""), fields.get("language", "")
    response = web.redirect("/settings")
    response.add("Set-Cookie", preference(web, THEME, theme if theme in THEMES else ""))
    if language in web.pages.catalogue.languages:
        response.add("Set-Cookie", preference(web, LANGUAGE, language))
    return response


def preference(web: Web, name: str, value: str) -> str:
    """Return the `Set-Cookie` of a preference; an empty value deletes it."""
    return f"{name}={value}; Path={web.pages.href('/')}; SameSite=Lax; Max-Age={YEAR_S if value else 0}"
