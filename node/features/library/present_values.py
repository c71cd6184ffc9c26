"""The values that photos have before a change. Its form opens with them, and its *Undo* restores them."""

from collections import defaultdict
from collections.abc import Iterable, Mapping, Sequence
from itertools import batched
from typing import Any, NamedTuple

from node.features.library.changes import CHANGED_MAX, LibraryChange
from node.features.library.reads import Photo, time_taken
from node.features.library.step_actions import Planned
from node.features.posts.choices import ALL_RIGHTS_RESERVED
from node.features.posts.text_actions import keywords_after
from node.social.audiences import NAMES, audience_of
from node.social.media import keywords_of
from node.social.post_kinds import is_album_only
from node.social.visibility import story_of

type Value = str | tuple[str, ...]


def values_of(action: str, photo: Photo) -> dict[int, Value]:
    """Return what the action replaces, by post, or under 0 if it belongs to the medium."""
    posts = {post_id: post for post_id, post in photo.posts.items() if not story_of(post)}
    match action:
        case "caption":
            return {post_id: post.caption for post_id, post in posts.items()}
        case "license":
            return {
                id: (post.more and post.more.license) or ALL_RIGHTS_RESERVED for id, post in posts.items()
            }
        case "audience":  # The form offers no groups.
            own = {
                id: NAMES.get(audience_of(post), "") for id, post in posts.items() if not is_album_only(post)
            }
            return {**own} or {0: "me"}
        case "taken":
            return {0: time_taken(photo)}
        case "keywords":
            return {0: keywords_of(photo.medium)}
        case _:
            return {}


def present_fields(action: str, photos: Sequence[Photo]) -> dict[str, str]:
    """Return the fields with which the form opens: the value that all photos have, or else `differ`.
    A single photo shows its caption even if some of its posts have none."""
    values = {value for photo in photos for value in values_of(action, photo).values()}
    if action == "caption" and len(photos) == 1:
        values.discard("")
    if len(values) != 1:
        return {"differ": "on"} if values else {}
    if isinstance(value := values.pop(), tuple):
        return {"keywords": ", ".join(value), "keyword_mode": "set"} if value else {}
    return {action: value.replace("T", " ") if action == "taken" else value}


def values_by_id(action: str, photos: Iterable[Photo]) -> dict[int, Value]:
    """Return what an *Undo* of the action needs, by the id of the post or medium."""
    return {
        post_id or photo.id: value
        for photo in (photos if action != "audience" else ())
        for post_id, value in values_of(action, photo).items()
    }


def count_erased(change: LibraryChange, planned: Planned) -> int:
    """Count the photos that would lose their caption, time or keywords to an empty field."""
    is_replaced = change.action != "keywords" or change.keyword_mode == "set"
    if change.action not in ("caption", "taken", "keywords") or not is_replaced:
        return 0
    if "".join(getattr(change, change.action) or "").strip():
        return 0
    return sum(any(values_of(change.action, planned.photos[id]).values()) for id in planned.plans)


class Earlier(NamedTuple):
    """The values that the photos had when the form was opened."""

    values: Mapping[int, Value]  # of `values_by_id`
    is_sent_again: bool  # with other entries, so the present values are those of that request


def _is_replaced(value: Value, change: LibraryChange) -> bool:
    if change.action == "keywords":
        return value != keywords_after(value, change.keywords or (), change.keyword_mode)
    return value != (change.stored_time() if change.action == "taken" else getattr(change, change.action))


def undoing_changes(
    change: LibraryChange, photos: Iterable[Photo], earlier: Earlier | None = None
) -> tuple[LibraryChange, ...]:
    """Return the changes that give the photos the values that they had before this one. An audience has
    none, because a wider one needs its warning.

    A photo that has the new value already may have got it from a request whose answer was lost. Then its
    `earlier` value counts."""
    if change.action == "shift":
        ids = tuple(str(photo.id) for photo in photos)
        return (LibraryChange(ids, "shift", shift_s=-change.shift_s),) if ids and change.shift_s else ()
    places = defaultdict[Value, list[tuple[int, int]]](list)
    for photo in photos if change.action != "audience" else ():
        for post_id, present in values_of(change.action, photo).items():
            before = earlier.values.get(post_id or photo.id, present) if earlier else present
            for value in (before,) if earlier and earlier.is_sent_again else (present, before):
                if _is_replaced(value, change):
                    places[value].append((photo.id, post_id))
                    break

    def restoring(value: Any, part: Sequence[tuple[int, int]]) -> LibraryChange:
        media, posts = (tuple(dict.fromkeys(str(id) for id in ids if id)) for ids in zip(*part, strict=True))
        return LibraryChange(media, change.action, post_ids=posts or None, **{change.action: value})

    return tuple(
        restoring(value, part)
        for value, own in places.items()
        for part in batched(own, CHANGED_MAX, strict=False)
    )
