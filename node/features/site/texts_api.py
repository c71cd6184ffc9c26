"""The site's texts, such as its rules: everybody can read them, users accept them, and admins publish new
versions."""

from typing import Annotated, Final

import msgspec
from msgspec import Meta

from node.http.admin_routes import AdminRoutes
from node.http.consistency import add_token
from node.http.problems import Body
from node.http.request import Request, Response, empty, render
from node.http.routes import Routes
from node.runtime.caller import AuditNote
from node.runtime.node import Node, ReadNode
from node.runtime.problems import Problem
from node.social import site_texts
from node.social.feature_levels import Level
from node.social.keys import SITE_PARTITION, UserKey
from node.social.people import NOBODY, rfc3339
from node.social.records import USERS
from node.social.site_texts import TEXT_MAX, AcceptTexts, SiteText
from storage.ids import partition_of
from storage.rows import Reader

routes = Routes("site")
admin_routes = AdminRoutes("admin_site_texts")
VERSION_MAX: Final = 2**31


class SiteTextView(msgspec.Struct, frozen=True):
    name: str  # "rules" | "terms" | "privacy" | "legal-notice" | "minimum-age"
    text: str
    version: int  # counts the versions of all texts
    published_at: str


class TextVersion(msgspec.Struct, frozen=True):
    """A version as admins see it."""

    version: int
    name: str
    important: bool  # everybody had to accept the texts again
    characters: int
    published_by: str  # a username; empty for the operator
    published_at: str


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
def site_text(node: ReadNode, rows: Reader, name: str) -> Response:
    return render(read_text(rows, name))


@routes.add(
    "PUT", "/v1/site/accepted", "Accept the site's texts", body=AcceptedTexts, answers={204: None},
    problems=("conflict",),
)  # fmt: skip
async def accept_texts(node: Node, request: Request, body: AcceptedTexts) -> Response:
    await accept(node, request, body.texts_version)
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
            return render(_view(number, row))
    raise Problem("not_found")


@admin_routes.add(
    "POST", "/v1/admin/site/texts/<name>", "Publish a new version of a text", body=NewText,
    answers={200: SiteTextView}, problems=("invalid_field", "conflict"),
)  # fmt: skip
async def publish_text(node: Node, request: Request, body: NewText, name: str) -> Response:
    await publish(node, request, name, body.text, important=body.important)
    with node.database.read() as rows:
        return render(read_text(rows, name))


# --- shared with the web app ---------------------------------------------------------------------------
async def publish(node: Node, request: Request, name: str, text: str, *, important: bool) -> None:
    """Publish a new version, which the admin who wrote it accepts. Raises Refused invalid_field, conflict."""
    number = await node.site.publish_text(request.viewer, name, text, important=important)
    request.note = AuditNote(name, f"version {number}")
    if request.viewer != NOBODY:
        await accept(node, request, number)


async def accept(node: Node, request: Request, version: int) -> None:
    """Record that the viewer accepts the texts. Raises Refused conflict."""
    node.site.check_level(Level.MODERATION)
    newest = (await node.site.current_view()).texts_version
    command = AcceptTexts(request.viewer, min(version, newest))
    done = await node.database.do(partition_of(request.viewer), command, grows=False)
    add_token(request, done)
    await node.database.visible(partition_of(request.viewer))


def read_text(rows: Reader, name: str) -> SiteTextView:
    """The version in force. Raises Problem not_found if there is none."""
    found = site_texts.in_force(rows, SITE_PARTITION).texts.get(name)
    if found is None:
        raise Problem("not_found")
    return _view(*found)


def version_views(rows: Reader) -> list[TextVersion]:
    found = site_texts.versions(rows, SITE_PARTITION)
    names = USERS.get_many(rows, {UserKey(row.by) for _, row in found if row.by})
    return [
        TextVersion(
            version=number,
            name=row.name,
            important=row.important,
            characters=len(row.text),
            published_by=names[UserKey(row.by)].username if UserKey(row.by) in names else "",
            published_at=rfc3339(row.at_ms),
        )
        for number, row in found
    ]


def _view(number: int, row: SiteText) -> SiteTextView:
    return SiteTextView(row.name, row.text, number, rfc3339(row.at_ms))
