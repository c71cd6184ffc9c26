"""Posts: photos and albums, drafts, and a user's grid."""

from typing import Annotated, Final

import msgspec

from node.features.checks.publishing import CHECKED
from node.features.media.actions import wait_for_variants
from node.features.media.views import FileName, promise_url
from node.features.posts import actions, reads
from node.features.posts import commands as posts
from node.features.posts.compact import CompactPhotos, CompactPosts, FormQuery
from node.features.posts.field_types import Alt, Caption, Location
from node.features.posts.fields import PostOptions, choices_of
from node.features.posts.photo_form import PHOTO_FORM, options_of, receive_photo
from node.features.posts.reads import GridCursor, year_cursor
from node.features.posts.text_actions import choose_file_texts
from node.features.posts.viewing import render_grid, view_post, view_posts
from node.features.posts.views import MediaUrls, PostList, PostView, post_array
from node.http.callers import caller_of
from node.http.idempotency import IdempotencyKeys
from node.http.pagination import Page, PageQuery
from node.http.problems import checked_id
from node.http.remote_opening import open_user
from node.http.request import Request, Response, empty, render
from node.http.routes import Routes
from node.http.years import Year
from node.runtime.caller import Caller
from node.runtime.node import Node, ReadNode
from node.runtime.problems import Problem
from storage.ids import partition_of
from storage.rows import Reader

DELETED: Final = ("not_found",)  # for a retry, if the post has been deleted since


routes = Routes("posts")


class NewPost(PostOptions, frozen=True):
    """A post with one photo that is uploaded next (`content_type`, `size`, `alt`), or an album
    (`media_ids`)."""

    caption: Caption = ""
    location: Location = ""
    alt: Alt = ""
    content_type: str | None = None
    size: int | None = None
    name: FileName = ""  # of the file that is uploaded next; only you see it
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


class PostsQuery(FormQuery, frozen=True):
    year: Year | None = None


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
    fingerprint = received.hash + msgspec.msgpack.encode(sorted(fields.items()))
    caption, location, alt = (fields.get(name, "") for name in ("caption", "location", "alt"))
    try:
        options = options_of(fields)
        async with idempotency.once(request, fingerprint) as retry:
            created = await actions.publish_photo(
                caller_of(node, request, retry), received, caption=caption, location=location, alt=alt,
                choices=choices_of(options), file_texts=options.file_texts,
            )  # fmt: skip
    finally:
        received.staged.abandon()
    await wait_for_variants(node, created.media[0])
    post = await own_post(node, request.viewer, created.post)
    return render(Photo(post.id, post.media[0].urls, post), 201)


@routes.add(
    "POST", "/v1/posts", "Create a post: for a photo that is uploaded next, or from uploaded media",
    body=NewPost, answers={201: PostView | PromisedPost}, limit="uploads",
    problems=("invalid_field", "conflict", "too_large", "unsupported_media", *CHECKED, *DELETED),
    idempotent_by_key=True, publishes=True,
)  # fmt: skip
async def create_post(caller: Caller, body: NewPost) -> Response:
    if body.media_ids is not None:
        if body.content_type is not None or body.size is not None or body.alt:
            raise Problem(
                "invalid_field", "media_ids: leave out content_type, size and alt; media have theirs"
            )
        media = [checked_id("media_ids", text) for text in body.media_ids]
        created = await actions.publish_media(
            caller,
            media,
            caption=body.caption,
            location=body.location,
            choices=choices_of(body),
            file_texts=body.file_texts,
        )
        return render(await own_post(caller.node, caller.user, created.post), 201)
    if body.content_type is None or body.size is None:
        raise Problem("invalid_field", "want content_type and size, or media_ids")
    promise = await actions.promise_post(
        caller, body.content_type, body.size, caption=body.caption, location=body.location, alt=body.alt,
        choices=choices_of(body), name=body.name, file_texts=body.file_texts,
    )  # fmt: skip
    upload = promise_url(caller.node, caller.user, *promise)
    return render(
        PromisedPost(str(promise.promised.post), upload.upload_url, upload.expires_at, "pending"), 201
    )


# --- one post ------------------------------------------------------------------------------------------


@routes.add(
    "PATCH", "/v1/posts/<id:post_id>",
    "Change a post's texts, photos and options, or publish a draft; photos that lose their last use go into "
    "the trash, or are deleted for good on a site without one",
    body=PostChange, answers={200: PostView},
    problems=("not_found", "forbidden", "invalid_field", "conflict", "edit_locked", *CHECKED), publishes=True,
)  # fmt: skip
async def edit_post(caller: Caller, body: PostChange, post_id: int) -> Response:
    alts = {checked_id("alts", key): alt for key, alt in (body.alts or {}).items()}
    media = None if body.media_ids is None else [checked_id("media_ids", text) for text in body.media_ids]
    await actions.edit_post(
        caller, post_id, caption=body.caption, location=body.location, alts=alts, media=media,
        choices=choices_of(body),
    )  # fmt: skip
    if body.file_texts is not None:
        await choose_file_texts(caller, post_id, body.file_texts)
    return render(await own_post(caller.node, caller.user, post_id))


@routes.add(
    "DELETE", "/v1/posts/<id:post_id>", "Delete a post for good, with the photos that only it uses",
    answers={204: None}, problems=("not_found", "forbidden"),
)  # fmt: skip
async def delete_post(caller: Caller, post_id: int) -> Response:
    await actions.delete_post(caller, post_id)
    return empty()


# --- lists of posts ------------------------------------------------------------------------------------
@routes.add(
    "GET", "/v1/drafts", "Your drafts and scheduled posts, newest first", query=PageQuery,
    answers={200: PostList}, problems=("invalid_cursor",),
)  # fmt: skip
def drafts(node: ReadNode, rows: Reader, viewer: int, page: Page) -> Response:
    listed = reads.drafts_page(rows, viewer, page.open("drafts", int), page.limit)
    return render(PostList(tuple(view_posts(node, rows, viewer, listed.posts)), page.seal(listed.after)))


@routes.add(
    "GET", "/v1/users/<id:user_id>/photos", "A user's posts, the latest first by their dates",
    query=PostsQuery, answers={200: Photos | CompactPhotos}, sign_in="optional",
    problems=("not_found", "forbidden", "invalid_cursor"), before=open_user,
)  # fmt: skip
def grid(node: ReadNode, rows: Reader, viewer: int, query: PostsQuery, page: Page, user_id: int) -> Response:
    after = page.open(f"photos/{user_id}", GridCursor) or year_cursor(query.year)
    posts, following = render_grid(node, rows, user_id, viewer, after, page.limit)
    array = node.get(CompactPosts).array(posts, viewer) if query.form == "compact" else post_array(posts)
    return render({"photos": msgspec.Raw(array), "next_cursor": page.seal(following)})


# --- rendering -----------------------------------------------------------------------------------------
async def own_post(node: Node, author: int, post_id: int) -> PostView:
    """Return the author's post as it is after a write."""
    await node.database.require_visible(partition_of(post_id))
    with node.database.read() as rows:
        return view_post(node, rows, author, reads.post_page(rows, post_id, author))
