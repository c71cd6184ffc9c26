"""Saved posts and collections as the API and the pages show them."""

from typing import Final

import msgspec

from cluster.clock import now_ms
from node.features.feeds.reader import Feeds
from node.features.saved.reads import count_hidden, places
from node.features.saved.rows import collections_of
from node.runtime.node import ReadNode
from storage.rows import Reader

READ_MAX: Final = 1000  # saved posts read for one page; then it ends short, with a cursor


class SavedState(msgspec.Struct, frozen=True):
    post_id: str
    collection_id: str | None


class SavedStates(msgspec.Struct, frozen=True):
    saved: tuple[SavedState, ...]  # those of the posts that the user has saved


class CollectionView(msgspec.Struct, frozen=True):
    id: str
    name: str
    post_count: int


class CollectionList(msgspec.Struct, frozen=True):
    saved_count: int  # all saved posts, also those in no collection
    collections: tuple[CollectionView, ...]


def list_name(collection: int) -> str:
    return f"saved/{collection}"


def saved_page(
    node: ReadNode, rows: Reader, viewer: int, collection: int, after: int | None, limit: int
) -> tuple[list[bytes], int | None]:
    """Up to `limit` posts that the user may still see, as JSON, and the place after which the next page
    begins."""
    shown: list[bytes] = []
    last = after
    for count, (place, post) in enumerate(places(rows, viewer, collection, after)):
        if len(shown) == limit or count == READ_MAX:
            return shown, last
        shown += node.get(Feeds).visible(rows, viewer, [post], now_ms())
        last = place
    return shown, None


def view_collections(node: ReadNode, rows: Reader, viewer: int) -> CollectionList:
    """Count the posts that the user still sees. Beyond the last READ_MAX, all count."""
    saved = collections_of(rows, viewer)
    hidden = node.hot.values_for(rows).get(
        rows, ("hidden saved posts", viewer), lambda rows: count_hidden(rows, viewer, READ_MAX)
    )
    views = tuple(
        CollectionView(str(collection.id), collection.name, collection.posts - hidden[collection.id])
        for collection in saved.collections
    )
    return CollectionList(saved.saved - hidden.total(), views)
