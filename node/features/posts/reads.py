"""Pages around a post: the post itself, a user's grid, its likes, its comments. Pure reads.

Each page checks access in the partition of its object. Its cursor names the last place it passed, so an entry
that stays in a list appears exactly once while new ones are added above.
"""

from collections.abc import Collection, Iterable, Iterator
from itertools import chain, islice
from typing import Final, NamedTuple

import msgspec

from cluster.row_cache.exactness import exactness
from cluster.row_cache.read_ahead import first_rows
from node.features.accounts.mention_reads import FindUser, in_comment, no_user
from node.features.album_access.reaction_rows import owns_album
from node.features.album_access.reads import closed_comments, require_open_post
from node.features.posts import draft_commands
from node.features.posts.comment_mark_rows import COMMENT_LIKES_GIVEN, CommentLikeGivenKey
from node.features.posts.reply_photos import FileUrl, MessagePhoto, comment_photos, photo_views
from node.social import grids
from node.social.audiences import COMMENT_AUDIENCES, NAMES, AudienceName, audience_of
from node.social.held_uploads import is_held_upload
from node.social.keys import (
    BlockKey,
    CommentAudienceKey,
    CommentKey,
    LikeGivenKey,
    LikeListKey,
    PostKey,
    UserKey,
)
from node.social.mark_rows import COMMENT_MARKS, CommentMarksKey
from node.social.mentions import first_comments
from node.social.people import NOBODY, AvatarUrl, PeoplePage, ShortUser, rfc3339, short_users, user_views
from node.social.post_states import is_for_readers, is_gone
from node.social.records import (
    BLOCKS,
    COMMENTS,
    LIKE_LIST,
    LIKES_GIVEN,
    POSTS,
    USERS,
    Comment,
    Post,
)
from node.social.validation import id_ms
from node.social.visibility import GUESTS, audiences, is_for_members, listed, muted, require_access
from storage.rows import Reader

LIMIT_MAX: Final = 100  # things in a page
ENTRIES_READ_MAX: Final = 1000  # entries read for one page; then it ends short, with a cursor
_TOP: Final = (1 << 64) - 1
SKIPPED: Final = GUESTS  # in place of the author of an entry that a list passes over

CommentEntry = tuple[int, int, Comment]  # place, author, comment


class SeenPost(NamedTuple):
    id: int
    post: Post
    liked: bool  # by the viewer


class GridCursor(msgspec.Struct, array_like=True, frozen=True):
    """The place of the last post seen. Nodes below `Level.VIDEOS` only know the first two fields."""

    anchor: int
    place: int
    at_ms: int | None = None


class GridPage(NamedTuple):
    posts: tuple[SeenPost, ...]
    after: GridCursor | None  # None at the end


class DraftsPage(NamedTuple):
    posts: tuple[SeenPost, ...]
    after: int | None  # id of the last draft; None at the end


class CommentView(msgspec.Struct, frozen=True, omit_defaults=True):
    """The `comment` of the API."""

    id: str
    post_id: str
    user: ShortUser
    text: str
    created_at: str
    in_review: bool = False  # only its author knows it, until a moderator has read it
    reply_to: str | None = None  # the comment below which it is shown
    audience: AudienceName | None = None  # of the post's author, if it was not written for everyone
    like_count: int = 0
    liked_by_me: bool = False
    edited_at: str | None = None
    unlinked_mentions: tuple[str, ...] = ()  # names in the text that belong to somebody else by now
    photos: tuple[MessagePhoto, ...] = ()  # only from other servers; the text may then be empty
    album_id: str | None = None  # on an upload: the album whose viewers read it
    in_my_album: bool = False  # somebody else wrote it in an album of yours, so you may delete it


class LikeState(msgspec.Struct, frozen=True):
    like_count: int
    liked_by_me: bool


class CommentPage(NamedTuple):
    comments: tuple[CommentView, ...]
    after: int | None  # id of the last comment passed; None at the end


# --- posts ---------------------------------------------------------------------------------------------
def post_page(rows: Reader, post_id: int, viewer: int) -> SeenPost:
    """Raises Refused `not_found` for a post that is absent or hidden from the viewer (0: nobody)."""
    post = require_open_post(rows, post_id, viewer)
    return SeenPost(
        post_id, post, _is_member(viewer) and LIKES_GIVEN.has(rows, LikeGivenKey(viewer, post_id))
    )


def _is_member(viewer: int) -> bool:
    """Members' likes are read from their own partitions, because only those are confirmed without a token."""
    return viewer not in (NOBODY, GUESTS)


