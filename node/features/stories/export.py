"""What archives contain of the rows of this feature."""

from collections.abc import Iterator
from typing import Any

from node.social import story_rows
from node.social.sections import exclude, section
from node.social.story_rows import STORIES, STORY_COUNTS, STORY_ENDS, STORY_HEADS, STORY_VIEWERS, STORY_VIEWS
from storage.rows import Reader


@section("highlights", story_rows.HIGHLIGHTS, own=True)
def highlights(rows: Reader, user: int) -> Iterator[Any]:
    for _, highlight in story_rows.highlights_of(rows, user):
        yield {
            "title": highlight.title,
            "stories": [str(story) for story in highlight.stories],
            "cover": str(highlight.cover),
        }


exclude("an index of posts, which are in the archive", STORIES, STORY_HEADS, STORY_ENDS)
exclude("who has seen a story; deleted with it", STORY_VIEWS, STORY_VIEWERS, STORY_COUNTS)
