"""oEmbed 1.0 (oembed.com), with which other sites turn the address of a post or album into its frame."""

import re
from typing import Annotated, Final, Literal
from urllib.parse import urlsplit
from xml.sax.saxutils import escape

import msgspec
from msgspec import Meta

from node.features.albums.link_previews import preview_path, public_place
from node.features.embeds.views import (
    HEIGHT,
    WIDTH,
    Embed,
    embed_code,
    not_embeddable,
    post_of_photo,
    view_album_embed,
    view_post_embed,
)
from node.http.request import Request, Response, render
from node.http.routes import Routes
from node.runtime.node import ReadNode
from node.runtime.problems import Problem
from node.runtime.site_settings import MEMBERS
from node.social.text_links import ADDRESS_MAX
from node.web.shell import Web
from storage.rows import Reader

CACHE_AGE_S: Final = 3600  # for which consumers may keep the title of something that is hidden since
_ID: Final = "[1-9][0-9]{0,18}"
_PATH: Final = re.compile(f"/(p|albums)/({_ID})(?:/embed|/({_ID}))?/?")
_NOT_IN_XML: Final = re.compile("[\x00-\x08\x0b\x0c\x0e-\x1f\ufffe\uffff]")

routes = Routes("embeds")


class OEmbedQuery(msgspec.Struct, frozen=True):
    """Unknown parameters are ignored, because consumers add their own. A maximum of 0 sets no limit."""

    url: Annotated[str, Meta(max_length=ADDRESS_MAX)]
    maxwidth: Annotated[int, Meta(ge=0)] = 0
    maxheight: Annotated[int, Meta(ge=0)] = 0
    format: Annotated[str, Meta(max_length=20, description="`json` or `xml`")] = "json"


class OEmbed(msgspec.Struct, frozen=True, omit_defaults=True):
    version: Literal["1.0"]
    type: Literal["rich"]
    title: str
    author_name: str
    author_url: str
    provider_name: str
    provider_url: str
    cache_age: int
    html: str
    width: int
    height: int
    thumbnail_url: str = ""  # absent if the first photo is covered or too large
    thumbnail_width: int = 0
    thumbnail_height: int = 0


@routes.add(
    "GET", "/v1/oembed", "The code that embeds a public post or album (oEmbed)", query=OEmbedQuery,
    answers={200: OEmbed}, sign_in="ignored", problems=("not_found", "unauthenticated", "not_implemented"),
)  # fmt: skip
def oembed(node: ReadNode, web: Web, request: Request, rows: Reader, query: OEmbedQuery) -> Response:
    if query.format not in ("json", "xml"):
        raise Problem("not_implemented", "format: want json or xml")
    base, t = web.base(request), web.visitor_words(request)
    kind, subject_id, media_id = _subject(base, query.url)
    if node.site.view().readers == MEMBERS:  # for every id, so it reveals none
        raise Problem("unauthenticated", "only members can read this site; link to the page instead")
    if media_id and kind == "albums":
        embed = view_post_embed(node, rows, t, post_of_photo(rows, subject_id, media_id))
    elif kind == "p":
        embed = view_post_embed(node, rows, t, subject_id)
    else:
        embed = view_album_embed(node, rows, subject_id, limit=1)
    view = _with_thumbnail(node, rows, base, _view(base, t("name"), embed, query), embed)
    response = render(view) if query.format == "json" else _as_xml(view)
    return response.add("Vary", "Accept-Language")


def _subject(base: str, url: str) -> tuple[str, int, int]:
    """Return the kind, the id and the photo (or 0) in an address of this site. Raises Problem not_found."""
    own = urlsplit(base)
    try:
        parts = urlsplit(url)
    except ValueError:
        raise not_embeddable() from None
    is_own = parts.scheme in ("http", "https") and parts.netloc.lower() == own.netloc.lower()
    match = _PATH.fullmatch(parts.path, len(own.path)) if is_own and parts.path.startswith(own.path) else None
    if match is None:
        raise not_embeddable()
    return match[1], int(match[2]), int(match[3] or 0)


def _view(base: str, site_name: str, embed: Embed, query: OEmbedQuery) -> OEmbed:
    width, height = min(WIDTH, query.maxwidth or WIDTH), min(HEIGHT, query.maxheight or HEIGHT)
    height, author = min(height, width), embed.author
    return OEmbed(
        "1.0", "rich", embed.title, author.display_name or author.username,
        f"{base}/@{author.username}" if author.username else base + embed.path, site_name, f"{base}/",
        CACHE_AGE_S, embed_code(base, embed, width, height), width, height,
    )  # fmt: skip


def _with_thumbnail(node: ReadNode, rows: Reader, base: str, view: OEmbed, embed: Embed) -> OEmbed:
    files = embed.photos[0].files if embed.photos and not embed.photos[0].sensitive else ()
    fitting = [file for file in files if file.width <= view.width and file.height <= view.height]
    if not fitting:
        return view
    file, subject_id, media_id = fitting[-1], int(embed.path.rpartition("/")[2]), int(embed.photos[0].id)
    url = file.jpeg
    if "signature=" in url:  # It would expire.
        place = (subject_id, media_id) if embed.is_album else public_place(node, rows, subject_id, {media_id})
        if place is None:
            return view
        url = f"{preview_path(*place)}?maxwidth={file.width}"
    url = base + url if url.startswith("/") else url
    return msgspec.structs.replace(
        view, thumbnail_url=url, thumbnail_width=file.width, thumbnail_height=file.height
    )


def _as_xml(view: OEmbed) -> Response:
    fields = "".join(
        f"<{name}>{escape(_NOT_IN_XML.sub('', str(value)))}</{name}>"
        for name, value in msgspec.to_builtins(view).items()
    )
    document = f'<?xml version="1.0" encoding="utf-8" standalone="yes"?>\n<oembed>{fields}</oembed>\n'
    return Response(200, document.encode(), [("Content-Type", "text/xml; charset=utf-8")])
