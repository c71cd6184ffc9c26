"""Publishes a post when all its media are ready.

A post's status depends only on the states of its media. The post is published when the last medium becomes
ready. That moment, and not the start of the upload, determines its place in feeds. A draft is only published
after it was released, a hidden post after it is shown (`hiding.py`), and a trashed one after it is restored.

Imported posts are published in the grid only. They are in no timeline, so no feed and no notification can
contain them, and the account's row has their number.
"""

from collections.abc import Iterable, Mapping
from typing import Final

from cluster.partition.apply import Apply
from node.social import grids, mentions, story_rows
from node.social import media as media_rows
from node.social.alt_texts import FILL_NUMBER, alt_in, shown_in, shown_to
from node.social.audiences import AUDIENCES, CLOSE, EVERYONE, FOLLOWERS, ME, audience_of
from node.social.changes import (
    AudienceNarrowed,
    Edited,
    PostGone,
    Published,
    Returned,
    Withdrawn,
    announce,
)
from node.social.feature_levels import Level
from node.social.index_fills import posts_prefix, skip_if_empty
from node.social.keys import (
    CountsKey,
    DraftKey,
    ImportKey,
    PostKey,
    ScheduledKey,
    TimelineHeadKey,
    TimelineKey,
    UnfinishedKey,
    UserKey,
)
from node.social.media import AWAITING, FAILED, READY, STORED, embedded, has_public_posts, replace
from node.social.post_kinds import is_upload
from node.social.post_states import is_deleted, is_draft, is_trashed, why_hidden
from node.social.records import (
    COUNTS,
    DRAFTS,
    IMPORTS,
    NO_COUNTS_MORE,
    POSTS,
    SCHEDULED,
    TIMELINE_HEADS,
    TIMELINES,
    UNFINISHED,
    USERS,
    Media,
    PhotoFacts,
    Post,
    PostMedia,
    PostMore,
    PostOf,
    ShownMore,
    TimelineEntry,
    TimelineHead,
    User,
)
from node.social.space_sums import outdate_sums
from node.social.state_machine import encode
from node.social.visibility import is_closed, story_of
from storage.rows import PRESENT

PENDING: Final = "pending"
PROCESSING: Final = "processing"
COMPLETE: Final = "complete"

# Maps a medium's state to the status of its post. The first state in this order that any of the media has
# decides.
STATUS: Final[Mapping[str, str]] = {FAILED: FAILED, AWAITING: PENDING, STORED: PROCESSING, READY: COMPLETE}

Album = dict[int, tuple[Media | None, Media]]  # changed media by id: rows before and after
NO_POST_MORE: Final = PostMore()
_NOTHING: Final = ShownMore()
_COUNTED: Final = {FOLLOWERS: "for_followers", CLOSE: "for_close_friends", ME: "for_author"}


def status_of(states: Iterable[str]) -> str:
    """Return the status of a post with media in these states: failed if any is, complete when all are
    ready."""
    present = set(states)
    for state, status in STATUS.items():
        if state in present:
            return status
    raise AssertionError(f"media in the states {present}: expected at least one of {list(STATUS)}")


def failure_of(album: Mapping[int, Media]) -> str:
    return "; ".join(f"medium {i}: {m.failure}" for i, m in album.items() if m.state == FAILED)


def is_imported(post: Post) -> bool:
    """Return whether the post is in no timeline, even if it is published."""
    return post.more is not None and bool(post.more.imported) and not post.more.unpublished


def with_post_more(post: Post, more: PostMore) -> Post:
    return replace(post, more=None if more == NO_POST_MORE else more)


def published_keywords(post: Post) -> dict[int, tuple[str, ...]]:
    """Return the media whose keywords the post publishes, with these."""
    return dict(post.more.keywords) if post.more else {}


def with_keywords(post: Post, keywords: Mapping[int, tuple[str, ...]]) -> Post:
    return with_post_more(post, replace(post.more or NO_POST_MORE, keywords=tuple(sorted(keywords.items()))))


def pending_post(
    *,
    author: int,
    caption: str,
    created_ms: int,
    more: PostMore,
    location: str = "",
    hashtags: tuple[str, ...] = (),
    comments: int = 0,
) -> Post:
    """Return the row of a new post. `add_post` gives it its media and stores it."""
    return Post(
        author=author,
        caption=caption,
        location=location,
        hashtags=hashtags,
        media=(),
        status=PENDING,
        failure="",
        likes=0,
        comments=comments,
        created_ms=created_ms,
        published=0,
        edited_ms=0,
        deleting=False,
        more=None if more == NO_POST_MORE else more,
    )


