"""Reads what a user has saved. Callers check the access to each post."""

from collections.abc import Iterator, Sequence

from node.features.saved.rows import SAVED, SAVED_LIST, SavedKey, SavedListKey
from storage.rows import Reader


def places(rows: Reader, user: int, collection: int, after: int | None) -> Iterator[tuple[int, int]]:
    """The (place, post) of a collection or of EVERYTHING, those saved last first."""
    beyond = SavedListKey(user, collection, after) if after is not None else None
    return ((key.place, entry.post) for key, entry in SAVED_LIST.scan(rows, user, collection, beyond=beyond))


def saved_of(rows: Reader, user: int, posts: Sequence[int]) -> dict[int, int]:
    """Those of the posts that the user has saved, with their collections."""
    entries = SAVED.get_many(rows, [SavedKey(user, post) for post in posts])
    return {key.post: saved.collection for key, saved in entries.items()}
