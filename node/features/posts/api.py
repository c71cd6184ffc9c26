"""Posts: photos and albums, a user's grid, and the feed."""

from collections.abc import Sequence
from typing import Annotated, Final

import msgspec
import trio

from node.blobs.receiver import Received, UploadReceiver
from node.features.checks.publishing import CHECKED, count_use, screen_text
from node.features.media.upload_commands import Promised
from node.features.media.uploads_api import (
    declared_upload,
    promise_url,
    upload_lifetime_ms,
    wait_for_variants,
)
from node.features.posts import commands as posts
from node.features.posts import reads as post_pages
from node.features.posts.mentioned import with_mentions
from node.features.posts.options_api import PostOptions, choices_of
from node.features.posts.photo_form import PHOTO_FORM, options_of, receive_photo
from node.features.posts.reads import GridCursor
from node.features.posts.viewing import view_post, view_posts
from node.features.posts.views import MediaUrls, PostList, PostView
from node.http.consistency import add_token
from node.http.idempotency import IdempotencyKeys
from node.http.pagination import PAGE_LIMIT, ListCursors, PageQuery
from node.http.problems import checked_id
from node.http.request import Request, Response, empty, render
from node.http.routes import Routes
from node.runtime.database import Retry
from node.runtime.node import Node, ReadNode
from node.runtime.problems import Problem
from node.social import media as media_rows
from node.social.hashtags import hashtags
from node.social.media import ALT_MAX
from node.social.newcomers import POSTS
from storage.ids import partition_of
from storage.rows import Reader

DELETED: Final = ("not_found",)  # for a retry, if the post has been deleted since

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
async def post_photo(node: Node, request: Request, idempotency: IdempotencyKeys) -> Response:
    received, fields = await receive_photo(node, request)
    body = received.hash + msgspec.msgpack.encode(sorted(fields.items()))
    try:
        async with idempotency.once(request, body) as retry:
            created = await create_photo(node, request, received, fields, retry)
    finally:
        received.staged.abandon()
    await wait_for_variants(node, created.media[0])
    post = await own_post(node, request.viewer, created.post)
    return render(Photo(post.id, post.media[0].urls, post), 201)


