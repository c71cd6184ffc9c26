"""Checks rows: their checksums and types, and whether they are consistent with each other. Changes nothing.

Each check looks at one row and scans the rows that belong to it, so memory is bounded. Rows of different
partitions, such as both ends of a follow, are only consistent while no message is being delivered, so they
are compared only if the node is at rest.
"""

from collections import Counter
from collections.abc import Callable, Iterable, Iterator
from contextlib import suppress
from types import ModuleType
from typing import Any, Final

from cluster.members import layout_rows, meta_rows
from cluster.partition import keys as cluster_keys
from cluster.partition.keys import (
    DEAD_LETTERS,
    HEADS,
    HEADS_PARTITION,
    INBOX_CURSORS,
    OUTBOX,
    STREAMS,
    WORK,
    Head,
    InboxCursorKey,
)
from node.features.follows import following_index
from node.features.state_machine import MODULES
from node.social import records
from node.social.audiences import CLOSE, COMMENT_AUDIENCES, audience_of
from node.social.blob_references import blob_partition
from node.social.grids import UPLOAD_GRIDS, UploadGridKey, grid_key, upload_key
from node.social.keys import (
    BlobKey,
    BlobReferenceKey,
    CommentKey,
    CommentMadeKey,
    CommentPostKey,
    CountsKey,
    DraftKey,
    FollowerKey,
    FollowingKey,
    FollowRequestKey,
    GridKey,
    HeldCommentKey,
    IdleBlobKey,
    LikeGivenKey,
    LikeKey,
    MutedByKey,
    PartListKey,
    PostKey,
    ScheduledKey,
    TimelineHeadKey,
    UserKey,
)
from node.social.media import blob_visibility
from node.social.post_kinds import is_album_only
from node.social.post_states import is_deleted, is_trashed, trash_stamp
from node.social.publication import is_imported
from node.social.records import (
    BLOB_REFERENCES,
    BLOBS,
    BLOCK_LIST,
    BLOCKS,
    CLOSE_FRIENDS,
    COMMENT_POSTS,
    COMMENTS,
    COMMENTS_MADE,
    COUNTS,
    DRAFTS,
    FOLLOW_REQUEST_LIST,
    FOLLOW_REQUESTS,
    FOLLOWER_LIST,
    FOLLOWERS,
    FOLLOWING,
    FOLLOWING_LIST,
    GRIDS,
    HELD_COMMENTS,
    IDLE_BLOBS,
    IMPORTS,
    LIKE_LIST,
    LIKES,
    LIKES_GIVEN,
    MUTED_BY,
    MUTES,
    PART_LISTS,
    POSTS,
    RESERVATIONS,
    SCHEDULED,
    TIMELINE_HEADS,
    TIMELINES,
    USERS,
    Blob,
    Counts,
    CountsMore,
    InGrid,
    ListedParts,
    Post,
    User,
)
from node.social.trash_rows import TRASH, TrashKey
from node.social.visibility import story_of
from storage.ids import partition_of
from storage.keys import KeyDamaged, partition_range
from storage.part_list import InvalidPartList, PartList, list_name
from storage.records import RecordDamaged, RecordTooNew
from storage.rows import Reader, Table

FAMILY_AT: Final = 2  # position of the byte of a key with its kind or family
KIND_AT: Final = 11  # position of the kind in keys of a family: after partition, family and owner
NO_COUNTS: Final = Counts(followers=0, following=0, requested=0, blocks=0, uploads=0)
Finding = str


class Kinds:
    """Finds the table to which a key belongs."""

    def __init__(self, modules: Iterable[ModuleType]) -> None:
        self.names: dict[int, str] = {}
        self._plain: dict[int, Table[Any, Any]] = {}
        self._families: dict[int, dict[int, Table[Any, Any]]] = {}
        for module in modules:
            for name, table in vars(module).items():
                if isinstance(table, Table):
                    self.names.setdefault(id(table), name)
                    self._add(table)

    def _add(self, table: Table[Any, Any]) -> None:
        prefix = table.key.prefix(0)
        if len(prefix) == KIND_AT + 1:
            self._families.setdefault(prefix[FAMILY_AT], {})[prefix[KIND_AT]] = table
        else:
            self._plain[prefix[FAMILY_AT]] = table

    def of(self, key: bytes) -> Table[Any, Any] | None:
        if len(key) <= FAMILY_AT:
            return None
        family = self._families.get(key[FAMILY_AT])
        if family is not None:
            return family.get(key[KIND_AT]) if len(key) > KIND_AT else None
        return self._plain.get(key[FAMILY_AT])


def every_kind() -> Kinds:
    return Kinds((cluster_keys, layout_rows, meta_rows, records, *MODULES))


