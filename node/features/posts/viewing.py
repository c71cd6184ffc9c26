"""Posts as one viewer sees them, with the checks of access."""

from collections.abc import Iterator, Sequence
from typing import Any

import msgspec

from cluster.clock import now_ms
from node.features.accounts import mention_reads
from node.features.album_access.reads import find_for_guests, find_open_post, in_albums
from node.features.posts.count_reads import seen_counts
from node.features.posts.reads import GridCursor, SeenPost, grid_page, post_page
from node.features.posts.reply_photos import FileUrl
from node.features.posts.views import PostAlbum, PostView, Renderer
from node.features.video import support as video_support
from node.runtime.node import Node, ReadNode
from node.social import visibility
from node.social.custody import holder_of
from node.social.keys import PostKey, UserKey
from node.social.media import signed_until
from node.social.people import short_users
from node.social.records import USERS, VARIANTS, Post, PostMedia
from node.social.visibility import GUESTS, find_story, is_custodian
from storage.rows import Reader


def view_post(node: ReadNode, rows: Reader, viewer: int, seen: SeenPost) -> PostView:
    return next(view_posts(node, rows, viewer, [seen]))


def view_posts(node: ReadNode, rows: Reader, viewer: int, seen: Sequence[SeenPost]) -> Iterator[PostView]:
    authors = USERS.get_many(rows, {UserKey(entry.post.author) for entry in seen})
    for entry in seen:
        author = authors[UserKey(entry.post.author)]
        view = node.get(Renderer).view(entry.id, entry.post, author, viewer, entry.liked, now_ms())
        holder = holder_of(rows, entry.post.author) if is_custodian(author) else 0
        if holder and visibility.account_access(rows, holder, viewer).account:
            view = msgspec.structs.replace(view, user=short_users(rows, [holder], node.avatar_url)[holder])
        names = mention_reads.in_caption(rows, node.find_user, entry.id, entry.post)
        yield msgspec.structs.replace(view, unlinked_mentions=names) if names else view


def render_grid(
    node: ReadNode,
    rows: Reader,
    author_id: int,
    viewer: int,
    after: GridCursor | None,
    limit: int,
    *,
    without: tuple[int, ...] = (),
) -> tuple[list[bytes], GridCursor | None]:
    """Return the posts of `grid_page` as JSON, and where the next page begins. Posts whose ids are in
    `without` are left out, and not replaced. Raises Refused like `grid_page`."""
    now = now_ms()

    def render(rows: Reader) -> tuple[list[bytes], GridCursor | None]:
        listed = grid_page(rows, author_id, viewer, after, limit)
        posts = [seen for seen in listed.posts if seen.id not in without]
        return _render(node.get(Renderer), rows, viewer, author_id, posts, now), listed.after

    name = ("grid", author_id, viewer, after, limit, without)
    return node.hot.values_for(rows).get(
        rows, name, render, signed_until(now), lambda page: sum(map(len, page[0]))
    )


def render_post(node: ReadNode, rows: Reader, post_id: int, viewer: int) -> bytes:
    """Return the post as JSON, with its albums and `seen_counts`. Raises Refused like `post_page`."""
    now = now_ms()

    def render(rows: Reader) -> bytes:
        seen = post_page(rows, post_id, viewer)
        counts = seen_counts(rows, post_id, seen.post, viewer)
        albums = view_albums_of(rows, post_id, viewer)  # its row may have more than they show
        if albums or (counts["like_count"], counts["comment_count"]) != (seen.post.likes, seen.post.comments):
            view = msgspec.structs.replace(view_post(node, rows, viewer, seen), **counts)
            return msgspec.json.encode(msgspec.structs.replace(view, albums=albums) if albums else view)
        return _render(node.get(Renderer), rows, viewer, seen.post.author, [seen], now)[0]

    return node.hot.values_for(rows).get(rows, ("post", post_id, viewer), render, signed_until(now), len)


def view_albums_of(rows: Reader, post_id: int, viewer: int) -> tuple[PostAlbum, ...]:
    """Return the albums in which the viewer sees photos of the post."""
    return tuple(
        PostAlbum(str(album_id), album.title, str(shown.medium.media))
        for (album_id, album), shown in in_albums(rows, post_id, viewer, limit_each=1)
    )


def _render(
    renderer: Renderer, rows: Reader, viewer: int, author_id: int, posts: Sequence[SeenPost], now: int
) -> list[bytes]:
    author = renderer.authors[author_id.to_bytes(8, "big")]
    keys = [PostKey(seen.id).encode() for seen in posts]
    values = rows.get_many([author.user_key, *keys])
    if values.get(author.user_key) != author.value:
        author.update(values.get(author.user_key), renderer)
    return [
        renderer.joined(
            rows, renderer.pieces(key[-8:], key, values[key], viewer, author, now), author, seen.liked
        )
        for key, seen in zip(keys, posts, strict=True)
    ]


def find_photo(node: Node, post_id: int, media_id: int, viewer: int) -> tuple[Post, PostMedia, bool] | None:
    """Return a post or story that the viewer may see, its processed photo, and whether it is public."""
    with node.database.read() as rows:
        post = find_open_post(rows, post_id, viewer) or find_story(rows, post_id, viewer, now_ms())
        if post is None and viewer == GUESTS:
            post = find_for_guests(rows, post_id, media_id, now_ms())
        author = USERS.get(rows, UserKey(post.author)) if post else None
    if post is None or author is None:
        return None
    is_public = visibility.is_public(post, author)
    for entry in post.media:
        if entry.media == media_id and len(entry.variants) == len(VARIANTS):
            return post, entry, is_public
    return None


def bytes_max(node: ReadNode) -> dict[str, Any]:
    """Return the sizes of the largest photo and video that can be selected; 0 if the node accepts no
    videos."""
    media = node.settings.media
    video = 0 if video_support.missing() else media.video_bytes_max
    return {"photo_bytes_max": media.photo_bytes_max, "video_bytes_max": video}


def signed_urls(node: ReadNode) -> FileUrl:
    return lambda blob, extension, viewer: node.get(Renderer).file_url(
        blob, extension, viewer, True, now_ms()
    )