async def create_photo(
    node: Node, request: Request, received: Received, fields: dict[str, str], retry: Retry | None
) -> posts.Created:
    author = request.viewer
    caption, location, alt = (fields.get(name, "") for name in ("caption", "location", "alt"))
    choices = with_mentions(node, choices_of(node, options_of(fields)), caption)
    review = screen_text(node, caption, location, alt)
    await count_use(node, author, retry, POSTS, (caption,))
    stored = await node.get(UploadReceiver).store(received, author)
    assert received.type is not None
    command = posts.CreatePhoto(
        author, caption, location, hashtags(caption), alt,
        stored.hash, received.type.mime, stored.size, stored.media, choices, review,
    )  # fmt: skip
    limited, step = node.get(UploadReceiver).quota.limited(author, command), type(command).__name__
    done = await node.database.do(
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
async def create_post(node: Node, request: Request, idempotency: IdempotencyKeys, body: NewPost) -> Response:
    async with idempotency.once(request, msgspec.json.encode(body)) as retry:
        if body.media_ids is not None:
            return render(await create_album(node, request, body, body.media_ids, retry), 201)
        return render(await promise_post(node, request, body, retry), 201)


async def create_album(
    node: Node, request: Request, wanted: NewPost, media_ids: list[str], retry: Retry | None
) -> PostView:
    if wanted.content_type is not None or wanted.size is not None or wanted.alt:
        raise Problem("invalid_field", "media_ids: leave out content_type, size and alt; media have theirs")
    author = request.viewer
    media = tuple(checked_id("media_ids", text) for text in media_ids)
    choices = with_mentions(node, choices_of(node, wanted), wanted.caption)
    review = screen_text(node, wanted.caption, wanted.location)
    command = posts.CreatePost(
        author, wanted.caption, wanted.location, hashtags(wanted.caption), media, choices, review
    )
    await count_use(node, author, retry, POSTS, (wanted.caption,))
    done = await node.database.do(partition_of(author), command, posts.Created, by=author, retry=retry)
    add_token(request, done)
    return await own_post(node, author, done.result.post)


async def promise_post(node: Node, request: Request, wanted: NewPost, retry: Retry | None) -> PromisedPost:
    author = request.viewer
    content_type, size = declared_upload(node, wanted.content_type, wanted.size)
    command = posts.PromisePost(
        author, wanted.caption, wanted.location, hashtags(wanted.caption), wanted.alt, content_type, size,
        upload_lifetime_ms(node), with_mentions(node, choices_of(node, wanted), wanted.caption),
        screen_text(node, wanted.caption, wanted.location, wanted.alt),
    )  # fmt: skip
    await count_use(node, author, retry, POSTS, (wanted.caption,))
    done = await node.database.do(partition_of(author), command, Promised, by=author, retry=retry)
    add_token(request, done)
    promise = promise_url(node, author, done.result, content_type, size)
    return PromisedPost(str(done.result.post), promise.upload_url, promise.expires_at, "pending")


# --- one post ------------------------------------------------------------------------------------------


@routes.add(
    "PATCH", "/v1/posts/<id:post_id>", "Change a post: its texts, photos and options, or publish a draft",
    body=PostChange, answers={200: PostView},
    problems=("not_found", "forbidden", "invalid_field", "conflict", *CHECKED), publishes=True,
)  # fmt: skip
async def edit_post(node: Node, request: Request, viewer: int, body: PostChange, post_id: int) -> Response:
    alts = sorted((checked_id("alts", key), alt) for key, alt in (body.alts or {}).items())
    tags = hashtags(body.caption) if body.caption is not None else ()
    media = None
    if body.media_ids is not None:
        media = tuple(checked_id("media_ids", text) for text in body.media_ids)
        await wait_for_media(node, viewer, media)
    command = posts.EditPost(
        viewer, post_id, body.caption, tags, body.location, tuple(alts), media,
        with_mentions(node, choices_of(node, body), body.caption),
        screen_text(node, body.caption, body.location, *dict(alts).values()),
    )  # fmt: skip
    await count_use(node, viewer, None, "", (body.caption,))
    add_token(request, await node.database.do(partition_of(post_id), command))
    return render(await own_post(node, viewer, post_id))


async def wait_for_media(node: Node, owner: int, media: Sequence[int]) -> None:
    """Wait briefly for new photos, because a published post only shows processed ones."""
    with node.database.read() as rows:
        found = [(one, media_rows.get(rows, owner, one)) for one in media]
    async with trio.open_nursery() as nursery:
        for one, row in found:
            if row is not None and row.state == media_rows.STORED:
                nursery.start_soon(wait_for_variants, node, one)


@routes.add(
    "DELETE", "/v1/posts/<id:post_id>", "Delete a post", answers={204: None},
    problems=("not_found", "forbidden"),
)  # fmt: skip
async def delete_post(node: Node, request: Request, viewer: int, post_id: int) -> Response:
    command = posts.DeletePost(viewer, post_id)
    add_token(request, await node.database.do(partition_of(post_id), command, grows=False))
    return empty()


# --- lists of posts ------------------------------------------------------------------------------------
@routes.add(
    "GET", "/v1/drafts", "Your drafts and scheduled posts, newest first", query=PageQuery,
    answers={200: PostList}, problems=("invalid_cursor",),
)  # fmt: skip
def drafts(node: ReadNode, rows: Reader, viewer: int, query: PageQuery) -> Response:
    cursors = ListCursors(node.cursors, "drafts", viewer)
    after = cursors.position(query.cursor, int)
    page = post_pages.drafts_page(rows, viewer, after, query.limit or PAGE_LIMIT)
    return render(PostList(tuple(view_posts(node, rows, viewer, page.posts)), cursors.next(page.after)))


@routes.add(
    "GET", "/v1/users/<id:user_id>/photos", "A user's posts, the latest first by their dates",
    query=PageQuery, answers={200: Photos}, sign_in="optional",
    problems=("not_found", "forbidden", "invalid_cursor"),
)  # fmt: skip
def grid(node: ReadNode, rows: Reader, viewer: int, query: PageQuery, user_id: int) -> Response:
    cursors = ListCursors(node.cursors, f"photos/{user_id}", viewer)
    after = cursors.position(query.cursor, GridCursor)
    page = post_pages.grid_page(rows, user_id, viewer, after, query.limit or PAGE_LIMIT)
    photos = tuple(view_posts(node, rows, viewer, page.posts))
    return render(Photos(photos, cursors.next(page.after)))


# --- rendering -----------------------------------------------------------------------------------------
async def own_post(node: Node, author: int, post_id: int) -> PostView:
    """The author's post as it is after a write."""
    await node.database.require_visible(partition_of(post_id))
    with node.database.read() as rows:
        return view_post(node, rows, author, post_pages.post_page(rows, post_id, author))
