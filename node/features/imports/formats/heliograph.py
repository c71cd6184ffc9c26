"""Archives of Heliograph itself (`archives/documents.py`); pure."""

import re
from collections.abc import Iterable, Iterator
from typing import Any, Final

import msgspec

from node.features.archives.documents import SOURCE, ArchivedMedium, ArchivedPost, Index, import_mark
from node.features.imports.formats.planned import (
    LIKES,
    NO_MEDIA,
    NOT_CROPPED,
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
from node.social.records import PhotoEdit
from node.social.validation import IMPORT_MARK_BYTES

_KEY: Final = re.compile(f"[0-9a-f]{{{2 * IMPORT_MARK_BYTES}}}")


class _Followed(msgspec.Struct):
    username: str
    state: str = "following"


def posts(_document: str, items: list[Any]) -> Iterator[Planned]:
    for item in items:
        archived = convert(item, ArchivedPost)
        if archived is None or not _KEY.fullmatch(archived.key):
            yield SkippedItem("", UNREADABLE)
            continue
        files = tuple(_files(archived.media))
        name = name_of(archived.caption, list(files))
        if not files:
            yield SkippedItem(name, NO_MEDIA)
            continue
        comments = own_comments(archived.comments)
        is_cropped = _is_cropped(archived)
        yield PlannedPost(
            key=archived.key,
            name=name,
            created_at=archived.published_at or archived.created_at,
            files=files,
            caption=archived.caption,
            location=archived.location,
            date=archived.date,
            license=archived.license,
            show_facts=archived.show_facts,
            original_download=archived.original_download,
            draft=archived.draft or is_cropped,
            sensitive=archived.sensitive,
            post_id=archived.id if archived.key == import_mark(SOURCE, archived.id).hex() else None,
            audience=archived.audience,
            local_only=archived.local_only,
            publish_at=None if is_cropped else archived.publish_at,
            unpublished=archived.draft and archived.published_at is None,
            comments=comments,
            guest_photos=tuple(
                PlannedGuestPhoto(photo.file, photo.added_by) for photo in archived.guest_photos if photo.file
            ),
            notes=tuple(_notes(archived, len(comments))),
        )


def _files(media: Iterable[ArchivedMedium]) -> Iterator[PlannedFile]:
    for medium in media:
        if medium.file:
            captions = tuple(
                PlannedCaptions(text.file, text.language, text.label) for text in medium.captions
            )
            yield PlannedFile(medium.file, medium.alt, focus=medium.focus, captions=captions)


def _is_cropped(archived: ArchivedPost) -> bool:
    """Return whether the files show what readers did not see, or show it turned."""
    edits = (medium.edit for medium in archived.media if medium.edit)
    return any(edit != PhotoEdit(credits=edit.credits) for edit in edits)


def _notes(archived: ArchivedPost, comments: int) -> Iterator[str]:
    if _is_cropped(archived):
        yield NOT_CROPPED
    if archived.like_count:
        yield LIKES
    if any(not comment.own for comment in archived.comments):
        yield QUOTED
    # Clients leave comments out if the post would be too large with them.
    known = len(archived.comments)
    if known < archived.comment_count or comments < sum(comment.own for comment in archived.comments):
        yield OLDER_COMMENTS


def index(_document: str, items: list[Any]) -> Iterator[Planned]:
    for item in items:
        account = convert(item, Index)
        if account is not None:
            profile = account.profile
            picture = PlannedFile(profile.picture) if profile.picture else None
            yield PlannedProfile(profile.display_name, profile.bio, picture)


def following(_document: str, items: list[Any]) -> Iterator[Planned]:
    for item in items:
        followed = convert(item, _Followed)
        if followed is not None and followed.username:
            yield FollowedPerson(followed.username)
