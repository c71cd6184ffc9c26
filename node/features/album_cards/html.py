"""Renders cards between the posts of a page. Like a post's HTML, that of a card is cached under its JSON."""

from collections.abc import Sequence
from functools import partial

import msgspec

from node.features.album_cards.views import AlbumCard
from node.web.i18n import Words
from node.web.packing import Piece
from node.web.rendering import Pages


def with_cards(pages: Pages, posts: list[Piece], cards: Sequence[AlbumCard], words: Words) -> list[Piece]:
    pieces = list(posts)
    for number, card in enumerate(cards):
        is_first = card.position + number == 0
        template = pages.environment.get_template("album_card.html")
        name = b"album card%d%b\0%b" % (is_first, words.language.encode(), msgspec.json.encode(card))
        render = partial(template.render, card=card, is_first=is_first, t=words)
        pieces.insert(card.position + number, pages.piece(name, render))
    return pieces