def check_partition(rows: Reader, kinds: Kinds, partition: int, seen: Counter[str]) -> Iterator[Finding]:
    """Check that every row of a partition can be decoded and is consistent with the others there."""
    for key, value in rows.scan(*partition_range(partition)):
        table = kinds.of(key)
        if table is None:
            yield f"key {key.hex()}: its kind is unknown"
            continue
        seen[kinds.names[id(table)].lower()] += 1
        try:
            row = table.key.decode(key), table.codec.decode(key, value)
        except (KeyDamaged, RecordDamaged, RecordTooNew) as error:
            yield str(error)
            continue
        check = CHECKS.get(id(table))
        if check is not None:
            yield from undamaged(check(rows, *row))


def undamaged(findings: Iterator[Finding]) -> Iterator[Finding]:
    """Return the findings before the first unreadable row, which is reported elsewhere."""
    with suppress(KeyDamaged, RecordDamaged, RecordTooNew):
        yield from findings


def check_head(rows: Reader, partition: int, head: Head) -> Iterator[Finding]:
    """Compare the counters in the head of a partition with its rows."""
    counted = {
        "outbox_rows": (_count(OUTBOX.scan(rows, partition)), head.outbox_rows),
        "work_rows": (_count(WORK.scan(rows, partition)), head.work_rows),
        "dead_rows": (_count(DEAD_LETTERS.scan(rows, partition)), head.dead_rows),
        "stream": (_count(STREAMS.scan(rows, partition)), head.stream_next - head.stream_first),
    }
    yield from _compared(f"partition {partition}", counted)


def under_way(rows: Reader, partition: int) -> bool:
    """Return whether a message of the partition has not been received yet. Received ones may still be in the
    outbox."""
    for key, _ in OUTBOX.scan(rows, partition):
        taken = INBOX_CURSORS.get(rows, InboxCursorKey(key.destination, partition))
        if taken is None or taken.sequence < key.sequence:
            return True
    return False


def heads(rows: Reader) -> dict[int, Head]:
    return {key.of: head for key, head in HEADS.scan(rows, HEADS_PARTITION)}


def _compared(what: str, counted: dict[str, tuple[int, int]]) -> Iterator[Finding]:
    for name, (there, said) in counted.items():
        if there != said:
            yield f"{what}: {name} is {said}, but the number of rows is {there}"


def _count(rows: Iterator[Any]) -> int:
    return sum(1 for _ in rows)


# --- within one partition ------------------------------------------------------------------------------
def _user(rows: Reader, key: UserKey, user: User) -> Iterator[Finding]:
    if user.state == "deleted":
        return  # its rows are being deleted, beginning with its counters
    if not COUNTS.has(rows, CountsKey(key.user)):
        yield f"user {key.user}: has no counts"
        return
    yield from check_counts(rows, key.user)


def check_counts(rows: Reader, owner: int) -> Iterator[Finding]:
    """Compare the counts and lists of a user with the rows. A deleted user has none of them."""
    counts = COUNTS.get(rows, CountsKey(owner)) or NO_COUNTS
    more = counts.more or CountsMore()
    edges = [edge.granted for _, edge in FOLLOWING.scan(rows, owner)]
    mine = sum(block.by_user for _, block in BLOCKS.scan(rows, owner))
    followers = _count(FOLLOWERS.scan(rows, owner))
    granted = sum(edges)
    counted = {
        "followers": (followers, counts.followers),
        "follower list": (followers, _count(FOLLOWER_LIST.scan(rows, owner))),
        "request list": (
            _count(FOLLOW_REQUESTS.scan(rows, owner)),
            _count(FOLLOW_REQUEST_LIST.scan(rows, owner)),
        ),
        "following": (granted, counts.following),
        "following list": (granted, _count(FOLLOWING_LIST.scan(rows, owner))),
        "following packs": (granted, len(set(following_index.read(rows, owner)))),
        "requested": (len(edges) - granted, counts.requested),
        "blocks": (mine, counts.blocks),
        "block list": (mine, _count(BLOCK_LIST.scan(rows, owner))),
        "imported posts": (_imported(rows, owner), more.imported),
        "uploads to albums": (
            sum(entry.published for _, entry in UPLOAD_GRIDS.scan(rows, owner)),
            more.album_only,
        ),
        "restricted posts": (
            sum(bool(audience_of(post)) for post in _published(rows, owner)),
            more.for_followers + more.for_close_friends + more.for_author,
        ),
        "posts for close friends": (
            sum(audience_of(post) == CLOSE for post in _published(rows, owner)),
            more.for_close_friends,
        ),
        "mutes": (_count(MUTES.scan(rows, owner)), more.mutes),
    }
    yield from _compared(f"user {owner}", counted)
    yield from _timeline(rows, owner)
    for key, _ in CLOSE_FRIENDS.scan(rows, owner):
        if not FOLLOWERS.has(rows, FollowerKey(owner, key.viewer)):
            yield f"user {owner}: user {key.viewer} is a close friend, but does not follow"


