"""The pages of the web app. They read the same data as the API, with the same viewer.

Unknown parameters in an address are ignored, because other sites add some to links.
"""

from collections.abc import Callable
from typing import Any
from urllib.parse import quote

import msgspec

from cluster.clock import now_ms
from cluster.partition.commands import Refused
from node.features.accounts import mention_reads, waiting_account_commands
from node.features.accounts.directory import SEARCH_MAX, find_people, list_name
from node.features.accounts.profile_views import with_seen_follows
from node.features.accounts.provider_rows import has_password
from node.features.album_access.embed_reads import is_post_embeddable
from node.features.album_access.reads import cut_down, find_shown, in_albums
from node.features.album_access.rows import require_album
from node.features.album_cards.html import with_cards
from node.features.albums.link_previews import public_place, with_preview
from node.features.albums.page_parts import ALBUM, ALBUMS
from node.features.albums.photographers import numbered_media
from node.features.albums.reads import is_downloadable
from node.features.albums.views import view_albums, view_path, view_slide
from node.features.archives.downloads import POSTS_MAX
from node.features.comments.previews import with_first_comments
from node.features.deletion.actions import needs_password
from node.features.featured.views import view_featured
from node.features.feeds.reader import Feeds
from node.features.feeds.repost_commands import has_reposted, may_repost
from node.features.follows import following_index
from node.features.follows import reads as listings
from node.features.guests.views import view_guest_photos
from node.features.home.above_posts import FeedTop, read_feed_top, read_profile_top
from node.features.home.home_feed import FEED_LIMIT, explained, people_to_follow, read_home
from node.features.library.text_actions import plan_writing
from node.features.media.rights_commands import may_download
from node.features.moderation import decision_commands, removal_commands
from node.features.notifications.views import LIST, find_entries
from node.features.people_tags.reads import people_in
from node.features.pins.commands import pinned
from node.features.pins.views import grid_with_pins
from node.features.posts import reads as post_pages
from node.features.posts.album_reads import viewers_in_albums
from node.features.posts.choices import usual_choices
from node.features.posts.count_reads import seen_counts
from node.features.posts.html import PostHtml
from node.features.posts.pictures import heights, widths
from node.features.posts.reads import GridCursor, year_cursor
from node.features.posts.switch_rows import switches_for
from node.features.posts.threads import expect_threads, threads_page
from node.features.posts.videos import OF_AUTHOR, album_text
from node.features.posts.viewing import render_grid, signed_urls, view_albums_of, view_post
from node.features.posts.views import PostView, Renderer, decode_post
from node.features.sign_in.provider_rules import needs_provider
from node.features.site.welcome import NewestAuthors, welcome
from node.features.stories.tray import find_author
from node.features.stories.views import StoryAuthorView, find_author_views, view_highlights
from node.http.negotiation import wants_activity
from node.http.pagination import PAGE_LIMIT, ListCursors
from node.http.remote_opening import open_named, open_post, resolve_handle
from node.http.request import Request, Response
from node.http.request_checks import WEB
from node.http.routes import Routes
from node.http.years import year_of
from node.runtime.caller import is_moderator
from node.runtime.node import ReadNode
from node.runtime.problems import Problem
from node.runtime.remote_lookup import RemoteOrigins
from node.runtime.site_settings import OFF
from node.social import people, visibility
from node.social.album_uses import guest_of
from node.social.custody import holder_of
from node.social.entry_photos import entered_in
from node.social.people import NOBODY, AvatarUrl, PeoplePage, UserView, rfc3339
from node.social.picture_vectors import gets_vectors
from node.social.post_kinds import is_album_only, is_upload
from node.social.post_states import is_for_readers
from node.social.records import Post
from node.social.visibility import account_choices
from node.social.websites import website_link
from node.web.dates import date
from node.web.lists import list_of, user_named
from node.web.rendering import OpenGraph, shortened
from node.web.shell import Web
from storage.rows import Reader

PageOf = Callable[[Reader, int, int, int | None, int, AvatarUrl], PeoplePage]
routes = Routes(WEB)


