"""Posts: photos and albums, a user's grid, and the feed."""

from collections.abc import Iterator, Sequence
from typing import Annotated, Final

import msgspec
import trio

from cluster.clock import now_ms
from cluster.partition.commands import Refused
from node.database import Retry
from node.feeds.rendering import MediaUrls, PostView
from node.http.consistency import add_token
from node.http.feed_orders import RANKED, Order, newest_page, ranked_page
from node.http.idempotency import IdempotencyKeys
from node.http.mentioned import with_mentions
from node.http.pagination import PAGE_LIMIT, ListCursors, PageQuery
from node.http.photo_form import PHOTO_FORM, options_of, receive_photo
from node.http.post_options import PostOptions, choices_of, require_choices
from node.http.problems import Problem
from node.http.publishing import count_use, review_of
from node.http.request import JSON, Request, Response, empty, render
from node.http.routes import Routes
from node.http.uploads import declared_upload, promise_url, upload_lifetime_ms, wait_for_variants
from node.media.uploads import Received
from node.services import ReadServices, Services
from node.social import decisions, post_pages, posts, removals
from node.social import media as media_rows
from node.social.hashtags import hashtags
from node.social.keys import UserKey
from node.social.media import ALT_MAX
from node.social.newcomers import POSTS
from node.social.people import rfc3339
from node.social.post_pages import GridCursor, SeenPost
from node.social.records import USERS
from node.social.uploads import Promised
from storage.ids import IdError, parse_id, partition_of
from storage.rows import Reader

FEED_LIMIT: Final = 10  # posts of a page, if the request does not say otherwise
DELETED: Final = ("not_found",)  # for a retry, if the post has been deleted since
CHECKED: Final = ("text_not_allowed", "new_account_limit")

Caption = Annotated[str, msgspec.Meta(max_length=posts.CAPTION_MAX)]
Location = Annotated[str, msgspec.Meta(max_length=posts.LOCATION_MAX)]
Alt = Annotated[str, msgspec.Meta(max_length=ALT_MAX)]

routes = Routes("posts")


class NewPost(PostOptions, frozen=True):
    """A post with one photo that is uploaded next (`content_type`, `size`, `alt`), or an album
    (`media_ids`)."""

    caption: Caption = ""
    location: Location = ""
    alt: Alt = ""
    content_type: str | None = None
    size: int | None = None
    media_ids: Annotated[list[str], msgspec.Meta(max_length=posts.ALBUM_MAX)] | None = None


class PostChange(PostOptions, frozen=True):
    """`media_ids` are all photos of the post, in their new order."""

    caption: Caption | None = None
    location: Location | None = None
    alts: Annotated[dict[str, Alt], msgspec.Meta(max_length=posts.ALBUM_MAX)] | None = None
    media_ids: Annotated[list[str], msgspec.Meta(max_length=posts.ALBUM_MAX)] | None = None


class PromisedPost(msgspec.Struct, frozen=True):
    post_id: str
    upload_url: str
    expires_at: str
    upload_status: str


class Photo(msgspec.Struct, frozen=True):
    photo_id: str
    urls: MediaUrls | None
    post: PostView


class PostList(msgspec.Struct, frozen=True):
    posts: tuple[PostView, ...]
    next_cursor: str | None


class FeedQuery(PageQuery, frozen=True):
    order: Order = "newest"


class Photos(msgspec.Struct, frozen=True):
    photos: tuple[PostView, ...]
    next_cursor: str | None


# --- new posts -----------------------------------------------------------------------------------------
@routes.add(
    "POST", "/v1/photos", "Post a photo", upload="multipart/form-data", form=PHOTO_FORM,
    form_required=("photo",), answers={201: Photo}, limit="uploads",
    problems=("malformed_form", "unknown_field", "invalid_field", *CHECKED, *DELETED), idempotent_by_key=True,
    publishes=True,
)  # fmt: skip
async def post_photo(services: Services, request: Request, idempotency: IdempotencyKeys) -> Response:
    received, fields = await receive_photo(services, request)
    body = received.hash + msgspec.msgpack.encode(sorted(fields.items()))
    try:
        async with idempotency.once(request, body) as retry:
            created = await create_photo(services, request, received, fields, retry)
    finally:
        received.staged.abandon()
    await wait_for_variants(services, created.media[0])
    post = await own_post(services, request.viewer, created.post)
    return render(Photo(post.id, post.media[0].urls, post), 201)


