"""Turns the HTML of other servers into plain text, in which pages find links as in any other; pure."""

import re
from html import escape, unescape
from html.parser import HTMLParser
from typing import Final

from node.features.federation.addresses import host_of, origin_of
from node.runtime.text_input import cut
from node.social.text_links import Mention, find_links

# The parser runs in the event loop, so the rest is cut off. No text that we keep needs more.
HTML_MAX: Final = 30_000  # characters
TAGS_MAX: Final = 1000
LINK_MAX: Final = 3000  # characters of the attributes of a link
_CONTROL: Final = re.compile("[\x00-\x08\x0b-\x1f\x7f-\x9f\ud800-\udfff\u202a-\u202e]")
_UNPARSABLE: Final = re.compile(
    r"<!\[|&#[0-9]{20}"
)  # the parser raises for unknown sections and huge numbers
_NAME: Final = re.compile(r"@?([A-Za-z0-9_.-]{1,64})(?:@\S+)?")
_LINK_TAG: Final = re.compile(r"<link\s([^<>]*)>", re.IGNORECASE)
_LINK_FIELD: Final = re.compile(r"<([^<>]*)>([^<]*)")
_ATTRIBUTE: Final = re.compile(
    r"""\b(rel|type|href|template) ?= ?(?:"([^"]*)"|'([^']*)'|([^\s;,]+))""", re.IGNORECASE
)
_OUR_SIGN: Final = "\x01"  # stands for the `@` of a local name while the other names get their host
_BLOCKS: Final = frozenset(
    [
        "p",
        "div",
        "blockquote",
        "pre",
        "ul",
        "ol",
        "dl",
        "table",
        "h1",
        "h2",
        "h3",
        "h4",
        "h5",
        "h6",
        "hr",
        "figure",
        "section",
    ]
)
_LINES: Final = frozenset({"br", "li", "tr", "dt", "dd"})
_UNSHOWN: Final = frozenset({"script", "style", "template", "title", "rp"})


def plain(text: str, length_max: int, *, lines: bool = True) -> str:
    """Return a text without control characters, and cut to a length."""
    text = _CONTROL.sub("", text[: 4 * length_max].replace("\t", " "))
    return shortened(text.strip() if lines else " ".join(text.split()), length_max)


def shortened(text: str, length_max: int, ending: str = "") -> str:
    """Return the text; if it is too long, its beginning with `ending`, which may be a link to the whole."""
    if len(text) <= length_max:
        return text
    ending = f"… {ending}" if 0 < len(ending) < length_max // 2 else "…"
    return cut(text, length_max - len(ending)).rstrip() + ending


def text_of(html: str, host: str, own_host: str) -> str:
    """Return what a reader would see of a text from `host`. A link shows its true address, and a name without
    a host means an account of that server, unless it links to ours."""
    html = "<".join(_CONTROL.sub("", html[:HTML_MAX]).split("<")[: TAGS_MAX + 1])
    reader = _Reader(own_host, has_markup=bool(re.search(r"<(?:p|br|div)\b", html, re.IGNORECASE)))
    markup, end, rest = _UNPARSABLE.sub(lambda match: escape(match[0]), html).rpartition(">")
    # `close` would parse an unfinished tag again from each `<` in it; browsers drop such a tag too. Without
    # the line break, the parser would wait for the end of a character reference.
    reader.feed(markup + end + rest.replace("<", "&lt;") + "\n")
    reader.end_link()
    text = re.sub(r"\n{3,}", "\n\n", "\n".join(line.strip() for line in "".join(reader.parts).split("\n")))
    parts, position = [], 0
    for link in find_links(text) if "@" in text or "\uff20" in text else ():
        if isinstance(link, Mention) and "@" not in link.name:
            parts += [text[position : link.end], f"@{host}"]
            position = link.end
    return "".join([*parts, text[position:]]).replace(_OUR_SIGN, "@").strip()


def declared_links(header: str, body: bytes) -> list[dict[str, str]]:
    """Return the attributes of the links in a `Link` header, and in an HTML or XRD document."""

    def attributes(text: str) -> dict[str, str]:
        return {
            name.lower(): unescape("".join(value)) for name, *value in _ATTRIBUTE.findall(text[:LINK_MAX])
        }

    tags = _LINK_TAG.findall(body.decode(errors="replace"))[:TAGS_MAX]
    fields = ({**attributes(rest), "href": url} for url, rest in _LINK_FIELD.findall(header))
    return [*fields, *map(attributes, tags)]


class _Reader(HTMLParser):
    # With its own lists, the parser would return the tags in an `iframe`, and drop an unclosed `textarea`.
    CDATA_CONTENT_ELEMENTS = ("script", "style")  # type: ignore[misc]
    RCDATA_CONTENT_ELEMENTS = ()  # type: ignore[misc]

    def __init__(self, own_host: str, *, has_markup: bool) -> None:
        super().__init__()
        self.parts: list[str] = []
        self._own_host = own_host
        self._keeps_lines = not has_markup
        self._unshown = ""  # the element whose end is awaited
        self._link: tuple[str, int] | None = None  # its address, and where its text begins in `parts`

    def handle_starttag(self, tag: str, attrs: list[tuple[str, str | None]]) -> None:
        if tag in _UNSHOWN:
            self._unshown = self._unshown or tag
        elif tag == "a":
            self.end_link()
            self._link = (dict(attrs).get("href") or "").strip(), len(self.parts)
        elif tag == "img":
            self.handle_data(dict(attrs).get("alt") or "")
        elif tag in _BLOCKS or tag in _LINES:
            self.parts.append("\n\n" if tag in _BLOCKS else "\n• " if tag == "li" else "\n")
            self._keeps_lines |= tag == "pre"

    def handle_endtag(self, tag: str) -> None:
        if tag == self._unshown:
            self._unshown = ""
        elif tag == "a":
            self.end_link()
        elif tag in _BLOCKS or tag in ("td", "th"):
            self.parts.append("\n\n" if tag in _BLOCKS else " ")

    def handle_data(self, data: str) -> None:
        if not self._unshown:
            data = _CONTROL.sub("", data)  # character references may have brought new ones
            self.parts.append(re.sub(r"[ \t]+" if self._keeps_lines else r"[ \t\n]+", " ", data))

    def end_link(self) -> None:
        if self._link is None:
            return
        (href, start), self._link = self._link, None
        label = "".join(self.parts[start:]).strip()
        if not origin_of(href) or _CONTROL.search(href) or label.startswith("#"):
            return
        name = _NAME.fullmatch(label)
        is_mention = label.startswith("@") or (start and self.parts[start - 1].endswith("@"))
        if name and is_mention:
            if not label.startswith("@"):
                self.parts[start - 1] = self.parts[start - 1][:-1]
            host = host_of(href)
            label = _OUR_SIGN + name[1] if host == self._own_host else f"@{name[1]}@{host}"
        else:
            label = href if label.rstrip("….") in href else f"{label} ({href})"
        self.parts[start:] = [label]