# --- home ----------------------------------------------------------------------------------------------
@routes.add("GET", "/", "The feed; for visitors a welcome page", sign_in="optional", for_visitors=True)
def home(node: ReadNode, web: Web, request: Request, rows: Reader, newest_authors: NewestAuthors) -> Response:
    if request.signed is None:
        return welcome(node, web, request, rows, newest_authors)
    # A run ends at a feed that only seems empty, so the other parts ask for their rows first.
    above = None if "cursor" in request.query else _above_posts(node, rows, request.viewer)
    home = read_home(node, rows, request, FEED_LIMIT)
    top, stories = (above or _above_posts(node, rows, request.viewer)) if home.is_first else (None, ())
    raws = with_first_comments(node, rows, request.viewer, home.page.posts)
    cards, cursor, asks_for_cards = home.between
    lacks_posts = home.is_first and not home.page.count and not home.between.has_later_posts
    is_empty = lacks_posts and not cards and not cursor
    newest = newest_authors.read(rows) if lacks_posts else []
    words = web.words(request)
    html = node.get(PostHtml)
    posts = explained(web, raws, words) if home.is_ranked else html.posts(raws, words)
    return web.page(
        request, "feed.html", rows=rows, keeps_frame=not lacks_posts,
        pieces={
            "posts": with_cards(web.pages, posts, cards, words),
            "preload": [html.preload(raw) for raw in raws[: min(1, cards[0].position) if cards else 1]],
        },
        cursor=cursor, empty=is_empty, has_cards=bool(cards), asks_for_cards=asks_for_cards,
        top=top, is_newcomer=lacks_posts and not following_index.read(rows, request.viewer),
        ranked=home.is_ranked, has_order=home.is_first and (home.is_ranked or home.page.count > 1),
        found_people=people_to_follow(node, rows, request.viewer, newest) if lacks_posts else [],
        stories=stories,
    )  # fmt: skip


def _above_posts(node: ReadNode, rows: Reader, viewer: int) -> tuple[FeedTop, tuple[StoryAuthorView, ...]]:
    return read_feed_top(node, rows, viewer), find_author_views(node, rows, viewer)


# --- posts ---------------------------------------------------------------------------------------------
@routes.add("GET", "/p/<id:post_id>", "A post and its comments", sign_in="optional", before=open_post)
def post_page(
    node: ReadNode, web: Web, request: Request, rows: Reader, viewer: int, post_id: int
) -> Response:
    if _is_server(node, request):
        return web.redirect(f"/ap/posts/{post_id}").add("Vary", "Accept")
    t = web.words(request)
    expect_threads(rows, post_id)
    # Only the author has one.
    removal = removal_commands.removal_of(rows, viewer, post_id) or decision_commands.removal_of(
        rows, viewer, post_id
    )
    if removal is not None:
        reason = t("removed_on", date=date(rfc3339(removal.at_ms)), reason=removal.reason)
        return web.message(
            request, t("removed_post"), reason, 410, "/settings/decisions", t("appeal"), rows=rows
        )
    row = post_pages.post_page(rows, post_id, viewer).post
    raw = node.get(Feeds).render(rows, viewer, [post_id], now_ms())
    if not raw:
        raise Problem("not_found")
    return _show_post(node, web, request, rows, row, raw[0], "post.html")


@routes.add("GET", f"{ALBUM}/<id:media_id>", "A photo of an album, and its comments", sign_in="optional")
def album_photo_page(
    node: ReadNode, web: Web, request: Request, rows: Reader, viewer: int, album_id: int, media_id: int
) -> Response:
    listed = album_id, require_album(rows, album_id, viewer)
    slide, [album] = (
        view_slide(node, rows, listed, media_id, viewer, by=request.query.get("by", "")),
        view_albums(node, rows, [listed], viewer),
    )
    album = msgspec.structs.replace(album, photo_count=len(numbered_media(node, rows, listed, viewer, 0)))
    values: dict[str, Any] = {"slide": slide, "album": album, "at": f"{ALBUMS}/{album_id}"}
    values["albums_above"] = view_path(rows, listed[1], viewer) if viewer == listed[1].owner else ()
    shown = find_shown(rows, listed, media_id, viewer)
    if shown is None or not slide.photo.files:
        return web.page(request, "album_photo.html", rows=rows, **values)
    row = cut_down(shown.post, {media_id}, is_full_size=shown.is_full_size)
    view = view_post(node, rows, viewer, post_pages.SeenPost(shown.post_id, row, slide.photo.liked_by_me))
    raw = msgspec.json.encode(msgspec.structs.replace(view, sensitive=slide.photo.sensitive))
    if viewer in (row.author, holder_of(rows, row.author) or None):
        values["writing"] = plan_writing(viewer, album_id, media_id, rows)
    return _show_post(
        node, web, request, rows, row, raw, "album_post.html", is_upload=is_upload(row), **values
    )


