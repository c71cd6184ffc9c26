"""What archives contain of the rows of this feature."""

from collections.abc import Iterator
from typing import Any

import msgspec

from node.features.media import resumable_upload_commands
from node.features.media.remake_commands import REMAKES
from node.features.media.resumable_upload_commands import RESUMABLE_EXPIRIES
from node.social import records
from node.social.media import description_of, keywords_of
from node.social.media_jobs import FAILED_UPLOADS
from node.social.people import rfc3339
from node.social.records import (
    BLOB_REFERENCES,
    BLOBS,
    FAILED_JOBS,
    IDLE_BLOBS,
    JOBS,
    JOBS_DUE,
    PART_LISTS,
    RESERVATIONS,
    UNCONFIRMED_REFERENCES,
    UPLOAD_EXPIRIES,
    WAITING_MEDIA,
)
from node.social.sections import exclude, link, section
from node.social.space_claims import SPACE_CLAIMS, UNFINISHED_UPLOADS
from storage.rows import Reader


@section(
    "uploads", resumable_upload_commands.RESUMABLE, resumable_upload_commands.UPLOAD_PARTS, UNFINISHED_UPLOADS
)
def unfinished_uploads(rows: Reader, user: int) -> Iterator[Any]:
    for _, upload in resumable_upload_commands.RESUMABLE.scan(rows, user):
        yield {"size": upload.size, "stored": upload.offset, "begun_at": rfc3339(upload.created_ms)}


@section("media", records.MEDIA)
def media(rows: Reader, user: int) -> Iterator[Any]:
    """All photos and videos, also those that no post shows, with what their cameras wrote."""
    for key, medium in records.MEDIA.scan(rows, user):
        facts = medium.more.facts if medium.more else None
        yield {
            "id": str(key.media),
            "type": medium.type,
            "size": medium.size,
            "state": medium.state,
            "alt": medium.alt,
            "name": medium.more.name if medium.more else "",
            "keywords": keywords_of(medium),
            "uploaded_at": rfc3339(medium.created_ms),
            "posts": [link(post) for post in medium.posts],
            "facts": msgspec.to_builtins(facts) if facts else {},
            "description": msgspec.to_builtins(description_of(medium.more)),
        }


exclude(
    "work on photos and videos that is under way",
    JOBS,
    JOBS_DUE,
    WAITING_MEDIA,
    FAILED_JOBS,
    FAILED_UPLOADS,
    REMAKES,
    UPLOAD_EXPIRIES,
    RESUMABLE_EXPIRIES,
)
exclude(
    "about files, which are in the archive",
    BLOBS,
    BLOB_REFERENCES,
    RESERVATIONS,
    UNCONFIRMED_REFERENCES,
    IDLE_BLOBS,
    PART_LISTS,
    SPACE_CLAIMS,
)