def add_post(apply: Apply, user: User, post_id: int, new: Post, album: Album) -> Post:
    """Write a new post and the album's media; publish it if all of them are ready."""
    skip_if_empty(apply, FILL_NUMBER, posts_prefix(apply.partition), Level.VERSION_1_4)
    entries = []
    for media_id, (before, medium) in album.items():
        # A new upload has no readers yet.
        alt = medium.alt if is_upload(new) else alt_in(new, medium)
        joined = medium if is_upload(new) else shown_in(apply, new, medium, alt)
        album[media_id] = (before, replace(joined, posts=(*medium.posts, post_id)))
        entries.append(embedded(media_id, medium, alt))
    post = _update_status(apply, user, post_id, new, tuple(entries), album)
    if is_draft(post):
        DRAFTS.put(apply, DraftKey(post.author, post_id), PRESENT)
        schedule(apply, post_id, NO_POST_MORE, post.more or NO_POST_MORE)
    elif not post.published:
        UNFINISHED.put(apply, UnfinishedKey(post.author, post_id), PRESENT)
        grids.add(apply, post_id, post)
    return post


def schedule(apply: Apply, post_id: int, before: PostMore, after: PostMore) -> None:
    """Change the time at which a draft is published."""
    if before.publish_at_ms == after.publish_at_ms:
        return
    if before.publish_at_ms:
        SCHEDULED.delete(apply, ScheduledKey(apply.partition, before.publish_at_ms, post_id))
    if after.publish_at_ms:
        SCHEDULED.put(apply, ScheduledKey(apply.partition, after.publish_at_ms, post_id), PRESENT)


def release(apply: Apply, user: User, post_id: int, post: Post) -> None:
    """Publish a draft, now or as soon as all its media are ready."""
    more = post.more or NO_POST_MORE
    released = replace(more, draft=False, publish_at_ms=0, released_ms=apply.now)
    DRAFTS.delete(apply, DraftKey(post.author, post_id))
    schedule(apply, post_id, more, released)
    outdate_sums(apply, post.author, [entry.media for entry in post.media])
    album: Album = {}
    entries = tuple(_current_entry(apply, post.author, entry, album) for entry in post.media)
    for entry in entries:
        before, medium = album[entry.media]
        album[entry.media] = before, shown_to(apply, more.audience, medium, entry.alt)
    post = _update_status(apply, user, post_id, replace(post, more=released), entries, album)
    if not post.published:
        UNFINISHED.put(apply, UnfinishedKey(post.author, post_id), PRESENT)
        grids.add(apply, post_id, post)
    write_media(apply, post.author, album)


def change_media(apply: Apply, user: User | None, post_id: int, post: Post, album: Album) -> Post:
    """Write a post with other media, or with the same ones in another order. It may be published by that, if
    only the ones that it had before were not ready. The caller ends the uses of those that leave."""
    if keywords := published_keywords(post):
        post = with_keywords(
            post, {media_id: keywords[media_id] for media_id in album if media_id in keywords}
        )
    before = {entry.media: entry.alt for entry in post.media}
    entries = []
    for media_id, (was, medium) in album.items():
        alt = before.get(media_id, alt_in(post, medium))
        if media_id not in before:
            joined = shown_in(apply, post, medium, alt)
            album[media_id] = (was, replace(joined, posts=(*medium.posts, post_id)))
        entries.append(embedded(media_id, medium, alt))
    if post.published:
        _show(apply, user, post, album)
        post = _with_media(post, tuple(entries), album)
        POSTS.put(apply, PostKey(post_id), post)
    else:
        post = _update_status(apply, user, post_id, post, tuple(entries), album)
        if post.published:
            UNFINISHED.delete(apply, UnfinishedKey(post.author, post_id))
    write_media(apply, post.author, album)
    return post


def write_media(apply: Apply, owner: int, album: Album, provisional: int = 0) -> None:
    for media_id, (before, after) in album.items():
        media_rows.put(apply, owner, media_id, before, after, provisional)


def _show(apply: Apply, user: User | None, post: Post, album: Album) -> None:
    """Give the media of a published post their visibility."""
    is_open, is_restricted = has_public_posts(user), audience_of(post) != EVERYONE
    for media_id, (before, medium) in album.items():
        shown = is_open and (not is_restricted or media_rows.is_in_public_post(apply, medium))
        if medium.shown != shown:
            album[media_id] = (before, replace(medium, shown=shown))