def _show_post(
    node: ReadNode,
    web: Web,
    request: Request,
    rows: Reader,
    row: Post,
    raw: bytes,
    template: str,
    **values: Any,
) -> Response:
    """`raw` is the post as JSON."""
    t, viewer, post = web.words(request), request.viewer, decode_post(raw)
    post_id = int(post.id)
    albums = view_albums_of(rows, post_id, viewer)
    is_own_upload = row.author == viewer and is_upload(row)
    reaches_further = is_own_upload and any(
        album.is_shown for album in viewers_in_albums(rows, post_id, row, now_ms())
    )
    counts = node.hot.values_for(rows).get(
        rows, ("seen counts", post_id, viewer), lambda rows: seen_counts(rows, post_id, row, viewer),
        stamp=(row.likes, row.comments),
    )  # fmt: skip
    in_page = post = msgspec.structs.replace(post, **counts)
    if reaches_further and post.audience == "me":
        in_page = msgspec.structs.replace(post, audience=None)
    raw = msgspec.json.encode(in_page)
    # Somebody who sees an upload only in albums cannot pass it on.
    is_addressed = not is_upload(row) or visibility.find_post(rows, post_id, viewer) is not None
    is_offered = is_addressed or any(shown.is_full_size for _, shown in in_albums(rows, post_id, viewer))
    cursors, after = list_of(node, request, f"threads/{post_id}", int)
    comments = threads_page(
        rows, post_id, viewer, after, PAGE_LIMIT, node.avatar_url, node.find_user, signed_urls(node)
    )
    text = OF_AUTHOR[album_text(post.media)]
    title = t(text, name=post.user.display_name or post.user.username, count=len(post.media))
    origin = node.get(RemoteOrigins).of_item(rows, post_id) if "@" in post.user.username else None
    is_public = not origin and is_for_readers(row) and bool(visibility.find_post(rows, post_id, NOBODY))
    is_embeddable = node.site.view().is_embeddable and is_post_embeddable(rows, post_id, row)
    base = web.base(request)
    graph = graph_of_post(base, post, title) if is_public else _graph_of_upload(node, rows, base, post, title)
    return web.page(
        request, template, rows=rows, albums=albums, is_addressed=is_addressed, **values,
        pieces={"post": [node.get(PostHtml).post(raw, t, first=True, whole=True)]},
        may_download=is_offered and may_download(rows, row.author, viewer, row),
        file_url=_file_url(rows, post, viewer), is_album_only=is_album_only(row),
        entered_in=is_own_upload and entered_in(rows, post_id), is_author=row.author == viewer,
        takes_guests=visibility.is_addressed(rows, row, visibility.GUESTS), reaches_further=reaches_further,
        title=title, view=post, threads=comments.threads, comments_cursor=cursors.next(comments.after),
        og=graph, is_public=is_public,
        embed_url=f"{web.base(request)}/p/{post_id}" if is_embeddable else "",
        indexable=is_public and not values and visibility.allows_indexing(rows, row.author),
        people=people_in(rows, post_id, row, viewer, node.avatar_url),
        is_pinned=row.author == viewer and post_id in pinned(rows, viewer, viewer),
        is_reposted=has_reposted(rows, viewer, post_id), may_repost=may_repost(rows, post_id, row, viewer),
        switches=switches_for(rows, post_id, row.author, viewer), origin=origin,
        guest=guest_of(rows, post_id), gets_vectors=gets_vectors(rows, post_id, row),
        photos=view_guest_photos(node, rows, post_id, int(post.user.id), viewer) if is_addressed else (),
        story=find_author(rows, int(post.user.id), viewer, now_ms()) if viewer else None,
    )  # fmt: skip


def _file_url(rows: Reader, post: PostView, viewer: int) -> str | None:
    """Return where the viewer downloads the only photo of a post from one of its albums."""
    if len(post.media) != 1:
        return None
    for (album_id, _), shown in in_albums(rows, int(post.id), viewer):
        if is_downloadable(rows, shown, viewer):
            return f"/v1{ALBUMS}/{album_id}/photos/{shown.medium.media}/download"
    return None


@routes.add("GET", "/p/<id:post_id>/likes", "Who likes a post", sign_in="optional")
def likers_page(
    node: ReadNode, web: Web, request: Request, rows: Reader, viewer: int, post_id: int
) -> Response:
    cursors, after = list_of(node, request, f"likes/{post_id}", int)
    page = post_pages.likes_page(rows, post_id, viewer, after, PAGE_LIMIT, node.avatar_url)
    heading = web.words(request)("likers")
    return people_page(web, request, rows, page, cursors, f"/v1/posts/{post_id}/likes", heading)


