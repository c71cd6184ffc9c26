"""Renders posts as HTML.

A post comes as the JSON of the API (`views.py`). Its HTML is cached under exactly these bytes, so it is never
stale: a like, a new name or another viewer's signature changes the bytes. A feed page is then little more
than a join.
"""

from collections.abc import Iterable
from functools import cached_property
from typing import Any, Final

from node.features.posts import pictures, videos
from node.features.posts.choices import ALL_FACTS, LICENSES
from node.features.posts.photo_details import fact_lines
from node.features.posts.views import decode_post
from node.web.i18n import Words
from node.web.packing import Piece
from node.web.rendering import Pages

# The width of photos on the page; `style.css` must agree.
COLUMN_SIZES: Final = "(min-width: 60rem) 48rem, (min-width: 40rem) 37.5rem, 100vw"


class PostHtml:
    def __init__(self, pages: Pages) -> None:
        self._piece, self._environment = pages.piece, pages.environment
        self._environment.filters.update(
            srcset=pictures.srcset, sources=pictures.sources, blur=pictures.blur,
            is_tall=pictures.is_tall, tile_sizes=pictures.tile_sizes, fact_lines=fact_lines,
            ratio=pictures.ratio,
            length_text=videos.length_text, album_text=videos.album_text, video_json=videos.video_json,
        )  # fmt: skip
        self._environment.globals.update(column_sizes=COLUMN_SIZES, licenses=LICENSES, fact_names=ALL_FACTS)

    @cached_property
    def _macros(self) -> Any:
        return self._environment.get_template("macros.html").module

    def post(self, raw: bytes, words: Words, *, first: bool = False, whole: bool = False) -> Piece:
        """Return a post (its JSON) as HTML. The photo of the `first` post is loaded with priority; a `whole`
        post is on its own page."""
        place = b"%d%d%b\0%b" % (first, whole, words.language.encode(), raw)
        return self._piece(
            place, lambda: self._macros.post(decode_post(raw), first, COLUMN_SIZES, whole, words)
        )

    def tiles(self, raws: Iterable[bytes], words: Words) -> bytes:
        """Return posts (their JSON) as the tiles of a grid. Compressed together, they have half the size."""
        return b"".join([self._tile(raw, words).plain for raw in raws])

    def _tile(self, raw: bytes, words: Words) -> Piece:
        place = b"tile%b\0%b" % (words.language.encode(), raw)
        return self._piece(place, lambda: self._macros.tile(decode_post(raw), words))

    def preload(self, raw: bytes) -> Piece:
        """Return the link that makes browsers load the first photo of a feed early."""
        place = b"preload\0" + raw
        return self._piece(place, lambda: self._macros.early(decode_post(raw).media[0], COLUMN_SIZES))

    def posts(self, raws: Iterable[bytes], words: Words) -> list[Piece]:
        return [self.post(raw, words, first=number == 0) for number, raw in enumerate(raws)]
