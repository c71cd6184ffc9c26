"""Hot rows: the cache returns the same rows as the store, and feeds that use it are equal to feeds that do
not, byte for byte."""

import pytest
from hypothesis import given, settings
from hypothesis import strategies as st
from hypothesis.stateful import RuleBasedStateMachine, initialize, invariant, rule

from cluster.partition.commands import Refused
from node.features.accounts import commands as accounts
from node.features.blocks import commands as blocks
from node.features.feeds.reader import Feeds
from node.features.follows import commands as follows
from node.features.posts import like_commands as likes
from node.features.posts.views import Renderer
from node.runtime.hot_rows import ROW_BYTES, HotRows
from node.runtime.settings import Feed
from storage.memory_rows import MemoryRows
from tests.node.social.media_fixture import MediaNetwork
from tests.storage.examples import examples

KEYS = [b"\0\0%d" % number for number in range(12)]


@pytest.mark.slow
@given(
    st.lists(st.tuples(st.booleans(), st.lists(st.sampled_from(KEYS), min_size=1)), max_size=60), st.data()
)
@settings(max_examples=examples(200))
def test_the_cache_returns_the_same_rows_as_the_store(steps, data):
    rows = MemoryRows()
    hot = HotRows(data.draw(st.sampled_from([0, 3 * ROW_BYTES, 8 * ROW_BYTES, 1 << 20])))
    for writes, keys in steps:
        if writes:
            values = {key: data.draw(st.one_of(st.none(), st.binary(min_size=1, max_size=4))) for key in keys}
            rows.write(values)
            rows.commit()
            hot.changed(values)
        else:
            assert hot.over(rows).get_many(keys) == rows.get_many(keys)
    assert hot.statistics().bytes <= (1 << 20) + ROW_BYTES


def test_the_cache_is_limited_and_a_hit_reads_no_row():
    rows, hot = MemoryRows(), HotRows(100 * ROW_BYTES)
    rows.write({number.to_bytes(8, "big"): b"value" for number in range(1000)})
    for number in range(1000):
        hot.over(rows).get_many([number.to_bytes(8, "big")])
        assert hot.statistics().bytes <= 102 * ROW_BYTES
    last = (999).to_bytes(8, "big")
    assert hot.over(MemoryRows()).get_many([last]) == {last: b"value"}
    hot.changed([last])
    assert hot.over(MemoryRows()).get_many([last]) == {}
    assert hot.statistics().forgotten == 1


class FeedsWithHotRows(RuleBasedStateMachine):
    """Users post, follow, block and like. Their feeds are read with hot rows and without."""

    @initialize()
    def begin(self):
        self.network = MediaNetwork()
        small = 40 * ROW_BYTES  # small enough to evict rows
        self.hot = Feeds(Feed(), Renderer(self.sign), shards=2, hot=HotRows(small))
        self.plain = Feeds(Feed(cache_bytes=0), Renderer(self.sign), shards=2)
        self.network.on_rows = self.hot.hot.changed
        self.network.on_changes = lambda changes: self.hot.changed(changes, self.network.now)
        self.people = [self.network.sign_up(name) for name in ("ann", "bob", "cid", "dan")]
        self.posts = []

    @staticmethod
    def sign(viewer, name, until_s):
        return f"viewer={viewer}&until={until_s}"

    @rule(who=st.integers(0, 3))
    def post(self, who):
        self.posts.append(self.network.post(self.people[who], f"post {len(self.posts)}"))

    @rule(who=st.integers(0, 3), whom=st.integers(0, 3), end=st.booleans())
    def follow(self, who, whom, end):
        viewer, author = self.people[who], self.people[whom]
        command = follows.Unfollow(author, viewer) if end else follows.Follow(author, viewer)
        self.try_(author, command)

    @rule(who=st.integers(0, 3), whom=st.integers(0, 3), end=st.booleans())
    def block(self, who, whom, end):
        kind = blocks.UnblockUser if end else blocks.BlockUser
        self.try_(self.people[who], kind(self.people[who], self.people[whom]))

    @rule(who=st.integers(0, 3), which=st.integers(0, 30))
    def like(self, who, which):
        if which < len(self.posts):
            self.try_(self.posts[which], likes.Like(self.people[who], self.posts[which]))

    @rule(which=st.integers(0, 30))
    def delete(self, which):
        row = self.network.row(self.posts[which]) if which < len(self.posts) else None
        if row is not None and not row.deleting:
            self.network.delete(row.author, self.posts[which])

    @rule(who=st.integers(0, 3), private=st.booleans())
    def go_private(self, who, private):
        user = self.people[who]
        self.try_(user, accounts.UpdateProfile(user, private=private))

    @rule()
    def settle(self):
        self.network.settle()

    def try_(self, home, command):
        try:
            self.network.run(home, command)
        except Refused as refusal:
            self.refused = refusal

    @invariant()
    def feeds_are_equal(self):
        for viewer in getattr(self, "people", ()):
            for limit in (2, 20):
                rows, now = self.network.rows, self.network.now
                assert self.hot.page(rows, viewer, None, limit, now) == self.plain.page(
                    rows, viewer, None, limit, now
                )


TestFeedsWithHotRows = FeedsWithHotRows.TestCase
TestFeedsWithHotRows.settings = settings(max_examples=examples(25), stateful_step_count=25, deadline=None)


def test_a_snapshot_that_replaces_rows_clears_them():
    rows, feeds = MemoryRows(), Feeds(Feed(), Renderer(lambda *_: ""), shards=1, hot=HotRows(1 << 20))
    rows.write({KEYS[0]: b"old"})
    assert feeds.hot.over(rows).get_many(KEYS[:1]) == {KEYS[0]: b"old"}
    rows.write({KEYS[0]: b"new"})
    feeds.clear_cache()
    assert feeds.hot.over(rows).get_many(KEYS[:1]) == {KEYS[0]: b"new"}