def _is_server(node: ReadNode, request: Request) -> bool:
    """People paste the addresses of pages into the search of other servers."""
    return wants_activity(request.header("accept") or "") and node.site.view().federation != "off"


def _graph_of_upload(node: ReadNode, rows: Reader, base: str, post: PostView, title: str) -> OpenGraph | None:
    """Return the preview of a post that visitors see only in albums; None if they do not see it."""
    if not (place := public_place(node, rows, int(post.id), {int(medium.id) for medium in post.media})):
        return None
    graph = OpenGraph("article", title, shortened(post.caption), f"{base}/p/{post.id}")
    return with_preview(node, rows, base, graph, *place)


def graph_of_post(base: str, post: PostView, title: str) -> OpenGraph:
    medium = post.media[0]
    image = medium.urls.large.jpeg if medium.urls else None
    width, height = widths(medium)["large"], heights(medium)["large"]
    return OpenGraph(
        "article", title, shortened(post.caption or medium.alt), f"{base}/p/{post.id}",
        absolute(base, image), width, height, medium.alt,
    )  # fmt: skip


# --- people --------------------------------------------------------------------------------------------
@routes.add("GET", "/@<username>", "A user and their photos", sign_in="optional", before=open_named)
def profile(node: ReadNode, web: Web, request: Request, rows: Reader, viewer: int, username: str) -> Response:
    user = user_named(node, rows, viewer, username)
    if _is_server(node, request):
        return web.redirect(f"/ap/users/{user.id}").add("Vary", "Accept")
    if user.username.lower().rstrip(".") != username.lower().rstrip("."):  # a former name
        return web.redirect(f"/@{user.username}")
    user = with_seen_follows(node, rows, user, viewer)
    cursors, after = list_of(node, request, f"photos/{user.id}", GridCursor)
    year = year_of(request)
    after, read_grid = after or year_cursor(year), render_grid if year else grid_with_pins
    raws: list[bytes] = []
    cursor, is_limited = None, False
    try:
        raws, following = read_grid(node, rows, int(user.id), viewer, after, PAGE_LIMIT)
        cursor = cursors.next(following)
    except Refused as refusal:
        if refusal.code != "forbidden":
            raise
        is_limited = True
    base, words, html = web.base(request), web.words(request), node.get(PostHtml)
    origin = node.get(RemoteOrigins).of_user(rows, int(user.id)) if "@" in user.username else None
    successor = (
        "" if node.site.view().federation == OFF else node.get(RemoteOrigins).successor(rows, int(user.id))
    )
    graph = OpenGraph(
        "profile", user.display_name or user.username, shortened(user.bio), f"{base}/@{user.username}",
        absolute(base, user.avatar_url),
    )  # fmt: skip
    return web.page(
        request, "profile.html", rows=rows, user=mention_reads.with_unlinked(rows, node.find_user, user),
        website=website_link(user.website or ""),
        featured=None if after else view_featured(node, rows, int(user.id), viewer),
        cursor=cursor, limited=is_limited, year=year,
        pieces={"tiles": [html.tiles(raws, words)]}, has_tiles=bool(raws), origin=origin, successor=successor,
        og=None if user.private or origin else graph,
        indexable=visibility.allows_indexing(rows, int(user.id)),
        download_posts_max=POSTS_MAX if may_download(rows, int(user.id), viewer) else -1,
        story=find_author(rows, int(user.id), viewer, now_ms()) if viewer else None,
        top=None if after else read_profile_top(node, rows, int(user.id), viewer),
        highlights=view_highlights(node, rows, int(user.id), viewer, now_ms()) if viewer else (),
    )  # fmt: skip


@routes.add("GET", "/@<username>/followers", "A user's followers", sign_in="optional")
def followers_page(
    node: ReadNode, web: Web, request: Request, rows: Reader, viewer: int, username: str
) -> Response:
    user = user_named(node, rows, viewer, username)
    kind = "followers" if int(user.id) == viewer else "people"
    return relation_page(node, web, request, rows, user, "followers", listings.followers, kind)


@routes.add("GET", "/@<username>/following", "The accounts that a user follows", sign_in="optional")
def following_page(
    node: ReadNode, web: Web, request: Request, rows: Reader, viewer: int, username: str
) -> Response:
    user = user_named(node, rows, viewer, username)
    return relation_page(node, web, request, rows, user, "following", listings.following, "people")


