"""Stories as the API and the web app show them.

The files of a story are never public. Their URLs work until it ends, and tell devices to keep no copy."""

from collections.abc import Iterable
from functools import partial
from itertools import islice

import msgspec

from cluster.clock import now_ms
from node.features.accounts import mention_reads
from node.features.posts import reads as post_pages
from node.features.posts.count_reads import COUNTED_MAX
from node.features.posts.views import MediaView, Renderer
from node.features.stories.commands import is_running, view_count, view_of
from node.features.stories.tray import StoryAuthor, find_authors, find_candidates
from node.http.media_files import sign_view
from node.runtime.node import ReadNode
from node.runtime.problems import Problem
from node.social.audiences import NAMES, AudienceName, audience_of
from node.social.keys import UserKey
from node.social.people import ShortUser, rfc3339, short_users
from node.social.post_states import is_for_readers
from node.social.records import USERS, Post
from node.social.story_rows import (
    HIGHLIGHTS,
    STORY_VIEWERS,
    Highlight,
    HighlightKey,
    StoryViewerKey,
    highlights_of,
)
from node.social.visibility import find_story, published_stories, story_of
from storage.ids import time_of
from storage.rows import Reader


class StoryView(msgspec.Struct, frozen=True):
    """The `story` of the API."""

    id: str
    user: ShortUser
    media: MediaView
    caption: str
    audience: AudienceName
    upload_status: str  # as that of a post; others only get stories that are "complete"
    failure: str | None
    created_at: str
    published_at: str | None
    expires_at: str | None  # None if only a highlight shows it
    seen: bool  # by the reader
    reaction: str | None  # of the reader
    view_count: int | None  # None for others than the author
    unlinked_mentions: tuple[str, ...] = ()  # names in the caption that belong to somebody else by now
    sensitive: bool = False  # clients cover it until the reader uncovers it


class StoryAuthorView(msgspec.Struct, frozen=True):
    """Somebody with stories that the reader can see."""

    user: ShortUser
    seen: bool  # the reader has seen the newest one
    latest_at: str


class HighlightView(msgspec.Struct, frozen=True):
    id: str
    title: str
    cover_url: str | None
    story_ids: tuple[str, ...]  # those that the reader may see


class Stories(msgspec.Struct, frozen=True):
    stories: tuple[StoryView, ...]  # the oldest first


class StoryViewer(msgspec.Struct, frozen=True):
    user: ShortUser
    seen_at: str
    reaction: str | None


def view_story(
    node: ReadNode, rows: Reader, story_id: int, post: Post, viewer: int, now_ms: int
) -> StoryView:
    """Return a story that the viewer may see."""
    story, author = story_of(post), USERS.get(rows, UserKey(post.author))
    assert story is not None and author is not None
    is_over = bool(post.published) and not is_running(post, now_ms)
    view = None if is_over else view_of(rows, story_id, viewer)
    rendered = story_renderer(node, post).view(story_id, post, author, viewer, False, now_ms)
    is_own = post.author == viewer
    return StoryView(
        id=str(story_id),
        user=rendered.user,
        media=rendered.media[0],
        caption=post.caption,
        unlinked_mentions=mention_reads.in_caption(rows, node.find_user, story_id, post),
        audience=NAMES[audience_of(post)],
        upload_status=post.status,
        failure=post.failure or None,
        created_at=rfc3339(post.created_ms),
        published_at=rendered.published_at,
        expires_at=None if is_over else rfc3339(story.ends_ms),
        seen=is_own or view is not None,
        reaction=(view.reaction or None) if view else None,
        view_count=_count_viewers(rows, story_id, viewer) if is_own and not is_over else None,
        sensitive=post.more is not None and post.more.sensitive,
    )


def _count_viewers(rows: Reader, story_id: int, author: int) -> int:
    """Return the number of people in `find_viewers`; of a story with many, the total."""
    if not 0 < (total := view_count(rows, story_id)) <= COUNTED_MAX:
        return total
    users = {end.user for _, end in STORY_VIEWERS.scan(rows, story_id)}
    return len(post_pages.visible_users(rows, author, users, author))


