"""Renders the preview and the results of a change, for the API and the pages."""

from collections.abc import Mapping
from typing import Final, Literal

import msgspec

from cluster.partition.commands import Refused
from node.features.library.actions import Changed
from node.features.library.changes import LibraryChange
from node.features.library.present_values import Earlier, count_erased, undoing_changes
from node.features.library.reads import Photo
from node.features.library.step_actions import Planned
from node.features.trash.actions import Done, has_trash
from node.runtime.node import Node
from node.social.media import NO_MORE
from node.web.i18n import Words
from node.web.mistakes import sentence_of

NAME_MAX: Final = 80  # characters of a caption that name a photo

Reason = Literal[
    "gone", "entry", "story", "guest", "moderation", "processing", "no_time", "full", "words", "other"
]
# Words of a refusal's code or detail, and its reason.
REASONS: Final[dict[str, Reason]] = {
    "not_found": "gone",
    "for a contest": "entry",
    "in a story": "story",
    "a guest's photo": "guest",
    "moderator": "moderation",
    "being processed": "processing",
    "be shifted": "no_time",
    "an album has at most": "full",
    "text_not_allowed": "words",
}


class LibraryProblem(msgspec.Struct, frozen=True, omit_defaults=True):
    code: str
    detail: str
    reason: Reason  # for a text in the user's language
    message: str = ""  # that text; only for the site's own pages


class LibraryResult(msgspec.Struct, frozen=True):
    id: str
    name: str  # of the file, or else the beginning of a caption; may be empty
    error: LibraryProblem | None


class LibraryResults(msgspec.Struct, frozen=True):
    results: tuple[LibraryResult, ...]
    failed: int
    # After `trash`: these posts restore the photos with `POST /v1/trash/restore`, unless they are `deleted`.
    post_ids: tuple[str, ...] = ()
    done: Done | None = None
    undo: tuple[LibraryChange, ...] = ()  # `POST /v1/library/undo` brings the earlier values back with these.


class LibraryPreview(msgspec.Struct, frozen=True):
    photos: int  # that would change
    other_ids: tuple[str, ...]  # other photos of the same posts: they change too, or stay after `trash`
    widened: int  # photos that more people would see, or whose texts others would
    still_shared: int  # photos that albums, stories or contests would still show to other people
    deletes: bool  # the site has no trash
    failures: tuple[LibraryResult, ...]
    shared_with_guests: bool = False  # the album is, and is not yours: say so, and then send `for_guests`
    erased: int = 0  # photos that would lose their caption, time or keywords to an empty value
    undo: tuple[LibraryChange, ...] = ()  # as in the results, which lack it if a request is repeated


def _result(
    media_id: int, photos: Mapping[int, Photo], refusal: Refused | None, t: Words | None = None
) -> LibraryResult:
    name, problem = "", None
    if photo := photos.get(media_id):
        captions = (post.caption[:NAME_MAX] for post in photo.posts.values())
        name = (photo.medium.more or NO_MORE).name or next(filter(None, captions), "")
    if refusal:
        reasons = (reason for words, reason in REASONS.items() if words in f"{refusal.code} {refusal.detail}")
        reason: Reason = next(reasons, "other")
        message = t and (sentence_of(t, refusal) if reason == "other" else t(f"library_why_{reason}"))
        problem = LibraryProblem(refusal.code, refusal.detail, reason, message or "")
    return LibraryResult(str(media_id), name, problem)


def view_preview(node: Node, change: LibraryChange, planned: Planned) -> LibraryPreview:
    plans = planned.plans.values()
    return LibraryPreview(
        photos=len(plans),
        other_ids=() if change.action == "add_to_album" else tuple(map(str, planned.other_media())),
        widened=sum(plan.widens for plan in plans),
        still_shared=sum(plan.stays_shared for plan in plans),
        deletes=change.action == "trash" and not has_trash(node),
        failures=tuple(_result(id, planned.photos, refusal) for id, refusal in planned.failures.items()),
        shared_with_guests=any(plan.meets_guests for plan in plans),
        erased=count_erased(change, planned),
        undo=undoing_changes(change, (planned.photos[media_id] for media_id in planned.plans)),
    )


def view_results(
    changed: Changed,
    t: Words | None,
    change: LibraryChange | None = None,
    earlier: Earlier | None = None,
) -> LibraryResults:
    """With the `change`, the results say how to undo it. `earlier` is that of `undoing_changes`."""
    passed = (photo for id, photo in changed.photos.items() if id not in changed.failures)
    outcomes = changed.trashed.outcomes if changed.trashed else ()
    return LibraryResults(
        tuple(_result(id, changed.photos, changed.failures.get(id), t) for id in changed.media),
        len(changed.failures),
        tuple(dict.fromkeys(str(outcome.item.id) for outcome in outcomes if not outcome.code)),
        changed.trashed.done if changed.trashed else None,
        undoing_changes(change, passed, earlier) if change else (),
    )
