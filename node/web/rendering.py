"""Renders pages as HTML, from templates and cached pieces.

Templates escape everything except what was rendered here (`Markup`). Those of a feature are in its folder
`templates`, and their names are unique among all folders. Import macros without `with context`, which would
define them again for each page.
"""

import re
from collections.abc import Callable, Iterable, Mapping, MutableMapping, Sequence
from functools import cache, partial
from pathlib import Path
from secrets import token_hex
from typing import Any, Final

import msgspec
from jinja2 import Environment, FileSystemLoader, StrictUndefined
from jinja2.runtime import Context
from markupsafe import Markup, escape

from cluster.row_cache.exactness import exactness
from node.http.idempotency import KEY_FIELD
from node.runtime.byte_cache import ByteCache
from node.social.audiences import BY_NAME
from node.web import dates
from node.web.accents import readable_accent
from node.web.assets import PREFIX, Assets
from node.web.i18n import Catalogue, Words
from node.web.linked_text import linked
from node.web.packing import Piece

_NODE: Final = Path(__file__).parents[1]
FOLDERS: Final = (_NODE / "web" / "templates", *sorted(_NODE.glob("*/*/templates")))
KEPT_BYTES_MAX: Final = 32 << 20  # of cached posts: about 5,000
FRAMES_BYTES_MAX: Final = 8 << 20  # about 1,000
HEADERS_BYTES_MAX: Final = 4 << 20  # about 700
ENTRY_BYTES: Final = 250  # of a cached post, besides its plain and its compressed text
HUES: Final = 6  # colours of avatars without a picture
REQUESTS_COUNTED_MAX: Final = 99  # follow requests; more are shown as "99+"
DESCRIPTION_MAX: Final = 200  # characters, for OpenGraph
LINKS_KEPT_MAX: Final = 128  # languages and logos; a logo rarely changes
PIECE_PLACEHOLDER: Final = "<!--piece {}-->"  # where a piece is inserted; escaped user text cannot contain it
_PLACEHOLDERS: Final = re.compile(PIECE_PLACEHOLDER.format(r"(\w+)"))
# The modules that nearly every page needs. Naming them lets the browser load all at once.
MODULES: Final = (
    "addresses.js", "announce.js", "api.js", "device.js", "dom.js", "in_sight.js", "keys.js", "likes.js",
    "newcomer.js", "opened_list.js", "problems.js", "signed.js", "times.js", "words.js",
)  # fmt: skip

Frame = Sequence[str | bytes | Piece]  # the text of a page, and the names of the pieces within it
_OWN_NAME: Final = "\0"  # in place of the reader's username; no text or quoted path contains it
_NOTHING: Final = Piece(b"")
# The `accept` of inputs for photos. Older Safari ignores `image/*`, and converts every photo of an unlisted
# type to the first listed one.
PHOTO_ACCEPT: Final = (
    "image/jpeg,image/png,image/webp,image/gif,image/*,"
    ".heic,.heif,.hif,.avif,.jxl,.tif,.tiff,.dng,.cr2,.cr3,.nef,.arw,.raf,.orf,.rw2,.pef"
)


class OpenGraph(msgspec.Struct, frozen=True):
    """What other sites show of a page (ogp.me). Only public pages have it."""

    type: str
    title: str
    description: str
    url: str
    image: str | None = None
    width: int = 0
    height: int = 0
    alt: str = ""


class _Context(Context):
    def call(self, function: Callable[..., Any], /, *args: Any, **kwargs: Any) -> Any:
        """Call a function or macro of a template. None of ours takes the context, and Jinja's search for one
        that does is slower than most of them."""
        if kwargs:
            kwargs.pop("_block_vars", None)
            kwargs.pop("_loop_vars", None)
        return function(*args, **kwargs)


class _Environment(Environment):
    context_class = _Context

    def make_globals(self, own: MutableMapping[str, Any] | None) -> MutableMapping[str, Any]:
        """Give all templates the same dictionary. Jinja's chain of two is slow to copy for each page."""
        return self.globals


