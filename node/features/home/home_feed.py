"""Reads the feed for the home page in its reader's order, and suggests people if it has no posts."""

from collections.abc import Sequence
from typing import Final, NamedTuple

from markupsafe import escape

from node.features.album_cards.paging import CardPager, PageCards
from node.features.discovery import reader_commands
from node.features.discovery.explore_views import FoundPerson, view_people
from node.features.discovery.explorer import Explorer
from node.features.discovery.feed_orders import newest_page, ranked_page
from node.features.feeds.page_builder import EMPTY_PAGE, Page
from node.features.posts.html import PostHtml
from node.features.posts.views import decode_post
from node.http.request import Request
from node.runtime.node import ForMainProcess, Node, ReadNode
from node.runtime.problems import Problem
from node.web.i18n import Words
from node.web.packing import Piece
from node.web.shell import Web
from storage.rows import Reader

FEED_LIMIT: Final = 10  # posts of a page, if the request does not say otherwise


class HomeFeed(NamedTuple):
    page: Page
    between: PageCards  # with the cursor of the next page
    is_ranked: bool
    is_first: bool


def read_home(node: ReadNode, rows: Reader, request: Request, limit: int) -> HomeFeed:
    """Return a page of the feed in the reader's order. A link with a cursor of the other order leads to the
    first page."""
    viewer, cursor = request.viewer, request.query.get("cursor")
    is_ranked = reader_commands.read(rows, viewer).is_ranked
    try:
        home = read_with_cards(node, rows, viewer, cursor, limit, is_ranked=is_ranked)
    except Problem:
        home = read_with_cards(node, rows, viewer, None, limit, is_ranked=is_ranked)
    # On the first page, cards take the places of posts, so that its first photo loads as early.
    early = sum(card.position + number < limit - 1 for number, card in enumerate(home.between.cards))
    if home.is_first and home.page.count + early > limit:
        return read_with_cards(node, rows, viewer, None, limit - early, is_ranked=is_ranked)
    return home


def read_with_cards(
    node: ReadNode, rows: Reader, viewer: int, cursor: str | None, limit: int, *, is_ranked: bool
) -> HomeFeed:
    """Return a page of posts, and its cards. Raises Problem invalid_cursor."""
    pager = CardPager(node, viewer, cursor, is_home=True)
    pager.expect(rows)
    read = ranked_page if is_ranked else newest_page
    page, after = EMPTY_PAGE, None
    if pager.has_posts:
        page, after = read(node, rows, viewer, pager.posts_cursor, limit)
    return HomeFeed(page, pager.read(rows, page.posts, after), is_ranked, cursor is None)


def explained(web: Web, posts: Sequence[bytes], words: Words) -> list[Piece]:
    """Posts of a ranked feed (their JSON) as HTML, each with a link to the reasons for its place; why_here.js
    adds it to later ones."""
    pieces = []
    for raw, piece in zip(posts, web.node.get(PostHtml).posts(posts, words), strict=True):
        address = escape(web.pages.href(f"/p/{decode_post(raw).id}/why"))
        link = f'<p class="why caption"><a class="link" href="{address}">{escape(words("why_here"))}</a></p>'
        before, end, after = piece.plain.rpartition(b"</photo-post>")
        pieces.append(Piece(before + link.encode() + end + after))
    return pieces


def people_to_follow(node: ReadNode, rows: Reader, viewer: int, newest: Sequence[int]) -> list[FoundPerson]:
    """For somebody whose feed has no posts. `newest`: authors of the newest posts."""
    if not isinstance(node, Node):
        raise ForMainProcess
    return view_people(node, rows, viewer, node.get(Explorer).suggest(rows, viewer, newest))