def relation_page(
    node: ReadNode,
    web: Web,
    request: Request,
    rows: Reader,
    user: UserView,
    relation: str,
    page_of: PageOf,
    kind: str,
) -> Response:
    t = web.words(request)
    cursors, after = list_of(node, request, f"{relation}/{user.id}", int)
    try:
        page = page_of(rows, int(user.id), request.viewer, after, PAGE_LIMIT, node.avatar_url)
    except Refused as refusal:
        if refusal.code != "forbidden":
            raise
        name = f"@{user.username}"
        return web.message(
            request, t("private_account"), t("private_people"), 403, f"/{name}", name, rows=rows
        )
    name = user.display_name or user.username
    heading = t("followers_of", name=name) if relation == "followers" else t("following_of", name=name)
    source = f"/v1/users/{user.id}/{relation}"
    return people_page(web, request, rows, page, cursors, source, heading, kind=kind)


async def _resolve_name(node: ReadNode, request: Request) -> None:
    await resolve_handle(node, request, request.query.get("name", ""))


@routes.add("GET", "/people", "The directory", sign_in="optional", before=_resolve_name)
def directory_page(node: ReadNode, web: Web, request: Request, rows: Reader, viewer: int) -> Response:
    search = request.query.get("name", "").strip()[:SEARCH_MAX]
    cursors, after = list_of(node, request, list_name(search), int)
    page = find_people(node, rows, viewer, search, after, PAGE_LIMIT)
    t = web.words(request)
    source = f"/v1/users?name={quote(search, safe='')}" if search else "/v1/users"
    return people_page(
        web, request, rows, page, cursors, source, t("people"), t("people_lead"), "directory", search
    )


@routes.add("GET", "/notifications", "Notifications")
def notifications_page(node: ReadNode, web: Web, request: Request, rows: Reader, viewer: int) -> Response:
    cursors, after = list_of(node, request, LIST, int)
    renderer = node.get(Renderer)
    entries, last = find_entries(rows, renderer, viewer, after, PAGE_LIMIT)
    return web.page(
        request, "notifications.html", rows=rows, notifications=entries, cursor=cursors.next(last)
    )


@routes.add("GET", "/requests", "Follow requests")
def requests_page(node: ReadNode, web: Web, request: Request, rows: Reader, viewer: int) -> Response:
    cursors, after = list_of(node, request, "follow-requests", int)
    page = listings.follow_requests(rows, viewer, after, PAGE_LIMIT, node.avatar_url)
    t, source = web.words(request), "/v1/follow-requests"
    return people_page(
        web, request, rows, page, cursors, source, t("requests"), t("requests_lead"), "requests"
    )


@routes.add("GET", "/blocks", "Blocked users")
def blocks_page(node: ReadNode, web: Web, request: Request, rows: Reader, viewer: int) -> Response:
    cursors, after = list_of(node, request, "blocks", int)
    page = listings.blocks(rows, viewer, after, PAGE_LIMIT, node.avatar_url)
    t = web.words(request)
    return people_page(
        web, request, rows, page, cursors, "/v1/blocks", t("blocks"), t("blocks_lead"), "blocks"
    )


def people_page(
    web: Web,
    request: Request,
    rows: Reader,
    page: PeoplePage,
    cursors: ListCursors,
    source: str,
    heading: str,
    lead: str = "",
    kind: str = "people",
    search: str = "",
) -> Response:
    """Return a list of users. Its script loads more from the API path `source`."""
    return web.page(
        request, "people.html", rows=rows, users=page.users, cursor=cursors.next(page.after), list=source,
        heading=heading, lead=lead, kind=kind, words=search,
        indexable=kind == "directory" and web.is_indexable(request, page.users, rows),
    )  # fmt: skip


# --- the user's own pages ------------------------------------------------------------------------------
@routes.add("GET", "/settings", "Profile, password and preferences")
def settings_page(node: ReadNode, web: Web, request: Request, rows: Reader, viewer: int) -> Response:
    me = people.user_view(rows, viewer, viewer, node.avatar_url)
    bytes_max = node.settings.media.photo_bytes_max
    decides = is_moderator(request.signed)
    return web.page(
        request, "settings.html", rows=rows, me=me, photo_bytes_max=bytes_max,
        languages=web.pages.catalogue.names(),
        chosen=usual_choices(rows, viewer), website=account_choices(rows, viewer).website,
        has_password=has_password(rows, viewer), needs_provider=needs_provider(node, viewer),
        deletion_needs_password=needs_password(rows, viewer),
        applicants=waiting_account_commands.count_undecided(rows, node.partitions) if decides else 0,
    )  # fmt: skip


# --- reading -------------------------------------------------------------------------------------------


def absolute(base: str, url: str | None) -> str | None:
    return base + url if url is not None and url.startswith("/") else url