async def create_photo(
    services: Services, request: Request, received: Received, fields: dict[str, str], retry: Retry | None
) -> posts.Created:
    author = request.viewer
    caption, location, alt = (fields.get(name, "") for name in ("caption", "location", "alt"))
    choices = with_mentions(services, choices_of(services, options_of(fields)), caption)
    review = review_of(services, caption, location, alt)
    await count_use(services, author, retry, POSTS, (caption,))
    stored = await services.upload_receiver.store(received, author)
    assert received.type is not None
    command = posts.CreatePhoto(
        author, caption, location, hashtags(caption), alt,
        stored.hash, received.type.mime, stored.size, stored.media, choices, review,
    )  # fmt: skip
    limited, step = services.upload_receiver.quota.limited(author, command), type(command).__name__
    done = await services.database.do(
        partition_of(author), limited, posts.Created, by=author, retry=retry, step=step
    )
    add_token(request, done)
    return done.result


@routes.add(
    "POST", "/v1/posts", "Create a post: for a photo that is uploaded next, or from uploaded media",
    body=NewPost, answers={201: PostView | PromisedPost}, limit="uploads",
    problems=("invalid_field", "conflict", "too_large", "unsupported_media", *CHECKED, *DELETED),
    idempotent_by_key=True, publishes=True,
)  # fmt: skip
async def create_post(
    services: Services, request: Request, idempotency: IdempotencyKeys, body: NewPost
) -> Response:
    async with idempotency.once(request, msgspec.json.encode(body)) as retry:
        if body.media_ids is not None:
            return render(await create_album(services, request, body, body.media_ids, retry), 201)
        return render(await promise_post(services, request, body, retry), 201)


async def create_album(
    services: Services, request: Request, wanted: NewPost, media_ids: list[str], retry: Retry | None
) -> PostView:
    if wanted.content_type is not None or wanted.size is not None or wanted.alt:
        raise Problem("invalid_field", "media_ids: leave out content_type, size and alt; media have theirs")
    author = request.viewer
    media = tuple(checked_id("media_ids", text) for text in media_ids)
    choices = with_mentions(services, choices_of(services, wanted), wanted.caption)
    review = review_of(services, wanted.caption, wanted.location)
    command = posts.CreatePost(
        author, wanted.caption, wanted.location, hashtags(wanted.caption), media, choices, review
    )
    await count_use(services, author, retry, POSTS, (wanted.caption,))
    done = await services.database.do(partition_of(author), command, posts.Created, by=author, retry=retry)
    add_token(request, done)
    return await own_post(services, author, done.result.post)


async def promise_post(
    services: Services, request: Request, wanted: NewPost, retry: Retry | None
) -> PromisedPost:
    author = request.viewer
    content_type, size = declared_upload(services, wanted.content_type, wanted.size)
    command = posts.PromisePost(
        author, wanted.caption, wanted.location, hashtags(wanted.caption), wanted.alt, content_type, size,
        upload_lifetime_ms(services), with_mentions(services, choices_of(services, wanted), wanted.caption),
        review_of(services, wanted.caption, wanted.location, wanted.alt),
    )  # fmt: skip
    await count_use(services, author, retry, POSTS, (wanted.caption,))
    done = await services.database.do(partition_of(author), command, Promised, by=author, retry=retry)
    add_token(request, done)
    promise = promise_url(services, author, done.result, content_type, size)
    return PromisedPost(str(done.result.post), promise.upload_url, promise.expires_at, "pending")


# --- one post ------------------------------------------------------------------------------------------
@routes.add(
    "GET", "/v1/posts/<id:post_id>", "A post", answers={200: PostView}, sign_in="optional",
    problems=("not_found", "removed"),
)  # fmt: skip
def post(services: ReadServices, rows: Reader, viewer: int, post_id: int) -> Response:
    try:
        return render(view_post(services, rows, viewer, post_pages.post_page(rows, post_id, viewer)))
    except Refused:
        detail = why_removed(rows, viewer, post_id)
        if not detail:
            raise
        raise Problem("removed", detail) from None


def why_removed(rows: Reader, viewer: int, post_id: int) -> str:
    """When and why moderators removed the viewer's own post; empty if they did not."""
    removal = removals.removal_of(rows, viewer, post_id) or decisions.removal_of(rows, viewer, post_id)
    if removal is None:
        return ""
    return f"an admin removed this post on {rfc3339(removal.at_ms)}: {removal.reason}"


@routes.add(
    "PATCH", "/v1/posts/<id:post_id>", "Change a post: its texts, photos and options, or publish a draft",
    body=PostChange, answers={200: PostView},
    problems=("not_found", "forbidden", "invalid_field", "conflict", *CHECKED), publishes=True,
)  # fmt: skip
async def edit_post(
    services: Services, request: Request, viewer: int, body: PostChange, post_id: int
) -> Response:
    alts = sorted((checked_id("alts", key), alt) for key, alt in (body.alts or {}).items())
    tags = hashtags(body.caption) if body.caption is not None else ()
    media = None
    if body.media_ids is not None:
        require_choices(services)
        media = tuple(checked_id("media_ids", text) for text in body.media_ids)
        await wait_for_media(services, viewer, media)
    command = posts.EditPost(
        viewer, post_id, body.caption, tags, body.location, tuple(alts), media,
        with_mentions(services, choices_of(services, body), body.caption),
        review_of(services, body.caption, body.location, *dict(alts).values()),
    )  # fmt: skip
    await count_use(services, viewer, None, "", (body.caption,))
    add_token(request, await services.database.do(partition_of(post_id), command))
    return render(await own_post(services, viewer, post_id))


