"""A small social network whose rows are written directly, and the feeds that its users should see.

Python sets record the same follows, blocks and likes as the rows. `Network.feed` computes a feed from them in
the simplest way.
"""

import msgspec

from cluster.partition.change_stream import StreamRecord
from cluster.partition.keys import STREAMS, Change, StreamKey
from node.features.follows import following_index
from node.features.posts.views import Renderer
from node.social import changes
from node.social.audiences import audience_of
from node.social.keys import (
    BlockKey,
    CloseFriendKey,
    CountsKey,
    FollowerKey,
    LikeGivenKey,
    MuteKey,
    PostKey,
    TimelineHeadKey,
    TimelineKey,
    UserKey,
)
from node.social.publication import pending_post
from node.social.records import (
    BLOCKS,
    CLOSE_FRIENDS,
    COUNTS,
    FOLLOWERS,
    LIKES_GIVEN,
    MUTES,
    POSTS,
    TIMELINE_HEADS,
    TIMELINES,
    USERS,
    Block,
    Counts,
    CountsMore,
    Edge,
    Like,
    PostMedia,
    PostMore,
    TimelineEntry,
    TimelineHead,
    User,
    VariantPair,
)
from storage.ids import NOTHING_MINTED, mint, partition_of
from storage.memory_rows import MemoryRows

NOW = 1_800_000_000_000


class CommittingWriter:
    """A Writer that commits each row at once."""

    def __init__(self, rows):
        self._rows = rows
        self.get, self.get_many, self.scan = rows.get, rows.get_many, rows.scan

    def put(self, key, value):
        self._rows.write({key: value})
        self._rows.commit()

    def delete(self, key):
        self._rows.write({key: None})
        self._rows.commit()


def sign(viewer, name, until_s):
    return f"viewer={viewer}&until={until_s}&name={name[:4]}"


