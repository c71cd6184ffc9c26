"""The audiences in the search index against the rules in the rows, after each step of many histories.

The index may offer a reader too much, because the rows check each match. It must not leave out anything that
the reader sees, and what it counts as public must be public.
"""

from collections import Counter
from contextlib import suppress
from functools import partial

import pytest

from cluster.partition.commands import Refused
from node.features.album_access.reads import listed_uploads
from node.features.album_access.rows import ALBUMS, may_see
from node.features.booking.reads import is_listed
from node.features.booking.rows import BOOKING_EVENTS, EventKey
from node.features.discovery.index_file import IndexFile
from node.features.discovery.index_parts import index_parts
from node.features.discovery.scope import ALL
from node.features.discovery.search import IndexSearch, Order, Reach, searches_of
from node.features.follows import following_index
from node.features.member_groups.rows import joined_or_requested
from node.features.posts.commands import EditPost
from node.features.posts.comment_commands import AddComment
from node.social.album_uses import AlbumKey
from node.social.audiences import AUDIENCES
from node.social.post_states import is_for_readers
from node.social.records import COMMENTS
from node.social.visibility import ANY_MEMBER, NOBODY, find_posts
from storage.ids import partition_of
from tests.node.features.booking.booking_fixture import Box
from tests.node.features.discovery.index_fixture import build
from tests.node.features.feeds.histories import GROUP, TAG, play_each_change, play_random_histories
from tests.storage.examples import examples

WORDS = {"posts": TAG, "uploads": TAG, "comments": TAG, "albums": "trip", "events": TAG}


class Comparison:
    def __init__(self, path, opened, site, verdicts):
        self.site, self.verdicts = site, verdicts
        ann, bob, cat, *_ = site.people
        plans = [*((user, audience) for user in (ann, bob, cat) for audience in AUDIENCES[:3]), (bob, GROUP)]
        self.events = [
            Box(site, user, title=TAG, audience=site._stored(audience, user, user)).id
            for user, audience in plans
        ]
        self.partitions = sorted(set(map(partition_of, site.people)))
        while opened:
            opened.pop().close()
        for file in path.glob("index.db*"):
            file.unlink()
        heads = [(partition, site.head(partition)) for partition in self.partitions]
        self.index = IndexFile(path / "index.db", 1, index_parts())
        opened.append(self.index)
        self.index.check(heads)
        self.index.add_partitions(heads)
        build(site, self.index)

    def __call__(self):
        site, rows = self.site, self.site.rows
        self._add_words()
        if not site.is_settled:  # The index reads each partition's own rows, some of which are yet to come.
            return
        for partition in self.partitions:
            while self.index.follow(rows, partition):
                pass
            self.index.outdate(partition)
        self.index.compare_outdated(rows)
        posts = {post_id for post_id in site.authors if (post := site.row(post_id)) and post.caption}
        for viewer in (NOBODY, *site.active_people()):
            follows = {viewer, *following_index.read(rows, viewer), *joined_or_requested(rows, viewer)}
            search = IndexSearch(self.index.tables, follows if viewer else (), reach=Reach(viewer))
            for kind, (seen, candidates) in self._by_the_rules(viewer, posts).items():
                searches = searches_of(WORDS[kind])
                ranked = {candidate[0] for candidate in search.newest(kind, searches)}
                assert ranked == {entry.id for entry in search.in_order(kind, searches, Order())}
                assert not seen - ranked, (kind, viewer)
                self.verdicts.note(kind, viewer, ranked, candidates)
        for viewer in (NOBODY, ANY_MEMBER):
            public = [
                post for post in find_posts(rows, site.authors, viewer).values() if is_for_readers(post)
            ]
            for kind, names in (
                ("tags", [tag for post in public for tag in post.hashtags]),
                ("places", [post.location.lower() for post in public if post.location]),
            ):
                count = ALL.posts(kind, "o", for_visitors=viewer == NOBODY)
                counted = self.index.tables.execute(f"SELECT name, {count} FROM search_{kind} AS o")
                assert Counter(dict(counted)) == Counter(names), (kind, viewer)

    def _add_words(self):
        """Give each post a caption, a place and a comment, so that a search can find it."""
        for post_id in self.site.authors:
            if (post := self.site.row(post_id)) and is_for_readers(post) and not post.location:
                with suppress(Refused):
                    self.site.run(post_id, EditPost(post.author, post_id, f"#{TAG}", (TAG,), "Kiel", ()))
                    self.site.run(post_id, AddComment(post.author, post_id, TAG))

    def _by_the_rules(self, viewer, posts):
        """Return by kind what the viewer may find, and all that exists."""
        rows = self.site.rows
        seen = {post_id for post_id, post in find_posts(rows, posts, viewer).items() if is_for_readers(post)}
        comments = {key.comment: post_id for post_id in posts for key, _ in COMMENTS.scan(rows, post_id)}
        albums = ALBUMS.get_many(rows, map(AlbumKey, self.site.owners))
        events = BOOKING_EVENTS.get_many(rows, map(EventKey, self.events))
        return {
            "posts": (seen, posts),
            "uploads": ({*listed_uploads(rows, posts - seen, viewer)}, posts),
            "comments": ({comment for comment, post_id in comments.items() if post_id in seen}, {*comments}),
            "albums": (
                {key.album for key, row in albums.items() if may_see(rows, row, viewer)},
                {*self.site.owners},
            ),
            "events": (
                {key.event for key, row in events.items() if is_listed(rows, row, viewer)},
                {*self.events},
            ),
        }


@pytest.fixture
def comparison(tmp_path):
    opened = []
    yield partial(Comparison, tmp_path, opened)
    for index in opened:
        index.close()


@pytest.mark.slow
def test_the_index_follows_the_rules_through_each_change(comparison):
    play_each_change(comparison)


@pytest.mark.slow
@pytest.mark.hypothesis
def test_the_index_follows_the_rules_through_any_history(comparison):
    play_random_histories(comparison, examples(32))