async def wait_for_media(services: Services, owner: int, media: Sequence[int]) -> None:
    """Wait briefly for new photos, because a published post only shows processed ones."""
    with services.database.read() as rows:
        found = [(one, media_rows.get(rows, owner, one)) for one in media]
    async with trio.open_nursery() as nursery:
        for one, row in found:
            if row is not None and row.state == media_rows.STORED:
                nursery.start_soon(wait_for_variants, services, one)


@routes.add(
    "DELETE", "/v1/posts/<id:post_id>", "Delete a post", answers={204: None},
    problems=("not_found", "forbidden"),
)  # fmt: skip
async def delete_post(services: Services, request: Request, viewer: int, post_id: int) -> Response:
    command = posts.DeletePost(viewer, post_id)
    add_token(request, await services.database.do(partition_of(post_id), command, grows=False))
    return empty()


# --- lists of posts ------------------------------------------------------------------------------------
@routes.add(
    "GET", "/v1/drafts", "Your drafts and scheduled posts, newest first", query=PageQuery,
    answers={200: PostList}, problems=("invalid_cursor",),
)  # fmt: skip
def drafts(services: ReadServices, rows: Reader, viewer: int, query: PageQuery) -> Response:
    cursors = ListCursors(services.cursors, "drafts", viewer)
    after = cursors.position(query.cursor, int)
    page = post_pages.drafts_page(rows, viewer, after, query.limit or PAGE_LIMIT)
    return render(PostList(tuple(view_posts(services, rows, viewer, page.posts)), cursors.next(page.after)))


@routes.add(
    "GET", "/v1/users/<id:user_id>/photos", "A user's posts, the latest first by their dates",
    query=PageQuery, answers={200: Photos}, sign_in="optional",
    problems=("not_found", "forbidden", "invalid_cursor"),
)  # fmt: skip
def grid(services: ReadServices, rows: Reader, viewer: int, query: PageQuery, user_id: int) -> Response:
    cursors = ListCursors(services.cursors, f"photos/{user_id}", viewer)
    after = cursors.position(query.cursor, GridCursor)
    page = post_pages.grid_page(rows, user_id, viewer, after, query.limit or PAGE_LIMIT)
    photos = tuple(view_posts(services, rows, viewer, page.posts))
    return render(Photos(photos, cursors.next(page.after)))


@routes.add(
    "GET", "/v1/feed", "The signed-in user's feed, newest first, or ranked", query=FeedQuery,
    answers={200: PostList}, problems=("invalid_cursor",),
)  # fmt: skip
def feed(services: ReadServices, rows: Reader, viewer: int, query: FeedQuery) -> Response:
    limit = query.limit or FEED_LIMIT
    if query.order == RANKED:
        page, cursor = ranked_page(services, rows, viewer, query.cursor, limit)
    else:
        page, cursor = newest_page(services, rows, viewer, query.cursor, limit)
    end = b"null" if cursor is None else b'"' + cursor.encode() + b'"'
    # The posts are JSON already, most of it from a cache, so the page is joined and not encoded.
    body = b"".join((b'{"posts":', page.posts, b',"next_cursor":', end, b"}"))
    return Response(200, body, [("Content-Type", JSON)])


# --- rendering -----------------------------------------------------------------------------------------
async def own_post(services: Services, author: int, post_id: int) -> PostView:
    """The author's post as it is after a write."""
    await services.database.require_visible(partition_of(post_id))
    with services.database.read() as rows:
        return view_post(services, rows, author, post_pages.post_page(rows, post_id, author))


def view_post(services: ReadServices, rows: Reader, viewer: int, seen: SeenPost) -> PostView:
    return next(view_posts(services, rows, viewer, [seen]))


def view_posts(
    services: ReadServices, rows: Reader, viewer: int, seen: Sequence[SeenPost]
) -> Iterator[PostView]:
    authors = USERS.get_many(rows, {UserKey(one.post.author) for one in seen})
    for one in seen:
        author = authors[UserKey(one.post.author)]
        yield services.feeds.renderer.view(one.id, one.post, author, viewer, one.liked, now_ms())


def checked_id(field: str, text: str) -> int:
    """The id in a field of the body. Raises Problem invalid_field."""
    try:
        return parse_id(text)
    except IdError as error:
        raise Problem("invalid_field", f"{field}: {error}") from None
