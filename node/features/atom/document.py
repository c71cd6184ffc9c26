"""Writes posts as an Atom document (RFC 4287); pure."""

import re
from collections.abc import Sequence
from typing import Final
from urllib.parse import urljoin
from xml.etree.ElementTree import Element, SubElement, tostring

from markupsafe import escape

from node.features.posts.views import PostView
from node.runtime.text_input import cut

NAMESPACE: Final = "http://www.w3.org/2005/Atom"
NEVER: Final = "1970-01-01T00:00:00Z"  # when a feed without posts was updated
TITLE_MAX: Final = 80  # characters
_NOT_XML: Final = re.compile("[\x00-\x08\x0b\x0c\x0e-\x1f\ufffe\uffff]")


def document(base: str, path: str, own_path: str, title: str, posts: Sequence[PostView]) -> bytes:
    """`base` is the address of the site, `path` that of the page with the same posts, and `own_path` that of
    the document."""
    feed = Element("feed", xmlns=NAMESPACE)
    _texts(feed, id=base + own_path, title=title, updated=max(map(_updated, posts), default=NEVER))
    SubElement(feed, "link", rel="self", type="application/atom+xml", href=base + own_path)
    SubElement(feed, "link", rel="alternate", type="text/html", href=base + path)
    for post in posts:
        entry, url, name = SubElement(feed, "entry"), f"{base}/p/{post.id}", _name(post)
        line = post.caption.strip().partition("\n")[0]
        heading = (line if len(line) <= TITLE_MAX else cut(line, TITLE_MAX - 1) + "…") or name
        _texts(
            entry,
            id=url,
            title=heading,
            published=post.published_at or post.created_at,
            updated=_updated(post),
        )
        SubElement(entry, "link", rel="alternate", type="text/html", href=url)
        _texts(SubElement(entry, "author"), name=name, uri=f"{base}/@{post.user.username}")
        for tag in post.hashtags:
            SubElement(entry, "category", term=tag)
        if post.license:
            SubElement(entry, "link", rel="license", href=post.license.url)
        SubElement(entry, "content", type="html").text = _content(base, post)
    return ('<?xml version="1.0" encoding="utf-8"?>\n' + _NOT_XML.sub("", tostring(feed, "unicode"))).encode()


def _texts(parent: Element, **texts: str) -> None:
    for name, text in texts.items():
        SubElement(parent, name).text = text


def _name(post: PostView) -> str:
    return post.user.display_name or post.user.username


def _updated(post: PostView) -> str:
    return max(post.edited_at or "", post.published_at or post.created_at)


def _content(base: str, post: PostView) -> str:
    """Feed readers cannot cover sensitive pictures, so they get none."""
    pictures = [
        f'<p><img src="{escape(urljoin(base, medium.urls.medium.jpeg))}" alt="{escape(medium.alt)}"></p>'
        for medium in post.media
        if medium.urls and not post.sensitive
    ]
    caption = str(escape(post.caption)).replace("\n", "<br>")
    return "".join(pictures) + f"<p>{caption}</p>"
