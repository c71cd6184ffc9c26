"""Archives of Heliograph itself (`archives/documents.py`); pure."""

import re
from collections.abc import Iterable, Iterator
from typing import Any, Final

import msgspec

from node.features.archives.documents import SOURCE, ArchivedMedium, ArchivedPost, Index, mark_of
from node.features.imports.formats.planned import (
    LIKES,
    NO_MEDIA,
    OLDER_COMMENTS,
    QUOTED,
    UNREADABLE,
    FollowedPerson,
    Planned,
    PlannedCaptions,
    PlannedFile,
    PlannedGuestPhoto,
    PlannedPost,
    PlannedProfile,
    SkippedItem,
    convert,
    name_of,
)
from node.features.imports.formats.quotes import own_comments
from node.social.validation import IMPORT_MARK_BYTES

_KEY: Final = re.compile(f"[0-9a-f]{{{2 * IMPORT_MARK_BYTES}}}")


class _Followed(msgspec.Struct):
    username: str
    state: str = "following"


def posts(_document: str, items: list[Any]) -> Iterator[Planned]:
    for item in items:
        found = convert(item, ArchivedPost)
        if found is None or not _KEY.fullmatch(found.key):
            yield SkippedItem("", UNREADABLE)
            continue
        files = tuple(_files(found.media))
        name = name_of(found.caption, list(files))
        if not files:
            yield SkippedItem(name, NO_MEDIA)
            continue
        comments = own_comments(found.comments)
        yield PlannedPost(
            key=found.key,
            name=name,
            created_at=found.published_at or found.created_at,
            files=files,
            caption=found.caption,
            location=found.location,
            date=found.date,
            license=found.license,
            show_facts=found.show_facts,
            original_download=found.original_download,
            draft=found.draft,
            sensitive=found.sensitive,
            post_id=found.id if found.key == mark_of(SOURCE, found.id).hex() else None,
            audience=found.audience,
            publish_at=found.publish_at,
            unpublished=found.draft and found.published_at is None,
            comments=comments,
            guest_photos=tuple(
                PlannedGuestPhoto(one.file, one.added_by) for one in found.guest_photos if one.file
            ),
            notes=tuple(_notes(found, len(comments))),
        )


def _files(media: Iterable[ArchivedMedium]) -> Iterator[PlannedFile]:
    for one in media:
        if one.file:
            captions = tuple(PlannedCaptions(text.file, text.language, text.label) for text in one.captions)
            yield PlannedFile(one.file, one.alt, focus=one.focus, captions=captions)


def _notes(found: ArchivedPost, comments: int) -> Iterator[str]:
    if found.like_count:
        yield LIKES
    if any(not one.own for one in found.comments):
        yield QUOTED
    # Clients leave comments out if the post would be too large with them.
    known = len(found.comments)
    if known < found.comment_count or comments < sum(one.own for one in found.comments):
        yield OLDER_COMMENTS


def index(_document: str, items: list[Any]) -> Iterator[Planned]:
    for item in items:
        found = convert(item, Index)
        if found is not None:
            profile = found.profile
            picture = PlannedFile(profile.picture) if profile.picture else None
            yield PlannedProfile(profile.display_name, profile.bio, picture)


def following(_document: str, items: list[Any]) -> Iterator[Planned]:
    for item in items:
        found = convert(item, _Followed)
        if found is not None and found.username:
            yield FollowedPerson(found.username)
