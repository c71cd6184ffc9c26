"""The albums, events and posts of a group."""

from typing import Final

import msgspec

from cluster.clock import now_ms
from node.features.albums.list_reads import CURSOR, group_albums, year_start
from node.features.albums.views import AlbumList, view_albums
from node.features.booking.views import EventPage, view_events
from node.features.discovery.tag_posts import Place
from node.features.group_pages import reads
from node.features.group_pages.posts import members_posts
from node.features.member_groups.rows import require_group
from node.features.member_groups.views import require_members_shown
from node.features.posts.views import PostList
from node.http.pagination import Page, PageQuery
from node.http.request import Response, render
from node.http.routes import Routes
from node.http.years import YearQuery
from node.runtime.caller import Caller
from node.runtime.node import ReadNode
from storage.rows import Reader

GROUP: Final = "/v1/groups/<id:group_id>"
PAGED: Final = ("not_found", "invalid_cursor")
routes = Routes("groups")


@routes.add(
    "GET", f"{GROUP}/albums", "The albums of your group, newest first; with `year`, by their dates",
    query=YearQuery, answers={200: AlbumList}, problems=PAGED,
)  # fmt: skip
def list_group_albums(
    node: ReadNode, rows: Reader, viewer: int, query: YearQuery, page: Page, group_id: int
) -> Response:
    require_group(rows, group_id)
    after = page.open(f"group albums/{group_id}", CURSOR) or year_start(query.year)
    albums, last = group_albums(rows, group_id, viewer, after, page.limit)
    return render(AlbumList(view_albums(node, rows, albums, viewer), page.seal(last)))


@routes.add(
    "GET", f"{GROUP}/events", "The events of your group, newest first", query=PageQuery,
    answers={200: EventPage}, problems=PAGED,
)  # fmt: skip
def list_group_events(node: ReadNode, rows: Reader, viewer: int, page: Page, group_id: int) -> Response:
    require_group(rows, group_id)
    after = page.open(f"group events/{group_id}", int)
    events, last = reads.group_events(rows, group_id, viewer, after, page.limit)
    views = view_events(node, rows, reads.with_sales(rows, events), viewer, now_ms())
    return render(EventPage(views, page.seal(last)))


@routes.add(
    "GET", f"{GROUP}/posts", "The posts of a group's members that you may see, newest first", query=PageQuery,
    answers={200: PostList}, problems=(*PAGED, "forbidden", "session_too_old", "unavailable"),
)  # fmt: skip
async def list_group_posts(caller: Caller, page: Page, group_id: int) -> Response:
    with caller.node.database.read() as rows:
        require_members_shown(rows, caller, (group_id, require_group(rows, group_id)))
    after = page.open(f"group posts/{group_id}", Place)
    posts, last = await members_posts(caller.node, group_id, caller.user, after, page.limit)
    return render({"posts": [msgspec.Raw(post) for post in posts], "next_cursor": page.seal(last)})
