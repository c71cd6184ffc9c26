"""What archives contain of the rows of this feature."""

from collections.abc import Iterator
from typing import Any

from node.features.discovery import followed_tag_commands, reader_commands
from node.social.people import rfc3339
from node.social.sections import section
from storage.rows import Reader


@section("hashtags", followed_tag_commands.FOLLOWED_TAGS, own=True)
def hashtags(rows: Reader, user: int) -> Iterator[Any]:
    for key, followed in followed_tag_commands.FOLLOWED_TAGS.scan(rows, user):
        yield {"hashtag": key.tag, "since": rfc3339(followed.since_ms)}


@section("reading", reader_commands.READING, own=True)
def feed_order(rows: Reader, user: int) -> Iterator[Any]:
    """Explore stores the posts that it has shown as marks, which name nothing."""
    yield {"feed_order": "ranked" if reader_commands.read(rows, user).is_ranked else "newest"}
