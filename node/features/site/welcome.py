"""The front page for visitors: what the admins wrote, and photos that everybody may see."""

from time import monotonic
from typing import Any, Final

from cluster.clock import now_ms
from cluster.row_cache.exactness import exactness
from node.features.accounts.directory import latest_authors
from node.features.accounts.mention_reads import in_site_text, in_welcome
from node.features.feeds.reader import Feeds
from node.features.posts import reads as post_pages
from node.features.posts.views import PostView, decode_post
from node.features.sign_up.invitations import SiteInvitations
from node.http.request import Request, Response
from node.runtime.node import ReadNode
from node.runtime.site_settings import CHOSEN, MEMBERS, SiteView, welcome_changed_ms
from node.social import visibility
from node.social.people import NOBODY
from node.social.site_texts import RULES
from node.web.rendering import OpenGraph, shortened
from node.web.shell import Web
from storage.rows import Reader

NEWEST_EACH: Final = 3  # photos per author
NEWEST_SHOWN: Final = 9
AUTHORS_MAX: Final = 50  # who are tried for the front page, because some show nothing there
KEPT_TIMES: Final = 50  # the newest authors are cached for this many times the duration of reading them
GOODBYE: Final = "goodbye"  # in the query of the home page after an account was deleted


class NewestAuthors:
    """The authors of the newest posts. Finding them reads many rows, so they are cached for a while."""

    def __init__(self, node: ReadNode) -> None:
        self._node = node
        self._cached: dict[bool, tuple[list[int], float]] = {}  # by `for_visitors`, with their expiry

    def read(self, rows: Reader, *, for_visitors: bool = False) -> list[int]:
        began = monotonic()
        authors, until = self._cached.get(for_visitors, ([], 0.0))
        if began >= until:
            count = AUTHORS_MAX if for_visitors else NEWEST_SHOWN
            authors = latest_authors(self._node, rows, count, for_visitors=for_visitors)
            if exactness.is_guess:
                return authors
            ended = monotonic()
            self._cached[for_visitors] = authors, ended + (ended - began) * KEPT_TIMES
        return authors


def welcome(
    node: ReadNode,
    web: Web,
    request: Request,
    rows: Reader,
    newest_authors: NewestAuthors,
    site: SiteView | None = None,
    **values: Any,
) -> Response:
    """Render the page, with the settings `site` if they are not saved yet."""
    is_preview = site is not None
    site = site or node.site.view()
    if site.front_page == CHOSEN:
        posts = chosen_posts(node, web, rows, site.posts)
    elif site.readers == MEMBERS:
        posts = []
    else:
        posts = newest_posts(node, web, rows, newest_authors)
    t = web.words(request, site.name)
    graph = OpenGraph(
        "website", t("name"), shortened(site.welcome or t("welcome_more")), web.base(request) + "/"
    )
    is_empty = not posts and not is_preview and not node.site.has_accounts()
    is_new = is_empty and node.get(SiteInvitations).first_admin_invitation() is not None
    is_indexable = not is_preview and all(visibility.allows_indexing(rows, int(p.user.id)) for p in posts)
    changed_ms = welcome_changed_ms(rows) if site.welcome == node.site.view().welcome else now_ms()
    values["unlinked_in_welcome"] = in_welcome(rows, node.find_user, site.welcome, changed_ms)
    values["unlinked_in_rules"] = in_site_text(rows, node.find_user, RULES, site.rules)
    return web.page(
        request, "welcome.html", tiles=posts, og=graph, goodbye=GOODBYE in request.query, site=site,
        is_new=is_new, preview=is_preview, indexable=is_indexable, **values,
    )  # fmt: skip


def newest_posts(node: ReadNode, web: Web, rows: Reader, newest_authors: NewestAuthors) -> list[PostView]:
    posts: list[PostView] = []
    is_indexed = node.site.view().is_indexed
    for author in newest_authors.read(rows, for_visitors=True):
        if len({post.user.id for post in posts}) == NEWEST_SHOWN:
            break
        if is_indexed and not visibility.allows_indexing(rows, author):
            continue  # otherwise, one author's choice would take the front page out of search engines
        if visibility.account_access(rows, author, NOBODY).posts:
            grid = post_pages.grid_page(rows, author, NOBODY, None, NEWEST_EACH)
            posts += _posts(node, web, rows, [seen.id for seen in grid.posts])
    posts.sort(key=lambda post: post.published_at or "", reverse=True)
    return posts[:NEWEST_SHOWN]


def chosen_posts(node: ReadNode, web: Web, rows: Reader, ids: tuple[str, ...]) -> list[PostView]:
    """Return the chosen posts that everybody may see now, in their order."""
    return _posts(node, web, rows, [id for id in map(int, ids) if visibility.find_post(rows, id, NOBODY)])


def _posts(node: ReadNode, web: Web, rows: Reader, ids: list[int]) -> list[PostView]:
    return [decode_post(raw) for raw in node.get(Feeds).render(rows, NOBODY, ids, now_ms())]