def _published(rows: Reader, owner: int) -> Iterator[Post]:
    """Yield the published posts of a user, imported ones among them."""
    ids = [entry.post for _, entry in TIMELINES.scan(rows, owner)]
    ids += [of.post for _, of in IMPORTS.scan(rows, owner)]
    for post_id in ids:
        post = POSTS.get(rows, PostKey(post_id))
        if post is not None and post.published and story_of(post) is None:
            yield post


def _imported(rows: Reader, owner: int) -> int:
    """Return the number of published posts that were imported."""
    posts = (POSTS.get(rows, PostKey(of.post)) for _, of in IMPORTS.scan(rows, owner))
    return sum(bool(post and post.published and is_imported(post) and not story_of(post)) for post in posts)


def _timeline(rows: Reader, owner: int) -> Iterator[Finding]:
    newest = next(TIMELINES.scan(rows, owner), None)
    head = TIMELINE_HEADS.get(rows, TimelineHeadKey(owner))
    posts = _count(TIMELINES.scan(rows, owner))
    yield from _compared(f"user {owner}", {"posts": (posts, head.posts if head else 0)})
    if head is not None and newest is not None:
        key, entry = newest
        if (head.published, head.post) != (key.published, entry.post):
            yield f"user {owner}: the timeline's head is post {head.post}, but the newest is {entry.post}"
    for key, entry in TIMELINES.scan(rows, owner):
        post = POSTS.get(rows, PostKey(entry.post))
        if post is None or post.published != key.published:
            yield f"user {owner}: the timeline has post {entry.post}, which was not published at that time"


def _post(rows: Reader, key: PostKey, post: Post) -> Iterator[Finding]:
    if is_deleted(post):
        return
    yield from check_counts_of_post(rows, key.post)
    more = post.more
    if is_trashed(post):
        if not TRASH.has(rows, TrashKey(post.author, trash_stamp(post))):
            yield f"post {key.post}: the trash does not have it"
    elif more is not None and more.draft:
        if not DRAFTS.has(rows, DraftKey(post.author, key.post)):
            yield f"post {key.post}: the list of drafts does not have it"
        at_ms = more.publish_at_ms
        if at_ms and not SCHEDULED.has(rows, ScheduledKey(partition_of(key.post), at_ms, key.post)):
            yield f"post {key.post}: the schedule does not have it"


def _in_grid(rows: Reader, key: GridKey, listed: InGrid) -> Iterator[Finding]:
    post = POSTS.get(rows, PostKey(key.post))
    if post is None or bool(post.published) != listed.published or grid_key(key.post, post) != key:
        yield f"user {key.author}: the grid has post {key.post} at the wrong place, or wrongly"


def _in_uploads(rows: Reader, key: UploadGridKey, listed: InGrid) -> Iterator[Finding]:
    post = POSTS.get(rows, PostKey(key.post))
    if post is None or not is_album_only(post) or GRIDS.has(rows, grid_key(key.post, post)):
        yield f"user {key.author}: post {key.post} is wrongly among the uploads to albums"
    elif bool(post.published) != listed.published or upload_key(key.post, post) != key:
        yield f"user {key.author}: the uploads to albums have post {key.post} at the wrong place"


def check_counts_of_post(rows: Reader, post: int) -> Iterator[Finding]:
    """Compare the counts and the list of likes of a post with the rows. A deleted post has none of them."""
    stored = POSTS.get(rows, PostKey(post))
    likes = _count(LIKES.scan(rows, post))
    counted = {
        "likes": (likes, stored.likes if stored else 0),
        "like list": (likes, _count(LIKE_LIST.scan(rows, post))),
        "comments": (_count(COMMENTS.scan(rows, post)), stored.comments if stored else 0),
    }
    yield from _compared(f"post {post}", counted)
    for key, _ in COMMENT_AUDIENCES.scan(rows, post):
        if not COMMENT_POSTS.has(rows, CommentPostKey(key.comment)):
            yield f"post {post}: comment {key.comment} has an audience, but does not exist"


def _blob(rows: Reader, key: Any, blob: Blob) -> Iterator[Finding]:
    references = public = 0
    for _, reference in BLOB_REFERENCES.scan(rows, key.partition, key.hash):
        references += 1
        public += reference.public
    reservations = _count(RESERVATIONS.scan(rows, key.partition, key.hash))
    counted = {
        "references": (references, blob.references),
        "public": (public, blob.public),
        "reservations": (reservations, blob.reservations),
    }
    yield from _compared(f"blob {key.hash.hex()}", counted)
    idle = IDLE_BLOBS.has(rows, IdleBlobKey(key.partition, blob.idle_since_ms, key.hash))
    if idle != (blob.references + blob.reservations == 0):
        yield f"blob {key.hash.hex()}: the list of unreferenced blobs is wrong about it"