def grid_page(rows: Reader, author: int, viewer: int, after: GridCursor | None, limit: int) -> GridPage:
    """Return the author's published posts, the latest first by their own dates; for the author also the
    unfinished ones. Raises Refused `not_found` or `forbidden` like `visibility.require_access`."""
    require_access(rows, author, viewer)
    limit = max(1, min(limit, LIMIT_MAX))
    places = grids.profile_places(rows, author, _place(after), own=viewer == author)
    shown = audiences(rows, author, viewer)
    seen_posts: list[SeenPost] = []
    last, guesses = grids.TOP, exactness.guesses
    for _ in range(0, ENTRIES_READ_MAX, limit):
        batch = list(islice(places, limit + 1))  # one extra place shows whether there are more
        posts = {seen.id: seen for seen in load_posts(rows, [post for _, post in batch], viewer)}
        for place, post in batch:
            if len(seen_posts) == limit:
                return GridPage(tuple(seen_posts), GridCursor(_TOP, last.id, last.at_ms))
            last = place
            seen = posts.get(post)
            if seen and audience_of(seen.post) in shown and not is_for_members(rows, post, seen.post, viewer):
                seen_posts.append(seen)
        if len(batch) <= limit or exactness.guesses > guesses:  # missing posts leave no gaps to fill
            return GridPage(tuple(seen_posts), None)
    return GridPage(tuple(seen_posts), GridCursor(_TOP, last.id, last.at_ms))


def year_cursor(year: int | None) -> GridCursor | None:
    return GridCursor(_TOP, 0, grids.year_end(year).at_ms) if year else None


def _place(cursor: GridCursor | None) -> grids.Place:
    if cursor is None:
        return grids.TOP
    return grids.Place(id_ms(cursor.place) if cursor.at_ms is None else cursor.at_ms, cursor.place)


def drafts_page(rows: Reader, author: int, after: int | None, limit: int) -> DraftsPage:
    """Return the author's drafts and scheduled posts, newest first."""
    limit = max(1, min(limit, LIMIT_MAX))
    post_ids = draft_commands.drafts(rows, author, after, limit + 1)
    following = post_ids[limit - 1] if len(post_ids) > limit else None
    return DraftsPage(load_posts(rows, post_ids[:limit], author), following)


def load_posts(rows: Reader, posts: Iterable[int], viewer: int) -> tuple[SeenPost, ...]:
    """Return the posts in the given order with the viewer's relation to them; deleted ones and held uploads
    are left out. The caller has checked that the viewer may see them."""
    keys = [PostKey(post) for post in posts]
    stored = POSTS.get_many(rows, keys)
    likes = [LikeGivenKey(viewer, key.post) for key in keys] if _is_member(viewer) else []
    liked = {key.post for key in LIKES_GIVEN.get_many(rows, likes)}
    return tuple(
        SeenPost(key.post, post, key.post in liked)
        for key in keys
        if (post := stored.get(key)) and not is_gone(post)
        if is_for_readers(post) or not is_held_upload(rows, key.post, post)
    )


# --- likes and comments --------------------------------------------------------------------------------
def likes_page(
    rows: Reader, post_id: int, viewer: int, after: int | None, limit: int, avatar_url: AvatarUrl
) -> PeoplePage:
    """Users who like the post, newest first, without those who are hidden from the viewer. Raises Refused
    `not_found`."""
    author = require_open_post(rows, post_id, viewer).author
    beyond = None if after is None else LikeListKey(post_id, after)
    entries = ((key.version, end.user, end) for key, end in LIKE_LIST.scan(rows, post_id, beyond=beyond))
    page, last = visible_entries(rows, viewer, entries, limit, author=author)
    users = user_views(rows, [user for _, user, _ in page], viewer, avatar_url)
    return PeoplePage(tuple(users), last)


def comments_page(
    rows: Reader,
    post_id: int,
    viewer: int,
    after: int | None,
    limit: int,
    avatar_url: AvatarUrl,
    find_user: FindUser = no_user,
    file_url: FileUrl | None = None,
) -> CommentPage:
    """Return the post's comments, newest first, without those of users who are hidden from the viewer. Raises
    Refused `not_found`."""
    author = require_open_post(rows, post_id, viewer).author
    entries = chain.from_iterable(comment_batches(rows, post_id, viewer, after, limit))
    page, last = visible_entries(rows, viewer, entries, limit, SKIPPED, author)
    users = short_users(rows, [user for _, user, _ in page], avatar_url)
    firsts = first_comments(rows, post_id, [place for place, _, _ in page])
    comments = [
        comment_view(place, post_id, comment, users[user], firsts.get(place, 0))
        for place, user, comment in page
    ]
    return CommentPage(tuple(with_marks(rows, comments, viewer, find_user, file_url)), last)


def comment_batches(
    rows: Reader, post_id: int, viewer: int, after: int | None, size: int
) -> Iterator[list[CommentEntry]]:
    """Yield the `comment_entries` of a post, newest first."""
    scan = COMMENTS.scan(rows, post_id, beyond=None if after is None else CommentKey(post_id, after))
    while batch := first_rows(scan, max(1, size)):
        yield comment_entries(rows, post_id, viewer, batch)


def comment_entries(
    rows: Reader, post_id: int, viewer: int, comments: Collection[tuple[CommentKey, Comment]]
) -> list[CommentEntry]:
    """Return the entries of comments. Withheld ones have the author SKIPPED: they stay, so that they count
    against ENTRIES_READ_MAX."""
    withheld = closed_comments(rows, post_id, [key.comment for key, _ in comments], viewer)
    return [(key.comment, SKIPPED if key.comment in withheld else row.author, row) for key, row in comments]


