"""The trash as the API and the pages show it."""

from collections.abc import Sequence
from typing import Final, Literal

import msgspec

from cluster.clock import now_ms
from cluster.row_cache.read_ahead import first_rows
from node.features.album_access.rows import Album
from node.features.album_access.tree_rows import trashed_below
from node.features.albums.reads import find_cover
from node.features.albums.views import AlbumPhotoFile
from node.features.posts.views import Renderer
from node.features.trash.actions import Done, Result, items_of
from node.features.trash.commands import Item, Outcome
from node.features.trash.photo_commands import find_return
from node.features.trash.reads import Trashed, trashed_items
from node.runtime.node import ReadNode
from node.runtime.site_settings import DAY_MS
from node.social.keys import MediaKey, PostKey
from node.social.people import rfc3339
from node.social.post_kinds import is_album_only, kind_of
from node.social.post_states import is_draft
from node.social.records import MEDIA, POSTS, VARIANTS, Post
from node.social.trash_rows import whole_total
from storage.ids import partition_of, time_of
from storage.rows import Reader

LIST_NAME: Final = "trash"


class TrashedView(msgspec.Struct, frozen=True):
    id: str  # of the album, or else of the post
    kind: Literal["post", "upload", "album"]
    title: str  # of a post, its caption
    trashed_at: str
    expires_at: str
    days_left: int  # rounded up
    bytes: int  # that deleting it frees; of an album, only the guests' photos that wait
    photo_count: int
    files: tuple[AlbumPhotoFile, ...]  # of its first photo or its cover: 320, 640 and 1080 pixels
    alt: str = ""
    sensitive: bool = False
    draft: bool = False  # it returns as a draft, with its time if that is still to come
    album_count: int = 0  # the albums that were trashed with this one, and return with it
    returns_to_post_id: str | None = None  # Restoring it now puts its photo back into that post.
    name: str = ""  # of the uploaded file of a post's first photo


class TrashList(msgspec.Struct, frozen=True):
    items: tuple[TrashedView, ...]
    next_cursor: str | None
    days: int  # for which this site keeps them
    count: int  # of the whole trash, like `bytes`
    bytes: int


class TrashProblem(msgspec.Struct, frozen=True):
    code: str
    detail: str


class TrashAnswer(msgspec.Struct, frozen=True):
    id: str
    status: Done | Literal["failed"]
    problem: TrashProblem | None = None


class TrashAnswers(msgspec.Struct, frozen=True):
    """An answer for each item, in the order of the request."""

    posts: tuple[TrashAnswer, ...]
    albums: tuple[TrashAnswer, ...]
    failed: int  # how many of them have a problem


def trash_page(
    node: ReadNode, rows: Reader, user: int, after: int | None, limit: int
) -> tuple[TrashList, int | None]:
    """Return a page without its cursor, and where the next one begins."""
    days, total = node.site.view().trash_days, whole_total(rows, user)
    items = first_rows(trashed_items(rows, user, after), limit + 1)
    views = tuple(_view(node, rows, user, item, days) for item in items[:limit])
    page = TrashList(views, None, days, total.posts + total.albums, total.size)
    return page, items[limit - 1].stamp if items[limit:] else None


def _view(node: ReadNode, rows: Reader, user: int, item: Trashed, days: int) -> TrashedView:
    row, renderer, now = item.row, node.get(Renderer), now_ms()
    if isinstance(row, Album):
        cover = find_cover(rows, (item.id, row), user)
        post, medium = (cover.shown.post, cover.shown.medium) if cover and cover.shown else (None, None)
    else:
        post, medium = row, row.media[0]
    files = tuple(
        AlbumPhotoFile(
            size.width, size.height, renderer.file_url(size.webp, "webp", user, True, now),
            renderer.file_url(size.jpeg, "jpeg", user, True, now),
        )
        for size in (medium.variants[VARIANTS.index("small") :] if medium else ())
    )  # fmt: skip
    expires_ms = time_of(item.stamp) + item.delay_ms + days * DAY_MS
    found = None if isinstance(row, Album) else find_return(rows, item.id, row)
    stored = None if isinstance(row, Album) else MEDIA.get(rows, MediaKey(row.author, row.media[0].media))
    return TrashedView(
        id=str(item.id),
        kind="album" if isinstance(row, Album) else "upload" if is_album_only(row) else "post",
        title=row.title if isinstance(row, Album) else row.caption,
        trashed_at=rfc3339(time_of(item.stamp)),
        expires_at=rfc3339(expires_ms),
        days_left=min(days, max(0, -((now - expires_ms) // DAY_MS))),
        bytes=item.size,
        photo_count=row.photos if isinstance(row, Album) else len(row.media),
        files=files,
        alt=medium.alt if medium else "",
        sensitive=bool(post and post.more and post.more.sensitive),
        draft=not isinstance(row, Album) and is_draft(row),
        album_count=sum(1 for _ in trashed_below(rows, item.id)) if isinstance(row, Album) else 0,
        returns_to_post_id=str(found[0].post) if found else None,
        name=stored.more.name if stored and stored.more else "",
    )


def own_entries(node: ReadNode, rows: Reader, user: int, items: Sequence[Item]) -> list[Item]:
    """Return the user's contest entries among the items. They have no trash."""
    return items_of(
        key.post
        for key, post in _posts(node, rows, items).items()
        if post.author == user and kind_of(rows, key.post, post) == "entry"
    )


def has_draft(node: ReadNode, rows: Reader, items: Sequence[Item]) -> bool:
    return any(map(is_draft, _posts(node, rows, items).values()))


def _posts(node: ReadNode, rows: Reader, items: Sequence[Item]) -> dict[PostKey, Post]:
    post_ids = (item.id for item in items if not item.is_album and partition_of(item.id) < node.partitions)
    return POSTS.get_many(rows, [PostKey(post_id) for post_id in post_ids])


def view_answers(result: Result) -> TrashAnswers:
    def answer(outcome: Outcome) -> TrashAnswer:
        if outcome.code:
            return TrashAnswer(str(outcome.item.id), "failed", TrashProblem(outcome.code, outcome.detail))
        return TrashAnswer(str(outcome.item.id), result.done)

    return TrashAnswers(
        posts=tuple(answer(outcome) for outcome in result.outcomes if not outcome.item.is_album),
        albums=tuple(answer(outcome) for outcome in result.outcomes if outcome.item.is_album),
        failed=sum(bool(outcome.code) for outcome in result.outcomes),
    )