class Network:
    def __init__(self, people, partitions=4):
        self.rows = MemoryRows()
        self.write = CommittingWriter(self.rows)
        self.now = NOW
        self.undelivered = []
        self.people = []
        self.follows = set()  # (viewer, author), as stored in the viewer's partition
        self.edges = set()  # (viewer, author), as stored in the author's partition
        self.blocks = set()  # (user, other)
        self.mutes = set()  # (user, other)
        self.friends = set()  # (author, viewer)
        self.posts = {}  # id → Post, only published ones
        self.likes = set()  # (viewer, post)
        self._minted = {}
        self._offsets = {}
        for number in range(people):
            user = self.mint(number % partitions)
            self.people.append(user)
            self.put_user(
                user, User(f"name{number}", f"Näme {number}", "", None, False, "user", "active", NOW)
            )
            self._put_counts(user)

    def mint(self, partition):
        self.now += 1
        value, last = mint(self.now, partition, self._minted.get(partition, NOTHING_MINTED))
        self._minted[partition] = last
        return value

    def user(self, user):
        return USERS.get(self.rows, UserKey(user))

    def put_user(self, user, record):
        USERS.put(self.write, UserKey(user), record)

    def change_user(self, user, **fields):
        self.put_user(user, msgspec.structs.replace(self.user(user), **fields))
        self._publish(user, changes.Restricted(user))

    def _put_counts(self, user):
        following = sum(1 for viewer, _ in self.follows if viewer == user)
        blocks = sum(1 for blocker, _ in self.blocks if blocker == user)
        mutes = sum(1 for viewer, _ in self.mutes if viewer == user)
        more = CountsMore(mutes=mutes) if mutes else None
        COUNTS.put(self.write, CountsKey(user), Counts(0, following, 0, blocks, 0, more))

    def _publish(self, author, change):
        partition = partition_of(author)
        offset = self._offsets[partition] = self._offsets.get(partition, 0) + 1
        body = changes.encode(change)
        STREAMS.put(self.write, StreamKey(partition, offset), Change(self.now, body))
        self.undelivered.append(StreamRecord(partition, offset, body))

    def delivered(self):
        records, self.undelivered = self.undelivered, []
        return records

    # --- actions of users ------------------------------------------------------------------------------
    def follow(self, viewer, author):
        if (viewer, author) in self.follows or viewer == author:
            return
        following_index.add(self.write, viewer, author, sum(1 for one, _ in self.follows if one == viewer))
        self.follows.add((viewer, author))
        self._put_counts(viewer)
        FOLLOWERS.put(
            self.write, FollowerKey(author, viewer), Edge(self.mint(partition_of(author)), self.now)
        )
        self.edges.add((viewer, author))

    def revoke(self, viewer, author):
        """Delete the author's record of a follow. In a cluster, the viewer's record is deleted by a later
        message."""
        FOLLOWERS.delete(self.write, FollowerKey(author, viewer))
        self.edges.discard((viewer, author))

    def unfollow(self, viewer, author):
        self.revoke(viewer, author)
        if (viewer, author) in self.follows:
            following_index.remove(
                self.write, viewer, author, sum(1 for one, _ in self.follows if one == viewer)
            )
            self.follows.discard((viewer, author))
            self._put_counts(viewer)

    def block(self, user, other):
        """Write only the row of the block. Tests call `revoke` and `unfollow` for its effects on follows."""
        BLOCKS.put(self.write, BlockKey(user, other), Block(True, False, self.now))
        self.blocks.add((user, other))
        self._put_counts(user)

    def unblock(self, user, other):
        BLOCKS.delete(self.write, BlockKey(user, other))
        self.blocks.discard((user, other))
        self._put_counts(user)

    def mute(self, user, other, muted=True):
        if muted:
            MUTES.put(self.write, MuteKey(user, other), Edge(self.mint(partition_of(user)), self.now))
            self.mutes.add((user, other))
        else:
            MUTES.delete(self.write, MuteKey(user, other))
            self.mutes.discard((user, other))
        self._put_counts(user)

    def choose_friend(self, author, viewer, chosen=True):
        if chosen:
            edge = Edge(self.mint(partition_of(author)), self.now)
            CLOSE_FRIENDS.put(self.write, CloseFriendKey(author, viewer), edge)
            self.friends.add((author, viewer))
        else:
            CLOSE_FRIENDS.delete(self.write, CloseFriendKey(author, viewer))
            self.friends.discard((author, viewer))

    def change_audience(self, post, audience):
        more = PostMore(audience=audience) if audience else None
        self.put_post(post, msgspec.structs.replace(self.posts[post], more=more))

    def publish(self, author, caption="", media=1):
        partition = partition_of(author)
        post, published = self.mint(partition), self.mint(partition)
        entries = tuple(picture(self.mint(partition)) for _ in range(media))
        pending = pending_post(author=author, caption=caption, created_ms=self.now, more=PostMore())
        record = msgspec.structs.replace(pending, media=entries, status="complete", published=published)
        self.put_post(post, record)
        TIMELINES.put(self.write, TimelineKey(author, published), TimelineEntry(post))
        head = TIMELINE_HEADS.get(self.rows, TimelineHeadKey(author))
        newest = TimelineHead(published, post, head.posts + 1 if head else 1)
        TIMELINE_HEADS.put(self.write, TimelineHeadKey(author), newest)
        self._publish(author, changes.Published(author, post, published))
        return post

    def put_post(self, post, record):
        POSTS.put(self.write, PostKey(post), record)
        self.posts[post] = record

    def withdraw(self, post, *, row_stays=False):
        record = self.posts.pop(post)
        author = record.author
        TIMELINES.delete(self.write, TimelineKey(author, record.published))
        head = TIMELINE_HEADS.get(self.rows, TimelineHeadKey(author))
        first = next(TIMELINES.scan(self.rows, author), None)
        if first is None:
            TIMELINE_HEADS.delete(self.write, TimelineHeadKey(author))
        else:
            newest = TimelineHead(first[0].published, first[1].post, head.posts - 1)
            TIMELINE_HEADS.put(self.write, TimelineHeadKey(author), newest)
        if row_stays:
            POSTS.put(self.write, PostKey(post), msgspec.structs.replace(record, deleting=True))
        else:
            POSTS.delete(self.write, PostKey(post))
        self._publish(author, changes.Withdrawn(author, post, record.published))

    def like(self, viewer, post):
        LIKES_GIVEN.put(self.write, LikeGivenKey(viewer, post), Like(self.mint(0), self.now))
        self.likes.add((viewer, post))
        self.put_post(post, msgspec.structs.replace(self.posts[post], likes=self.posts[post].likes + 1))

    def unlike(self, viewer, post):
        LIKES_GIVEN.delete(self.write, LikeGivenKey(viewer, post))
        self.likes.discard((viewer, post))

    # --- expected results ------------------------------------------------------------------------------
    def visible(self, viewer, post):
        author = self.posts[post].author
        if self.user(author).state != "active" or (viewer, author) in self.blocks:
            return False
        followed = (viewer, author) in self.follows and (viewer, author) in self.edges
        if author == viewer or not followed or (viewer, author) in self.mutes:
            return author == viewer
        audience = audience_of(self.posts[post])
        return audience in ("", "followers") or (audience == "close" and (author, viewer) in self.friends)

    def feed(self, viewer, before=None):
        """Return the ids of all posts in the viewer's feed, newest first, or only those before a cursor."""
        seen = [post for post in self.posts if self.visible(viewer, post)]
        seen.sort(key=lambda post: -self.posts[post].published)
        return [post for post in seen if before is None or self.posts[post].published < before]

    def rendered(self, viewer, posts):
        """Return these posts as JSON, each encoded from a new struct without any cache."""
        renderer = Renderer(sign)
        views = [
            renderer.view(
                post,
                self.posts[post],
                self.user(self.posts[post].author),
                viewer,
                (viewer, post) in self.likes,
                self.now,
            )
            for post in posts
        ]
        return msgspec.json.encode(views)


def picture(media):
    variants = tuple(
        VariantPair((media + n).to_bytes(32, "big"), (media + n).to_bytes(32, "little"), 10 * n, 8 * n)
        for n in range(1, 5)
    )
    return PostMedia(media, "image/png", 40, 32, "alt ✓", "LEHV6nWB", media.to_bytes(32, "big"), variants)
