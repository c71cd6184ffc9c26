"""Reads what a user has saved. Lists leave the check of each post to their callers."""

from collections import Counter
from collections.abc import Iterator, Sequence
from itertools import islice

from node.features.album_access.reads import find_open_post
from node.features.saved.rows import EVERYTHING, SAVED, SAVED_LIST, SavedKey, SavedListKey
from node.social.post_states import is_for_readers
from node.social.visibility import find_posts
from storage.rows import Reader


def places(rows: Reader, user: int, collection: int, after: int | None) -> Iterator[tuple[int, int]]:
    """The (place, post) of a collection or of EVERYTHING, those saved last first."""
    beyond = SavedListKey(user, collection, after) if after is not None else None
    return ((key.place, entry.post) for key, entry in SAVED_LIST.scan(rows, user, collection, beyond=beyond))


def saved_of(rows: Reader, user: int, posts: Sequence[int]) -> dict[int, int]:
    """Those of the posts that the user has saved, with their collections."""
    entries = SAVED.get_many(rows, [SavedKey(user, post) for post in posts])
    return {key.post: saved.collection for key, saved in entries.items()}


def count_hidden(rows: Reader, user: int, limit: int) -> Counter[int]:
    """Count by collection those of the last saved posts that the user does not see."""
    posts = [post for _, post in islice(places(rows, user, EVERYTHING, None), limit)]
    found = find_posts(rows, posts, user)
    hidden = [
        post for post in posts if not is_for_readers(found.get(post) or find_open_post(rows, post, user))
    ]
    return Counter(saved_of(rows, user, hidden).values())
