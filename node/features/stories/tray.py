"""The people whose stories a reader can see now: the row above the feed, and the rings around avatars; pure.

Of the followed authors, only those with a running story have a row that says so. For these, the newest story
that the reader may see decides about the place and the ring.
"""

from typing import Final, NamedTuple

from cluster.row_cache.exactness import exactness
from node.features.feeds.merge import authors_in, head_keys, pack_keys
from node.features.stories.commands import view_of
from node.social.keys import CountsKey
from node.social.post_states import is_for_readers
from node.social.records import COUNTS
from node.social.story_rows import STORY_HEADS, StoryHeadKey, stories_of
from node.social.visibility import find_story, muted
from storage.rows import Reader

AUTHORS_MAX: Final = 30  # in the row; others move up when the reader has seen these
CONSIDERED_MAX: Final = 60  # authors whose stories are read first; further ones only to find unseen stories
BATCH_GROWTH: Final = 4  # so that these cost few rounds

_KIND: Final = bytes((StoryHeadKey.KIND,))
_AUTHOR: Final = slice(3, 11)  # of a StoryHeadKey


class StoryAuthor(NamedTuple):
    user: int
    is_seen: bool  # the reader has seen the newest one
    newest: int  # `Post.published` of it


def find_candidates(viewer: int, rows: Reader) -> list[int]:
    """Return the viewer and then the followed authors who have a running story, the newest first."""
    counts = COUNTS.get(rows, CountsKey(viewer))
    if counts is None:
        return []
    followed = authors_in(rows.get_many(pack_keys(viewer, counts.following)))
    keys = head_keys(followed + viewer.to_bytes(8, "big"))
    heads = rows.get_many([key[:2] + _KIND + key[3:] for key in keys])
    newest = sorted(((STORY_HEADS.codec.decode(key, row).published, key) for key, row in heads.items()))
    authors = (int.from_bytes(key[_AUTHOR], "big") for _, key in reversed(newest))
    return sorted(authors, key=lambda author: author != viewer)


def find_authors(
    rows: Reader, viewer: int, now_ms: int, authors: list[int] | None = None
) -> list[StoryAuthor]:
    """Return the reader first, then those with something new, each group by their newest stories. `authors`
    is the result of `find_candidates`, if it is known."""
    authors = find_candidates(viewer, rows) if authors is None else authors
    story_authors: list[StoryAuthor] = []
    start, size, guesses = 0, CONSIDERED_MAX, exactness.guesses
    while batch := authors[start : start + size]:
        hidden = muted(rows, viewer, batch)
        story_authors += [
            story_author
            for author in batch
            if author not in hidden and (story_author := find_author(rows, author, viewer, now_ms))
        ]
        if sum(not entry.is_seen for entry in story_authors) >= AUTHORS_MAX or exactness.guesses > guesses:
            break
        start, size = start + size, size * BATCH_GROWTH
    return sorted(story_authors, key=lambda entry: (entry.user != viewer, entry.is_seen, -entry.newest))[
        :AUTHORS_MAX
    ]


def find_author(rows: Reader, author: int, viewer: int, now_ms: int) -> StoryAuthor | None:
    """Return None if the viewer sees no running story of the author."""
    for story_id in reversed(stories_of(rows, author)):
        is_seen = author == viewer or view_of(rows, story_id, viewer) is not None  # fetched with the story
        post = find_story(rows, story_id, viewer, now_ms)
        if is_for_readers(post):
            return StoryAuthor(author, is_seen, post.published)
    return None
