"""Tells a client which posts the items of a document are, and which of them were imported before."""

from typing import Any, Final, Literal

import msgspec

from node.features.imports import commands as imports
from node.features.imports.formats.documents import DOCUMENTS, READERS
from node.features.imports.formats.planned import (
    DRAFT,
    FollowedPerson,
    PlannedPost,
    PlannedProfile,
    SkippedItem,
)
from node.runtime.node import Node
from node.runtime.problems import Problem
from node.social import people, visibility
from node.social.keys import UserKey
from node.social.people import ShortUser
from node.social.records import USERS
from storage.ids import IdError, parse_id
from storage.rows import Reader

# Lists and objects within them. Real items need more than 20 bytes for each, so a megabyte of them fits.
PARTS_MAX: Final = 50_000
Visibility = Literal["everybody", "me"]


class PersonHere(msgspec.Struct, frozen=True):
    """Somebody whom the person followed elsewhere, and who may be the user with the same name here."""

    name: str
    user: ShortUser | None


class ImportPlan(msgspec.Struct, frozen=True):
    posts: tuple[PlannedPost, ...]
    skipped: tuple[SkippedItem, ...]
    people: tuple[PersonHere, ...]
    profile: PlannedProfile | None


def plan_import(
    node: Node, viewer: int, path: str, list_name: str, items: list[Any], chosen: Visibility
) -> ImportPlan:
    """Return the posts, people and profile in the items. Raises Problem not_found, invalid_field."""
    _check_parts(items)
    document = next(
        (candidate for candidate in DOCUMENTS if candidate.list == list_name and candidate.fits(path)), None
    )
    if document is None:
        raise Problem("not_found", "no format has this document with this list")
    entries = list(READERS[document](path, items))
    with node.database.read() as rows:
        user = USERS.get(rows, UserKey(viewer))
        is_closed = user is not None and visibility.is_closed(user)
        planned = [entry for entry in entries if isinstance(entry, PlannedPost)]
        posts = _known(rows, viewer, planned, chosen, is_closed=is_closed)
        names = [entry.name for entry in entries if isinstance(entry, FollowedPerson)]
        here = tuple(_person(node, rows, viewer, name) for name in names)
    skipped = tuple(entry for entry in entries if isinstance(entry, SkippedItem))
    profiles = [entry for entry in entries if isinstance(entry, PlannedProfile)]
    profile = max(profiles, key=lambda candidate: bool(candidate.display_name or candidate.bio), default=None)
    return ImportPlan(posts, skipped, here, profile)


def _check_parts(items: list[Any]) -> None:
    """Raises Problem invalid_field."""
    parts: list[Any] = [items]
    for part in parts:
        values = part.values() if isinstance(part, dict) else part
        parts += [value for value in values if isinstance(value, (dict, list))]
        if len(parts) > PARTS_MAX:
            raise Problem("invalid_field", f"items: more than {PARTS_MAX} lists and objects; send fewer")


def _known(
    rows: Reader, viewer: int, posts: list[PlannedPost], chosen: Visibility, *, is_closed: bool
) -> tuple[PlannedPost, ...]:
    """Return the posts with the visibility that they will have, and with the ids of those that exist."""
    keys = [key for post in posts for key in (post.key, post.other_key) if key]
    known = imports.find_imported(rows, viewer, [bytes.fromhex(key) for key in keys])
    resolved = []
    for post in posts:
        post_id = known.get(bytes.fromhex(post.key)) or known.get(bytes.fromhex(post.other_key or ""), 0)
        if not post_id and post.post_id is not None:
            # It was not imported, but may come from this account.
            post_id = _own_post(rows, viewer, post.post_id)
        if post.for_followers:
            post = msgspec.structs.replace(post, audience="followers")
        has_audience = post.audience not in (None, "everyone")
        is_draft = post.draft or chosen == "me" or (post.for_followers and not is_closed and not has_audience)
        notes = (*post.notes, DRAFT) if is_draft and not post.unpublished else post.notes
        # Older clients do not send the audience, and must not show such a post to everybody.
        is_guarded = has_audience and not is_draft
        resolved.append(
            msgspec.structs.replace(
                post, draft=is_draft or is_guarded, draft_without_audience=is_guarded, notes=notes,
                post_id=str(post_id) if post_id else None,
            )
        )  # fmt: skip
    return tuple(resolved)


def _own_post(rows: Reader, viewer: int, text: str) -> int:
    """Return the id in a document, if it is that of a post of the viewer; otherwise 0."""
    try:
        post_id = parse_id(text)
    except IdError:
        return 0
    return post_id if imports.own_post(rows, viewer, post_id) else 0


def _person(node: Node, rows: Reader, viewer: int, name: str) -> PersonHere:
    user = node.find_user(rows, name.partition("@")[0])
    if user is None or user == viewer or not visibility.account_access(rows, user, viewer).account:
        return PersonHere(name, None)
    return PersonHere(name, people.short_users(rows, [user], node.avatar_url).get(user))