def addressed_comments(
    rows: Reader, post_id: int, viewer: int, comments: Iterable[tuple[CommentKey, Comment]]
) -> dict[int, Comment]:
    """Return these comments by their ids, in the same order, without withheld ones."""
    entries = comment_entries(rows, post_id, viewer, list(comments))
    return {place: comment for place, user, comment in entries if user != SKIPPED}


def comment_view(
    comment_id: int, post_id: int, comment: Comment, user: ShortUser, first: int = 0
) -> CommentView:
    """`first`: the comment below which it is shown."""
    at, reply_to = rfc3339(comment.created_ms), str(first) if first else None
    return CommentView(str(comment_id), str(post_id), user, comment.text, at, reply_to=reply_to)


def with_mentions(rows: Reader, comment: CommentView, find_user: FindUser) -> CommentView:
    names = in_comment(rows, find_user, int(comment.post_id), int(comment.id), comment.text)
    return msgspec.structs.replace(comment, unlinked_mentions=names) if names else comment


def with_marks(
    rows: Reader,
    comments: list[CommentView],
    viewer: int,
    find_user: FindUser,
    file_url: FileUrl | None = None,
) -> list[CommentView]:
    """Return the comments with their audiences, likes, times of edits, and unlinked mentions; with
    `file_url`, also with their photos."""
    keys = [CommentMarksKey(int(comment.post_id), int(comment.id)) for comment in comments]
    stored, marked = COMMENT_MARKS.get_many(rows, keys), []
    likes = [CommentLikeGivenKey(viewer, key.comment) for key in keys] if _is_member(viewer) else []
    liked = {key.comment for key in COMMENT_LIKES_GIVEN.get_many(rows, likes)}
    kept = COMMENT_AUDIENCES.get_many(rows, [CommentAudienceKey(key.post, key.comment) for key in keys])
    restricted = {key.comment: row for key, row in kept.items()}
    for key, comment in zip(keys, comments, strict=True):
        if (row := restricted.get(key.comment)) and row.album:
            is_mine = _is_member(viewer) and row.writer != viewer and owns_album(rows, viewer, row.album.id)
            comment = msgspec.structs.replace(comment, album_id=str(row.album.id), in_my_album=is_mine)
        elif row:
            comment = msgspec.structs.replace(comment, audience=NAMES[row.audience])
        if key.comment in liked:
            comment = msgspec.structs.replace(comment, liked_by_me=True)
        if marks := stored.get(key):
            comment = msgspec.structs.replace(
                comment, like_count=marks.likes,
                edited_at=rfc3339(marks.edited_ms) if marks.edited_ms else None,
            )  # fmt: skip
            if marks.photos and file_url:
                photos = comment_photos(rows, key.post, key.comment, int(comment.user.id))
                comment = msgspec.structs.replace(comment, photos=photo_views(file_url, viewer, photos))
        marked.append(with_mentions(rows, comment, find_user))
    return marked


def visible_entries[T](
    rows: Reader,
    viewer: int,
    entries: Iterator[tuple[int, int, T]],
    limit: int,
    but: int = NOBODY,
    author: int = NOBODY,
) -> tuple[list[tuple[int, int, T]], int | None]:
    """Return up to `limit` entries (place, user, content) of users who are visible to the viewer and not
    muted, and the last place passed, or None if the list ended. Entries of the user `but` are skipped, too;
    entries of NOBODY are for everybody.

    `author`: of the post to which the entries belong. What the author wrote is there even if the author is
    muted, and authors see what everybody wrote, because they may have to delete it."""
    limit = max(1, min(limit, LIMIT_MAX))
    page: list[tuple[int, int, T]] = []
    entries_read, last, guesses = 0, 0, exactness.guesses
    while entries_read < ENTRIES_READ_MAX:
        batch = list(islice(entries, limit + 1))  # one extra entry shows whether there are more
        others = {user for _, user, _ in batch} - {but, NOBODY}
        known = {*visible_users(rows, viewer, others, author), NOBODY}
        for entry in batch:
            if len(page) == limit:
                return page, last
            last = entry[0]
            if entry[1] in known:
                page.append(entry)
        if len(batch) <= limit or exactness.guesses > guesses:  # missing rows pass for hidden users
            return page, None
        entries_read += len(batch)
    return page, last


def visible_users(rows: Reader, viewer: int, users: set[int], author: int = NOBODY) -> set[int]:
    """Return the active users without those that the viewer blocks or is blocked by, and without limited and
    muted ones. `author` as in `visible_entries`."""
    accounts = USERS.get_many(rows, [UserKey(user) for user in users])
    known = listed(rows, {key.user: account for key, account in accounts.items()}, viewer)
    if viewer == NOBODY:
        return known
    known -= {key.user for key in BLOCKS.get_many(rows, [BlockKey(user, viewer) for user in known])}
    return known if viewer == author else known - muted(rows, viewer, known - {author})