def advance(apply: Apply, owner: int, media_id: int, before: Media, after: Media) -> None:
    """Write a medium's new state and update the unfinished posts that show it."""
    user = USERS.get(apply, UserKey(owner))
    album: Album = {media_id: (before, after)}
    for post_id in after.posts:
        post = POSTS.get(apply, PostKey(post_id))
        if post is None or post.published or is_deleted(post):
            continue
        entries = tuple(_current_entry(apply, owner, entry, album) for entry in post.media)
        if _update_status(apply, user, post_id, post, entries, album).published:
            UNFINISHED.delete(apply, UnfinishedKey(owner, post_id))
    write_media(apply, owner, album)


def update_ready(
    apply: Apply, owner: int, media_id: int, before: Media, after: Media, provisional: int = 0
) -> None:
    """Write a ready medium that has changed, and what its posts show of it. `provisional`: of new blobs."""
    media_rows.put(apply, owner, media_id, before, after, provisional)
    for post_id in after.posts:
        post = POSTS.get(apply, PostKey(post_id))
        if post is None or is_deleted(post):
            continue
        album: Album = {media_id: (after, after)}
        entries = tuple(_current_entry(apply, owner, entry, album) for entry in post.media)
        shown = _with_media(post, entries, album)
        if shown != post:
            POSTS.put(apply, PostKey(post_id), shown)


def _with_media(post: Post, entries: tuple[PostMedia, ...], album: Album) -> Post:
    """Return the post with these media, whose present rows are in `album`."""
    more = post.more or NO_POST_MORE
    media = tuple(_shown_of(album[entry.media][1], more.shows) for entry in entries)
    more = replace(more, media=media if any(shown != _NOTHING for shown in media) else ())
    return replace(post, media=entries, more=None if more == NO_POST_MORE else more)


def _shown_of(medium: Media, shows: tuple[str, ...]) -> ShownMore:
    """Return what the post shows of a medium: only the facts that its author chose."""
    shown = media_rows.shown_more(medium)
    facts = medium.more.facts if medium.more and shows else None
    if facts is None:
        return shown
    chosen = PhotoFacts(**{name: getattr(facts, name) for name in shows})
    return replace(shown, facts=None if chosen == PhotoFacts() else chosen)


def _current_entry(apply: Apply, owner: int, entry: PostMedia, album: Album) -> PostMedia:
    if entry.media not in album:
        medium = media_rows.get(apply, owner, entry.media)
        if medium is None:
            raise AssertionError(f"medium {entry.media} of an unfinished post has no row")
        album[entry.media] = (medium, medium)
    return embedded(entry.media, album[entry.media][1], entry.alt)


def _update_status(
    apply: Apply,
    user: User | None,
    post_id: int,
    post: Post,
    entries: tuple[PostMedia, ...],
    album: Album,
) -> Post:
    """Write the post with its media and the resulting status; if that publishes the post, make the media
    visible."""
    mine = {entry.media: album[entry.media][1] for entry in entries}
    status = status_of([medium.state for medium in mine.values()])
    if status != COMPLETE or is_draft(post) or why_hidden(post) or is_trashed(post):
        post = replace(_with_media(post, entries, album), status=status, failure=failure_of(mine))
        POSTS.put(apply, PostKey(post_id), post)
        return post
    own = {media_id: album[media_id] for media_id in mine}  # an album may have media of other posts
    _show(apply, user, post, own)
    album.update(own)
    grids.start(apply)
    post = replace(_with_media(post, entries, album), status=COMPLETE, failure="")
    return _publish(apply, post_id, post, apply.mint())


def _publish(
    apply: Apply, post_id: int, post: Post, published: int, *, returns: bool = False, notifies: bool = True
) -> Post:
    """Write a complete post, and add it to its author's grid and timeline."""
    post = replace(post, published=published)
    POSTS.put(apply, PostKey(post_id), post)
    if story_of(post) is not None:
        return story_rows.begin(apply, post_id, post, returns=returns or is_imported(post))
    grids.add(apply, post_id, post)
    _count(apply, post, 1)
    if is_imported(post):
        announce(apply, Edited(post.author, post_id))
        return post
    entry = TimelineEntry(post_id, returns and grids.needs_mark(apply, published))
    TIMELINES.put(apply, TimelineKey(post.author, published), entry)
    head = TIMELINE_HEADS.get(apply, TimelineHeadKey(post.author)) or TimelineHead(0, 0, 0)
    newest = max((published, post_id), (head.published, head.post))
    TIMELINE_HEADS.put(apply, TimelineHeadKey(post.author), TimelineHead(*newest, head.posts + 1))
    change = Returned if returns else Published
    apply.publish(encode(change(post.author, post_id, published)))
    if notifies:
        mentions.notify_mentioned(apply, post_id, post.author)
    return post