class Pages:
    """Renders all HTML. One task owns it.

    `root` is the path of `http.public_url`, or empty. Templates write every address of this site as
    `{{ href("/people") }}`, which adds it; scripts use the same function in `static/addresses.js`. Routes and
    the API's paths do not contain it.
    """

    def __init__(self, assets: Assets, catalogue: Catalogue, root: str = "") -> None:
        self.root = root
        self.assets = assets
        self.catalogue = catalogue
        self.kept: ByteCache[Piece] = ByteCache(KEPT_BYTES_MAX)
        self._frames: ByteCache[Frame] = ByteCache(FRAMES_BYTES_MAX)
        self._headers: ByteCache[list[Piece]] = ByteCache(HEADERS_BYTES_MAX)
        environment = _Environment(
            loader=FileSystemLoader(FOLDERS), autoescape=True, undefined=StrictUndefined, trim_blocks=True,
            lstrip_blocks=True, auto_reload=False,
        )  # fmt: skip
        environment.filters.update(
            linked=partial(linked, root=root), hue=lambda user_id: int(user_id) % HUES,
            initial=lambda name: name[:1].upper(), date=dates.date, date_time=dates.date_time, ago=dates.ago,
            readable_accent=readable_accent,
        )  # fmt: skip
        environment.globals.update(
            href=self.href, asset=cache(lambda name: self.href(assets.url(name))), modules=MODULES,
            bare=False, asking_counted=REQUESTS_COUNTED_MAX, audience_names=BY_NAME,
            photo_accept=PHOTO_ACCEPT, assets_path=self.href(PREFIX + assets.version), form_key=_form_key,
        )  # fmt: skip
        self.environment = environment  # features add their filters and globals
        # Parts that all pages of a language share are rendered once: they are half of a template's work.
        self._links: dict[tuple[str, str], Piece] = {}  # by language and logo
        self._sprite = Piece(environment.get_template("icons.svg").render().encode())

    def href(self, path: str) -> str:
        """Return the address of a page or file of this site; other addresses stay as they are."""
        return self.root + path if path.startswith("/") else path

    def page(
        self,
        template: str,
        words: Words,
        values: dict[str, Any],
        pieces: Mapping[str, Iterable[bytes | Piece]],
        *,
        keeps_frame: bool = False,
    ) -> list[bytes | Piece]:
        """Return the parts of a page. The template renders `values`; `pieces` are inserted unchanged. With
        `keeps_frame`, the text between the pieces is cached under the values, which msgpack must encode."""
        named = {
            "links": (self._head_links(words, values["site"].logo),),
            "sprite": (self._sprite,),
            "places": self._places(words, values),
            **pieces,
        }
        if keeps_frame:
            values = {**values}
            named["csrf"] = (values.pop("csrf").encode(),)  # it differs for each page
            frame = self._kept_frame(template, words, values, named)
        else:
            frame = self._frame(template, words, values, named)
        parts: list[bytes | Piece] = []
        for part in frame:
            parts += named[part] if isinstance(part, str) else (part,)
        return parts

    def piece(self, place: bytes, render: Callable[[], str]) -> Piece:
        """Return the HTML that is cached under `place`, which must contain all that `render` depends on. A
        run that has guessed rows of other nodes gets an empty piece."""
        kept = self.kept.find(place)
        if kept is None:
            if exactness.is_guess:
                return _NOTHING
            kept = Piece(render().encode())
            self.kept.keep(place, kept, ENTRY_BYTES + len(place) + 2 * len(kept.plain))
        return kept

    def _frame(self, template: str, words: Words, values: dict[str, Any], names: Iterable[str]) -> Frame:
        marks = {name: _placeholder(name) for name in names}
        text = self.environment.get_template(template).render(values, **marks, t=words)
        return [
            part if number % 2 else part.encode() for number, part in enumerate(_PLACEHOLDERS.split(text))
        ]

    def _kept_frame(self, template: str, words: Words, values: dict[str, Any], names: Iterable[str]) -> Frame:
        place = msgspec.msgpack.encode((template, words.language, values))
        frame = self._frames.find(place)
        if frame is None:
            frame = self._frame(template, words, values, names)
            size = len(place) + sum(ENTRY_BYTES + 2 * len(part) for part in frame if isinstance(part, bytes))
            frame = [Piece(part, is_shared=False) if isinstance(part, bytes) else part for part in frame]
            self._frames.keep(place, frame, size)
        return frame

    def _head_links(self, words: Words, logo: str) -> Piece:
        """Icons, modules and texts."""
        kept = self._links.get((words.language, logo))
        if kept is None:
            if len(self._links) >= LINKS_KEPT_MAX:
                self._links.clear()
            text = self.environment.get_template("links.html").render(t=words, logo=logo)
            kept = self._links[words.language, logo] = Piece(text.encode())
        return kept

    def _places(self, words: Words, values: dict[str, Any]) -> Sequence[bytes | Piece]:
        """Return the header with the navigation. Members share it, apart from the link to their profile."""
        me, path, site = values["me"], values["path"], values["site"]
        asking, cases, bare = values.get("asking", 0), values.get("cases", 0), values.get("bare", False)
        unread, admin, moderates = values.get("unread", 0), values["admin"], values["moderates"]
        offers_sign_up, is_public = values.get("offers_sign_up", False), site.readers == "everyone"
        if me and path.lower() == f"/@{me.username.lower()}":
            path = f"/@{_OWN_NAME}"
        elif me and (path.startswith("/@") or path.count("/") > 1):
            path = ""  # the header marks only pages at the top level
        logos = (site.logo, site.dark_logo, site.logo_only)
        shown = (words("name"), bool(me), path, unread, asking, cases, bare, logos, offers_sign_up, is_public)
        place = msgspec.msgpack.encode(("places", words.language, shown, admin, moderates))
        kept = self._headers.find(place)
        if kept is None:
            text = self.environment.get_template("places.html").render(
                own_name=_OWN_NAME if me else "", path=path, unread=unread, asking=asking, cases=cases,
                bare=bare, site=site, offers_sign_up=offers_sign_up, is_public=is_public, admin=admin,
                moderates=moderates, t=words,
            )  # fmt: skip
            kept = [Piece(part.encode()) for part in text.split(_OWN_NAME)]
            self._headers.keep(place, kept, ENTRY_BYTES + len(place) + 2 * len(text))
        return (kept[0], escape(me.username).encode(), kept[1]) if me else kept


def _form_key() -> Markup:
    """Return the field with which a form takes effect once (`Web.session_form`)."""
    return Markup(f'<input type="hidden" name="{KEY_FIELD}" value="{token_hex(16)}">')


@cache
def _placeholder(name: str) -> Markup:
    return Markup(PIECE_PLACEHOLDER.format(name))


def shortened(text: str) -> str:
    """Return a text in one line, cut to the length that other sites show."""
    line = " ".join(text.split())
    return line if len(line) <= DESCRIPTION_MAX else line[: DESCRIPTION_MAX - 1].rstrip() + "…"