def _part_list(rows: Reader, key: Any, listed: ListedParts) -> Iterator[Finding]:
    blob = BLOBS.get(rows, BlobKey(key.partition, key.hash))
    try:
        size = PartList.decode(listed.parts).size
    except InvalidPartList as error:
        yield f"blob {key.hash.hex()}: its list of parts is invalid: {error}"
        return
    if list_name(listed.parts) != key.hash:
        yield f"blob {key.hash.hex()}: its list of parts is that of {list_name(listed.parts).hex()}"
    if blob is None or blob.size != size:
        yield f"blob {key.hash.hex()}: its parts have {size} bytes, but its own row is missing or disagrees"


CHECKS: Final[dict[int, Callable[[Reader, Any, Any], Iterator[Finding]]]] = {
    id(USERS): _user,
    id(POSTS): _post,
    id(GRIDS): _in_grid,
    id(UPLOAD_GRIDS): _in_uploads,
    id(BLOBS): _blob,
    id(PART_LISTS): _part_list,
}


# --- between partitions, at rest -----------------------------------------------------------------------
def check_ends(rows: Reader, owner: int) -> Iterator[Finding]:
    """Check that other users, posts and blobs have the counterparts of a user's rows."""
    yield from check_follows(rows, owner)
    for muted, _ in MUTES.scan(rows, owner):
        if not MUTED_BY.has(rows, MutedByKey(muted.other, owner)):
            yield f"user {owner} muted {muted.other}, who has no record of it"
    for given, mine in LIKES_GIVEN.scan(rows, owner):
        like = LIKES.get(rows, LikeKey(given.post, owner))
        if like is None or like.version != mine.version:
            yield f"user {owner} likes post {given.post}, which has no record of it"
    for comment_key, on in COMMENTS_MADE.scan(rows, owner):
        keys = CommentKey(on.post, comment_key.comment), HeldCommentKey(on.post, comment_key.comment)
        if not (COMMENTS.has(rows, keys[0]) or HELD_COMMENTS.has(rows, keys[1])):
            yield f"user {owner} wrote comment {comment_key.comment}, but post {on.post} has no record of it"
    for medium_key, medium in records.MEDIA.scan(rows, owner):
        for digest in blob_visibility(medium):
            reference = BlobReferenceKey(blob_partition(digest), digest, medium_key.media)
            if not BLOB_REFERENCES.has(rows, reference):
                yield f"medium {medium_key.media}: blob {digest.hex()} has no reference to it"


def check_follows(rows: Reader, owner: int) -> Iterator[Finding]:
    """Compare both ends of each follow and follow request: they exist, and have the same version."""
    for granted, table, what in (
        (True, FOLLOWERS, "follows"),
        (False, FOLLOW_REQUESTS, "has requested to follow"),
    ):
        for key, edge in table.scan(rows, owner):
            other = FOLLOWING.get(rows, FollowingKey(key.viewer, owner))
            if other is None or other.granted != granted or other.version != edge.version:
                yield f"user {key.viewer} {what} {owner}, but has no record of it"
    for following, mine in FOLLOWING.scan(rows, owner):
        if mine.granted:
            if not FOLLOWERS.has(rows, FollowerKey(following.author, owner)):
                yield f"user {owner} follows {following.author}, who has no record of it"
        elif not FOLLOW_REQUESTS.has(rows, FollowRequestKey(following.author, owner)):
            yield f"user {owner} has requested to follow {following.author}, who has no record of it"


def check_ends_of_post(rows: Reader, post: int) -> Iterator[Finding]:
    for like, _ in LIKES.scan(rows, post):
        if not LIKES_GIVEN.has(rows, LikeGivenKey(like.user, post)):
            yield f"post {post}: user {like.user} has no record of liking it"
    for comment, written in COMMENTS.scan(rows, post):
        if not COMMENTS_MADE.has(rows, CommentMadeKey(written.author, comment.comment)):
            yield f"post {post}: user {written.author} has no record of comment {comment.comment}"


def check_ends_of_list(rows: Reader, blob_hash: bytes) -> Iterator[Finding]:
    """Check that the parts of a large blob have references to its list."""
    listed = PART_LISTS.get(rows, PartListKey(blob_partition(blob_hash), blob_hash))
    if listed is None:
        return
    for part in PartList.decode(listed.parts).hashes():
        if not BLOB_REFERENCES.has(rows, BlobReferenceKey(blob_partition(part), part, listed.number)):
            yield f"blob {blob_hash.hex()}: its part {part.hex()} has no reference to it"
