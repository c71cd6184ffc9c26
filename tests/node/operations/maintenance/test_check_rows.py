"""The invariants between rows: intact rows have no findings, and each corrupted row has one that names it."""

from collections import Counter

import msgspec
import pytest

from node.features.deletion.commands import DeleteAccount
from node.features.follows.commands import Follow
from node.features.posts.choices import Choices
from node.features.posts.commands import Created, CreatePost
from node.features.posts.comment_commands import AddComment, Added
from node.features.posts.like_commands import Like
from node.operations.maintenance import check_rows
from node.social.keys import (
    CommentKey,
    CommentMadeKey,
    CountsKey,
    FollowerKey,
    FollowingKey,
    FollowRequestKey,
    LikeGivenKey,
    LikeKey,
    PostKey,
    TimelineHeadKey,
)
from node.social.records import (
    COMMENTS,
    COMMENTS_MADE,
    COUNTS,
    DRAFTS,
    FOLLOW_REQUESTS,
    FOLLOWERS,
    FOLLOWING,
    GRIDS,
    LIKES,
    LIKES_GIVEN,
    POSTS,
    SCHEDULED,
    TIMELINE_HEADS,
    InGrid,
)
from storage.ids import partition_of
from storage.rows import Overlay
from tests.node.social.media_fixture import MediaNetwork


class Site:
    """Bob follows Ann, has requested to follow Cat, who is private, and likes Ann's post with a comment."""

    def __init__(self):
        self.network = MediaNetwork()
        self.ann, self.bob = self.network.sign_up("ann"), self.network.sign_up("bob")
        self.cat = self.network.sign_up("cat", private=True)
        self.post = self.network.post(self.ann)
        for author in (self.ann, self.cat):
            self.network.run(author, Follow(author, self.bob))
        self.network.run(self.post, Like(self.bob, self.post))
        self.comment = self.network.run(self.post, AddComment(self.bob, self.post, "hello"), Added).comment
        self.network.settle()

    def findings(self, rows):
        found = []
        for user in (self.ann, self.bob, self.cat):
            found += [*check_rows.check_counts(rows, user), *check_rows.check_ends(rows, user)]
        found += check_rows.check_counts_of_post(rows, self.post)
        return [*found, *check_rows.check_ends_of_post(rows, self.post)]


@pytest.fixture(scope="module")
def site():
    return Site()


def changed(table, key, **fields):
    """Return a function that changes fields of a row."""

    def change(rows):
        record = table.get(rows, key)
        assert record is not None
        table.put(rows, key, msgspec.structs.replace(record, **fields))

    return change


def deleted(table, key):
    def delete(rows):
        assert table.has(rows, key)
        table.delete(rows, key)

    return delete


def test_intact_rows_have_no_findings(site):
    assert site.findings(site.network.rows) == []


CORRUPTIONS = [
    # counts that do not match the rows
    ("followers is 5, but the number of rows is 1", lambda s: changed(COUNTS, CountsKey(s.ann), followers=5)),
    ("following is 5, but the number of rows is 1", lambda s: changed(COUNTS, CountsKey(s.bob), following=5)),
    ("requested is 5, but the number of rows is 1", lambda s: changed(COUNTS, CountsKey(s.bob), requested=5)),
    ("blocks is 5, but the number of rows is 0", lambda s: changed(COUNTS, CountsKey(s.cat), blocks=5)),
    ("followers is 0, but the number of rows is 1", lambda s: deleted(COUNTS, CountsKey(s.ann))),
    (
        "posts is 5, but the number of rows is 1",
        lambda s: changed(TIMELINE_HEADS, TimelineHeadKey(s.ann), posts=5),
    ),
    ("likes is 5, but the number of rows is 1", lambda s: changed(POSTS, PostKey(s.post), likes=5)),
    ("comments is 5, but the number of rows is 1", lambda s: changed(POSTS, PostKey(s.post), comments=5)),
    ("likes is 0, but the number of rows is 1", lambda s: deleted(POSTS, PostKey(s.post))),
    # edges of which one end is missing or different
    ("{bob} follows {ann}, who has no record", lambda s: deleted(FOLLOWERS, FollowerKey(s.ann, s.bob))),
    ("{bob} follows {ann}, but has no record", lambda s: deleted(FOLLOWING, FollowingKey(s.bob, s.ann))),
    (
        "{bob} follows {ann}, but has no record",
        lambda s: changed(FOLLOWERS, FollowerKey(s.ann, s.bob), version=1),
    ),
    (
        "{bob} has requested to follow {cat}, who has no record",
        lambda s: deleted(FOLLOW_REQUESTS, FollowRequestKey(s.cat, s.bob)),
    ),
    (
        "{bob} has requested to follow {cat}, but has no record",
        lambda s: changed(FOLLOWING, FollowingKey(s.bob, s.cat), granted=True),
    ),
    ("{bob} likes post {post}, which has no record", lambda s: deleted(LIKES, LikeKey(s.post, s.bob))),
    ("user {bob} has no record of liking it", lambda s: deleted(LIKES_GIVEN, LikeGivenKey(s.bob, s.post))),
    ("{bob} wrote comment {comment}, but post", lambda s: deleted(COMMENTS, CommentKey(s.post, s.comment))),
    (
        "user {bob} has no record of comment {comment}",
        lambda s: deleted(COMMENTS_MADE, CommentMadeKey(s.bob, s.comment)),
    ),
]


@pytest.mark.parametrize(("finding", "corruption"), CORRUPTIONS)
def test_a_corrupted_row_is_found(site, finding, corruption):
    rows = Overlay(site.network.rows)
    corruption(site)(rows)
    found = site.findings(rows)
    assert any(finding.format(**vars(site)) in one for one in found), found


def test_a_deleted_user_has_no_rows():
    site = Site()
    site.network.run(site.bob, DeleteAccount(site.bob))
    site.network.settle()
    assert site.findings(site.network.rows) == []


@pytest.mark.parametrize("broken", ["grid", "draft", "schedule"])
def test_grids_and_drafts_are_compared_with_posts(broken):
    network = MediaNetwork()
    ann = network.sign_up("ann")
    post, medium, at_ms = network.post(ann), network.ready_medium(ann), network.now + 10**6
    choices = Choices(publish_at_ms=at_ms)
    draft = network.run(ann, CreatePost(ann, "", "", (), (medium,), choices), Created).post
    network.settle()
    rows, home = Overlay(network.rows), partition_of(ann)

    def findings():
        return list(check_rows.check_partition(rows, check_rows.every_kind(), home, Counter()))

    assert findings() == []
    table, key = {
        "grid": (GRIDS, next(GRIDS.scan(rows, ann))[0]),
        "draft": (DRAFTS, DRAFTS.key(ann, draft)),
        "schedule": (SCHEDULED, SCHEDULED.key(home, at_ms, draft)),
    }[broken]
    if broken == "grid":
        table.put(rows, key, InGrid(published=False))
    else:
        table.delete(rows, key)
    (found,) = findings()
    assert str(post if broken == "grid" else draft) in found