def show_again(
    apply: Apply, user: User | None, post_id: int, post: Post, place: int, *, notifies: bool = True
) -> Post:
    """Publish a complete post that was hidden or trashed: at its earlier place, or as a new one if it never
    had one (0)."""
    UNFINISHED.delete(apply, UnfinishedKey(post.author, post_id))
    grids.remove(apply, post_id, post)
    album: Album = {}
    entries = tuple(_current_entry(apply, post.author, entry, album) for entry in post.media)
    if not place:
        post = _update_status(apply, user, post_id, post, entries, album)
    else:
        if apply.level >= Level.VERSION_1_3:
            grids.start(apply)  # Otherwise a post from before grids would be found in the timeline, too.
        _show(apply, user, post, album)
        post = _with_media(post, entries, album)
        post = _publish(apply, post_id, post, place, returns=True, notifies=notifies)
    write_media(apply, post.author, album)
    return post


def change_audience(apply: Apply, post_id: int, before: Post, after: Post) -> None:
    """Adapt the counts and media of a published post, whose row is written already."""
    _count(apply, before, -1)
    _count(apply, after, 1)
    media_rows.update_shown(apply, after)
    old, new = audience_of(before), audience_of(after)
    if AUDIENCES.index(new) > AUDIENCES.index(old):
        announce(apply, AudienceNarrowed(after.author, post_id, old))


def change_author(apply: Apply, post_id: int, post: Post, author: int) -> None:
    """Give an upload that only albums show to another account of this partition. The caller moves its
    media."""
    assert post.more is not None
    after = replace(post, author=author)
    POSTS.put(apply, PostKey(post_id), after)
    IMPORTS.delete(apply, ImportKey(post.author, post.more.imported))
    IMPORTS.put(apply, ImportKey(author, post.more.imported), PostOf(post_id))
    grids.remove(apply, post_id, post)
    grids.add(apply, post_id, after)
    if post.published:
        _count(apply, post, -1)
        _count(apply, after, 1)
        announce(apply, Edited(author, post_id))
    else:
        UNFINISHED.delete(apply, UnfinishedKey(post.author, post_id))
        UNFINISHED.put(apply, UnfinishedKey(author, post_id), PRESENT)


def _count(apply: Apply, post: Post, change: int) -> None:
    """Count a published post that was imported, or that not everyone may see."""
    names = [_COUNTED[audience_of(post)]] if audience_of(post) else []
    if is_imported(post):
        names.append("imported")
    counts = COUNTS.get(apply, CountsKey(post.author)) if names else None
    if counts is None:  # without counts the account is being deleted
        return
    numbers = counts.more or NO_COUNTS_MORE
    numbers = replace(numbers, **{name: getattr(numbers, name) + change for name in names})
    after = replace(counts, more=None if numbers == NO_COUNTS_MORE else numbers)
    COUNTS.put(apply, CountsKey(post.author), after)


def withdraw(apply: Apply, post_id: int, post: Post) -> None:
    """Remove a post from its author's grid and timeline, or from the drafts or unfinished posts."""
    author = post.author
    if post.more is not None and post.more.imported:
        IMPORTS.delete(apply, ImportKey(author, post.more.imported))
    unlist(apply, post_id, post)


def unlist(apply: Apply, post_id: int, post: Post) -> None:
    """Remove a post from all lists, but remember what it was imported from."""
    author = post.author
    if is_draft(post):
        DRAFTS.delete(apply, DraftKey(author, post_id))
        schedule(apply, post_id, post.more or NO_POST_MORE, NO_POST_MORE)
        return
    grids.remove(apply, post_id, post)
    if not post.published:
        UNFINISHED.delete(apply, UnfinishedKey(author, post_id))
        return
    if story_of(post) is not None:
        story_rows.unlist(apply, post_id, post)
        return
    _count(apply, post, -1)
    user = USERS.get(apply, UserKey(author))
    if user is not None and user.state != "deleted":
        announce(apply, PostGone(author, post_id, audience_of(post), is_closed(user)))
    if is_imported(post):
        announce(apply, Edited(author, post_id))
        return
    TIMELINES.delete(apply, TimelineKey(author, post.published))
    head = TIMELINE_HEADS.get(apply, TimelineHeadKey(author))
    if head is None:
        raise AssertionError(f"author {author} has a published post and no timeline head")
    if head.posts == 1:
        TIMELINE_HEADS.delete(apply, TimelineHeadKey(author))
    else:
        published, newest = head.published, head.post
        if newest == post_id:
            key, entry = next(TIMELINES.scan(apply, author))
            published, newest = key.published, entry.post
        TIMELINE_HEADS.put(apply, TimelineHeadKey(author), TimelineHead(published, newest, head.posts - 1))
    apply.publish(encode(Withdrawn(author, post_id, post.published)))
