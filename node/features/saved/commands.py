"""The commands that save posts and change collections, all for the partition of the user."""

from collections.abc import Callable
from itertools import islice
from typing import Any, Final

import msgspec

from cluster.partition.apply import Apply
from cluster.partition.commands import Refused
from node.features.saved.rows import (
    COLLECTIONS,
    EVERYTHING,
    SAVED,
    SAVED_LIST,
    Collection,
    Collections,
    CollectionsKey,
    Saved,
    SavedKey,
    SavedListKey,
    SavedPost,
    collections_of,
)
from node.social.feature_levels import Level
from node.social.validation import has_control
from node.social.visibility import require_active_user

OWN_SAVED_MAX: Final = 50_000  # per user, with posts that are deleted or hidden by now
SAVED_MAX: Final = 10_000  # the same below level 13
COLLECTIONS_MAX: Final = 100
COLLECTION_POSTS_MAX: Final = 500  # only below level 13
EMPTIED_AT_ONCE: Final = COLLECTION_POSTS_MAX  # posts of a collection that is deleted; two changes each
NAME_MAX: Final = 60  # characters of a collection's name


replace = msgspec.structs.replace


class SavePost(msgspec.Struct, array_like=True, frozen=True, tag=860):
    """Saves a post, or moves it to another collection. Refused `unauthenticated`, `not_found` for an unknown
    collection, `conflict` if there are too many."""

    user: int
    post: int
    collection: int = EVERYTHING


class UnsavePost(msgspec.Struct, array_like=True, frozen=True, tag=861):
    user: int
    post: int


class PutCollection(msgspec.Struct, array_like=True, frozen=True, tag=862):
    """Makes a collection, or renames it. Returns its id. Refused `invalid_field`, `not_found`, `conflict`."""

    user: int
    name: str
    collection: int = 0


class DeleteCollection(msgspec.Struct, array_like=True, frozen=True, tag=863):
    """The posts stay saved. Returns True if the collection has posts left, and needs a further command."""

    user: int
    collection: int


def save_post(apply: Apply, command: SavePost) -> None:
    user, post = command.user, command.post
    require_active_user(apply, user)
    saved = collections_of(apply, user)
    if command.collection and _find(saved, command.collection) is None:
        raise Refused("not_found", "there is no such collection")
    before = SAVED.get(apply, SavedKey(user, post))
    if before is not None and before.collection == command.collection:
        return
    saved_max = OWN_SAVED_MAX if apply.level >= Level.VERSION_1_3 else SAVED_MAX
    if before is None and saved.saved >= saved_max:
        raise Refused("conflict", f"you can save at most {saved_max} posts")
    into = _find(saved, command.collection)
    if apply.level < Level.VERSION_1_3 and into is not None and into.posts >= COLLECTION_POSTS_MAX:
        raise Refused("conflict", f"a collection has at most {COLLECTION_POSTS_MAX} posts")
    place = before.place if before else apply.mint()
    if before is None:
        SAVED_LIST.put(apply, SavedListKey(user, EVERYTHING, place), SavedPost(post))
    elif before.collection:
        SAVED_LIST.delete(apply, SavedListKey(user, before.collection, place))
    if command.collection:
        SAVED_LIST.put(apply, SavedListKey(user, command.collection, place), SavedPost(post))
    SAVED.put(apply, SavedKey(user, post), Saved(place, command.collection))
    saved = _counted(saved, before.collection if before else 0, -1)
    saved = _counted(saved, command.collection, 1)
    COLLECTIONS.put(apply, CollectionsKey(user), replace(saved, saved=saved.saved + (before is None)))


def unsave_post(apply: Apply, command: UnsavePost) -> None:
    user = command.user
    before = SAVED.get(apply, SavedKey(user, command.post))
    if before is None:
        return
    _delete(apply, user, command.post, before)
    saved = _counted(collections_of(apply, user), before.collection, -1)
    COLLECTIONS.put(apply, CollectionsKey(user), replace(saved, saved=saved.saved - 1))


def put_collection(apply: Apply, command: PutCollection) -> int:
    user, name = command.user, command.name
    require_active_user(apply, user)
    if not name.strip() or len(name) > NAME_MAX or has_control(name):
        raise Refused("invalid_field", f"name: want one line with 1 to {NAME_MAX} characters")
    saved = collections_of(apply, user)
    others = [collection for collection in saved.collections if collection.id != command.collection]
    if any(other.name == name for other in others):
        raise Refused("conflict", "you have a collection with this name")
    if command.collection:
        if len(others) == len(saved.collections):
            raise Refused("not_found", "there is no such collection")
        changed_id = command.collection
        changed = tuple(
            replace(collection, name=name) if collection.id == changed_id else collection
            for collection in saved.collections
        )
    else:
        if len(others) >= COLLECTIONS_MAX:
            raise Refused("conflict", f"you can have at most {COLLECTIONS_MAX} collections")
        changed_id = apply.mint()
        changed = (*saved.collections, Collection(changed_id, name, 0))
    COLLECTIONS.put(apply, CollectionsKey(user), replace(saved, collections=changed))
    return changed_id


def delete_collection(apply: Apply, command: DeleteCollection) -> bool | None:
    user, saved = command.user, collections_of(apply, command.user)
    if _find(saved, command.collection) is None:
        return None
    entries = list(islice(SAVED_LIST.scan(apply, user, command.collection), EMPTIED_AT_ONCE + 1))
    for key, entry in entries[:EMPTIED_AT_ONCE]:
        SAVED_LIST.delete(apply, key)
        SAVED.put(apply, SavedKey(user, entry.post), Saved(key.place, EVERYTHING))
    if len(entries) > EMPTIED_AT_ONCE:
        COLLECTIONS.put(apply, CollectionsKey(user), _counted(saved, command.collection, -EMPTIED_AT_ONCE))
        return True
    left = tuple(collection for collection in saved.collections if collection.id != command.collection)
    COLLECTIONS.put(apply, CollectionsKey(user), replace(saved, collections=left))
    return None


# --- deleted accounts ----------------------------------------------------------------------------------
def delete_saved_piece(apply: Apply, user: int, limit: int) -> bool:
    """Delete up to `limit` saved posts of a deleted account, and then its collections. Returns whether
    nothing is left."""
    piece = list(islice(SAVED.scan(apply, user), limit))
    for key, saved in piece:
        _delete(apply, user, key.post, saved)
    if len(piece) == limit:
        return False
    if COLLECTIONS.has(apply, CollectionsKey(user)):
        COLLECTIONS.delete(apply, CollectionsKey(user))
    return True


def _delete(apply: Apply, user: int, post: int, saved: Saved) -> None:
    SAVED.delete(apply, SavedKey(user, post))
    SAVED_LIST.delete(apply, SavedListKey(user, EVERYTHING, saved.place))
    if saved.collection:
        SAVED_LIST.delete(apply, SavedListKey(user, saved.collection, saved.place))


def _find(saved: Collections, collection: int) -> Collection | None:
    return next((own for own in saved.collections if own.id == collection), None)


def _counted(saved: Collections, collection: int, by: int) -> Collections:
    changed = [
        replace(own, posts=own.posts + by) if own.id == collection else own for own in saved.collections
    ]
    return replace(saved, collections=tuple(changed))


_Functions = dict[type, Callable[..., Any]]
COMMANDS: Final[_Functions] = {
    SavePost: save_post,
    UnsavePost: unsave_post,
    PutCollection: put_collection,
    DeleteCollection: delete_collection,
}