def story_renderer(node: ReadNode, post: Post) -> Renderer:
    """Return a renderer whose signatures end with the story."""
    story = story_of(post)
    assert story is not None
    ends_s = 0 if story.highlights else story.ends_ms // 1000

    def sign(viewer: int, name: str, until_s: int) -> str:
        return f"{sign_view(node.signer, viewer, name, min(until_s, ends_s or until_s))}&passing=1"

    return Renderer(sign, node.settings.http.public_url, node.settings.http.files_url)


def view_stories(
    node: ReadNode, rows: Reader, stories: Iterable[int], viewer: int, now_ms: int
) -> tuple[StoryView, ...]:
    """Return those of the stories that the viewer may see, in the given order, without unfinished ones."""
    posts = ((story_id, find_story(rows, story_id, viewer, now_ms)) for story_id in stories)
    return tuple(
        view_story(node, rows, story_id, post, viewer, now_ms)
        for story_id, post in posts
        if is_for_readers(post)
    )


def find_author_views(node: ReadNode, rows: Reader, viewer: int) -> tuple[StoryAuthorView, ...]:
    """Return the people whose stories the viewer can see: the viewer, then those with something new."""
    authors = node.hot.values_for(rows).get(rows, ("story authors", viewer), partial(find_candidates, viewer))
    return view_authors(node, rows, find_authors(rows, viewer, now_ms(), authors)) if authors else ()


def view_authors(node: ReadNode, rows: Reader, authors: list[StoryAuthor]) -> tuple[StoryAuthorView, ...]:
    users = short_users(rows, [author.user for author in authors], node.avatar_url)
    return tuple(
        StoryAuthorView(users[author.user], author.is_seen, rfc3339(time_of(author.newest)))
        for author in authors
        if author.user in users
    )


def view_highlights(
    node: ReadNode, rows: Reader, author: int, viewer: int, now_ms: int
) -> tuple[HighlightView, ...]:
    """Return the highlights with at least one story that the viewer may see, without `story_ids`: a profile
    page would have to read up to 5,000 stories for them."""
    views = []
    for highlight_id, highlight in highlights_of(rows, author):
        shown = published_stories(rows, author, (highlight.cover, *highlight.stories), viewer, now_ms)
        for _, cover in islice(shown, 1):
            url = story_renderer(node, cover).thumbnail_url(cover, viewer, True, now_ms)
            views.append(HighlightView(str(highlight_id), highlight.title, url, ()))
    return tuple(views)


def find_viewers(
    node: ReadNode, rows: Reader, viewer: int, story_id: int, after: int | None, limit: int
) -> tuple[tuple[StoryViewer, ...], int | None]:
    """Return a page of the people who have seen a story, and where the next one begins. Raises Problem
    not_found for everybody but the author."""
    post = find_story(rows, story_id, viewer, now_ms())
    if post is None or post.author != viewer:
        raise Problem("not_found")
    beyond = None if after is None else StoryViewerKey(story_id, after)
    scan = STORY_VIEWERS.scan(rows, story_id, beyond=beyond)
    entries = ((key.version, end.user, None) for key, end in scan)
    page, last = post_pages.visible_entries(rows, viewer, entries, limit, author=viewer)
    users = short_users(rows, [user for _, user, _ in page], node.avatar_url)
    views = {user: view_of(rows, story_id, user) for _, user, _ in page}
    return tuple(
        StoryViewer(
            users[user], rfc3339(time_of(version)), (seen.reaction or None) if (seen := views[user]) else None
        )
        for version, user, _ in page
    ), last


def find_highlight(rows: Reader, author: int, highlight_id: int) -> Highlight | None:
    """Return the highlight with all its stories; `view_stories` selects those that a viewer may see."""
    return HIGHLIGHTS.get(rows, HighlightKey(author, highlight_id))


def story_path(rows: Reader, story_id: int, viewer: int, now: int) -> str | None:
    """Return the path of the page that shows the story, or None if the viewer may not see it."""
    post = find_story(rows, story_id, viewer, now)
    author = USERS.get(rows, UserKey(post.author)) if post else None
    if post is None or author is None:
        return None
    page = "stories"
    if not is_running(post, now):
        keeping = [id for id, highlight in highlights_of(rows, post.author) if story_id in highlight.stories]
        page = f"highlights/{keeping[0]}" if keeping else page
    return f"/@{author.username}/{page}#story-{story_id}"
