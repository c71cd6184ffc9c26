"""The site's texts, such as its rules: everybody can read them, users accept them, and admins publish new
versions."""

from typing import Annotated, Final

import msgspec
from msgspec import Meta

from node.features.site.actions import accept_version, publish_version
from node.features.site.views import SiteTextView, TextVersion, read_text, text_view, version_views
from node.http.admin_routes import AdminRoutes
from node.http.problems import Body
from node.http.request import Response, empty, render
from node.http.routes import Routes
from node.runtime.caller import Caller
from node.runtime.node import Node
from node.runtime.problems import Problem
from node.social import site_texts
from node.social.keys import SITE_PARTITION
from node.social.site_texts import TEXT_MAX
from storage.rows import Reader

routes = Routes("site")
admin_routes = AdminRoutes("admin_site_texts")
VERSION_MAX: Final = 2**31


class TextVersions(msgspec.Struct, frozen=True):
    versions: tuple[TextVersion, ...]  # the newest first


class NewText(Body, frozen=True):
    text: Annotated[str, Meta(max_length=TEXT_MAX)]  # an empty one removes the text
    important: bool = False  # everybody must accept the texts again before they post


class AcceptedTexts(Body, frozen=True):
    texts_version: Annotated[int, Meta(ge=1, le=VERSION_MAX)]  # of `GET /v1/site`


@routes.add(
    "GET", "/v1/site/texts/<name>", "A text of the site, such as its rules", answers={200: SiteTextView},
    sign_in="ignored", problems=("not_found",),
)  # fmt: skip
def site_text(rows: Reader, name: str) -> Response:
    return render(read_text(rows, name))


@routes.add(
    "PUT", "/v1/site/accepted", "Accept the site's texts", body=AcceptedTexts, answers={204: None},
    problems=("conflict",),
)  # fmt: skip
async def accept_texts(caller: Caller, body: AcceptedTexts) -> Response:
    await accept_version(caller, body.texts_version)
    return empty()


@admin_routes.add(
    "GET", "/v1/admin/site/texts", "All versions of the site's texts", answers={200: TextVersions}
)
def list_versions(rows: Reader) -> Response:
    return render(TextVersions(tuple(version_views(rows))))


@admin_routes.add(
    "GET", "/v1/admin/site/texts/<name>", "The present version of a text, or an old one by its number",
    answers={200: SiteTextView}, problems=("not_found",),
)  # fmt: skip
def old_version(rows: Reader, name: str) -> Response:
    for number, row in site_texts.versions(rows, SITE_PARTITION):
        if name in (row.name, str(number)):
            return render(text_view(number, row))
    raise Problem("not_found")


@admin_routes.add(
    "POST", "/v1/admin/site/texts/<name>", "Publish a new version of a text", body=NewText,
    answers={200: SiteTextView}, problems=("invalid_field", "conflict"),
)  # fmt: skip
async def publish_text(node: Node, caller: Caller, body: NewText, name: str) -> Response:
    await publish_version(caller, name, body.text, important=body.important)
    with node.database.read() as rows:
        return render(read_text(rows, name))
