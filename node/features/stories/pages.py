"""The pages of stories: a person's stories, a highlight, and who has seen a story."""

from typing import Any

from cluster.clock import now_ms
from node.features.stories.commands import REACTIONS
from node.features.stories.tray import find_authors
from node.features.stories.views import (
    StoryView,
    find_highlight,
    find_viewers,
    story_path,
    view_authors,
    view_stories,
)
from node.http.pagination import PAGE_LIMIT
from node.http.request import Request, Response
from node.http.request_checks import WEB
from node.http.routes import Routes
from node.runtime.node import ReadNode
from node.runtime.problems import Problem
from node.social.people import UserView
from node.social.story_rows import stories_of
from node.web.lists import list_of, user_named
from node.web.shell import Web
from storage.rows import Reader

routes = Routes(WEB)


@routes.add("GET", "/@<username>/stories", "A user's stories of the last 24 hours")
def stories_page(
    node: ReadNode, web: Web, request: Request, rows: Reader, viewer: int, username: str
) -> Response:
    now, user = now_ms(), user_named(node, rows, viewer, username)
    author = int(user.id)
    stories = view_stories(node, rows, stories_of(rows, author), viewer, now)
    others = [
        other
        for other in find_authors(rows, viewer, now)
        if other.user not in (author, viewer) and not other.is_seen
    ]
    following = next(iter(view_authors(node, rows, others[:1])), None)
    return _page(web, request, rows, user, stories, following=following, highlight=None)


@routes.add("GET", "/@<username>/highlights/<id:highlight_id>", "Stories that a user keeps on the profile")
def highlight_page(
    node: ReadNode,
    web: Web,
    request: Request,
    rows: Reader,
    viewer: int,
    username: str,
    highlight_id: int,
) -> Response:
    user = user_named(node, rows, viewer, username)
    highlight = find_highlight(rows, int(user.id), highlight_id)
    stories = view_stories(node, rows, highlight.stories, viewer, now_ms()) if highlight else ()
    if highlight is None or not stories:
        raise Problem("not_found")
    shown = {"id": str(highlight_id), "title": highlight.title, "cover": str(highlight.cover)}
    return _page(web, request, rows, user, stories, following=None, highlight=shown)


def _page(
    web: Web, request: Request, rows: Reader, user: UserView, stories: tuple[StoryView, ...], **values: Any
) -> Response:
    return web.page(
        request, "stories.html", rows=rows, user=user, stories=stories, reactions=REACTIONS, **values
    )


@routes.add("GET", "/stories/<id:story_id>", "Leads to a story, among the others of its author")
def story_page(web: Web, request: Request, rows: Reader, viewer: int, story_id: int) -> Response:
    path = story_path(rows, story_id, viewer, now_ms())
    if path is None:
        return web.message(request, web.words(request)("story_over"), "", 404, rows=rows)
    return web.redirect(path)


@routes.add("GET", "/stories/<id:story_id>/viewers", "Who has seen your story")
def viewers_page(
    node: ReadNode, web: Web, request: Request, rows: Reader, viewer: int, story_id: int
) -> Response:
    cursors, after = list_of(node, request, f"stories/{story_id}", int)
    viewers, last = find_viewers(node, rows, viewer, story_id, after, PAGE_LIMIT)
    return web.page(request, "story_viewers.html", rows=rows, viewers=viewers, cursor=cursors.next(last))
