"""The feed cache: which changes it receives, which feeds it rejects, and its size."""

from cluster.partition.change_stream import StreamRecord
from node.features.feeds.merge import PLACE_BYTES
from node.features.feeds.reader import Feeds
from node.features.feeds.recent_changes import TAKEN_MAX
from node.features.posts.views import Renderer
from node.social import changes
from tests.node.features.feeds.feed_fixture import Network, sign
from tests.node.features.feeds.page_reader import ids_of


class Settings:
    def __init__(self, cache_bytes=10 << 20):
        self.cache_bytes = cache_bytes


class CachedNetwork:
    """A network and a feed reader, which receives the changes of the network when the test calls
    `deliver`."""

    def __init__(self, people=3, kept=4, **limits):
        self.network = Network(people)
        self.feeds = Feeds(Settings(**limits), Renderer(sign), shards=2, kept=kept)

    def read(self, viewer, limit=10, rows=None):
        return ids_of(self.feeds.page(rows or self.network.rows, viewer, None, limit, self.network.now))

    def deliver(self):
        self.feeds.changed(self.network.delivered(), self.network.now)

    def warm(self, viewer):
        self.deliver()
        self.read(viewer)
        self.read(viewer)
        return self.cache

    @property
    def cache(self):
        return self.feeds.statistics().cache


def test_the_second_read_fills_the_cache_and_the_third_uses_it():
    cached = CachedNetwork()
    viewer, author, _ = cached.network.people
    cached.network.follow(viewer, author)
    cached.network.publish(author)
    cached.deliver()
    for entries, hits in ((0, 0), (1, 0), (1, 1)):
        assert cached.read(viewer) == cached.network.feed(viewer)
        assert (cached.cache.entries, cached.cache.hits) == (entries, hits)


def test_a_new_post_is_added_to_cached_feeds_and_a_new_follow_removes_the_entry():
    cached = CachedNetwork()
    viewer, author, other = cached.network.people
    cached.network.follow(viewer, author)
    assert cached.warm(viewer).entries == 1
    cached.network.publish(author)
    cached.network.publish(other)
    cached.deliver()
    assert cached.read(viewer) == cached.network.feed(viewer)
    assert cached.cache.added == 1
    cached.network.follow(viewer, other)
    assert cached.read(viewer) == cached.network.feed(viewer)
    assert cached.cache.hits == 1
    assert cached.cache.fills == 2  # at the first read, because the reader is known to be active


def test_a_cached_feed_keeps_its_newest_posts_and_older_ones_come_from_the_rows():
    cached = CachedNetwork(kept=4)
    viewer, author, _ = cached.network.people
    cached.network.follow(viewer, author)
    cached.network.publish(author)
    cached.warm(viewer)
    for _ in range(30):
        cached.network.publish(author)
        cached.deliver()
    assert cached.read(viewer, limit=100) == cached.network.feed(viewer)
    assert cached.cache.hits == 1
    entry = cached.feeds._cache.get(viewer)
    assert len(entry.places) <= 8 * PLACE_BYTES


def test_posts_that_arrive_out_of_order_are_sorted():
    cached = CachedNetwork()
    viewer, first, second = cached.network.people
    for author in (first, second):
        cached.network.follow(viewer, author)
    cached.warm(viewer)
    for author in (first, second, first, second):
        cached.network.publish(author)
    records = cached.network.delivered()
    by_partition = sorted(records, key=lambda record: -record.partition)
    cached.feeds.changed(by_partition, cached.network.now)
    assert cached.read(viewer) == cached.network.feed(viewer)
    assert cached.cache.hits == 1


def test_changes_that_the_cached_rows_already_contain_have_no_effect():
    cached = CachedNetwork()
    viewer, author, _ = cached.network.people
    cached.network.follow(viewer, author)
    cached.network.publish(author)
    gone = cached.network.publish(author)
    cached.network.withdraw(gone)
    cached.read(viewer)
    cached.read(viewer)  # cached from rows that are newer than the delivered changes
    cached.deliver()
    assert cached.read(viewer) == cached.network.feed(viewer)
    assert cached.cache.hits == 1


def test_a_feed_read_from_old_rows_is_not_cached():
    cached = CachedNetwork()
    network = cached.network
    viewer, author, _ = network.people
    network.follow(viewer, author)
    cached.read(viewer)
    behind = Network(0).rows
    behind.write(dict(network.rows.scan(b"", b"\xff" * 8)))
    network.publish(author)
    cached.deliver()
    assert cached.read(viewer, rows=behind) == []
    assert (cached.cache.entries, cached.cache.refused_fills) == (0, 1)
    assert cached.warm(viewer).entries == 1
    assert cached.read(viewer) == network.feed(viewer)


def test_missing_changes_empty_the_cache():
    cached = CachedNetwork()
    viewer, author, _ = cached.network.people
    cached.network.follow(viewer, author)
    cached.network.publish(author)
    cached.warm(viewer)
    cached.network.publish(author)
    cached.network.delivered()  # these changes are lost
    cached.network.publish(author)
    cached.deliver()
    assert (cached.cache.entries, cached.cache.resets) == (0, 1)
    assert cached.read(viewer) == cached.network.feed(viewer)


def test_a_withdrawn_post_is_removed_from_cached_feeds():
    cached = CachedNetwork(kept=10)
    viewer, author, _ = cached.network.people
    cached.network.follow(viewer, author)
    posts = [cached.network.publish(author) for _ in range(3)]
    cached.warm(viewer)
    cached.network.withdraw(posts[1])
    cached.network.withdraw(cached.network.publish(author))
    cached.deliver()
    assert cached.read(viewer) == [posts[2], posts[0]]
    assert len(cached.feeds._cache.get(viewer).places) == 2 * PLACE_BYTES
    assert cached.cache.hits == 1


def test_a_feed_that_lacks_too_many_posts_is_merged_again():
    cached = CachedNetwork()
    viewer, author, _ = cached.network.people
    cached.network.follow(viewer, author)
    cached.warm(viewer)
    for _ in range(TAKEN_MAX + 1):
        cached.network.publish(author)
    cached.deliver()
    for hits in (0, 1):
        assert cached.read(viewer) == cached.network.feed(viewer)[:10]
        assert (cached.cache.hits, cached.cache.fills) == (hits, 2)


def test_a_feed_that_was_last_read_before_the_oldest_kept_change_is_merged_again():
    cached = CachedNetwork(cache_bytes=100_000)  # keeps 41 changes
    viewer, other, author = cached.network.people
    cached.warm(viewer)
    cached.warm(other)
    for posts in (30, 30):
        for _ in range(posts):
            cached.network.publish(author)
        cached.deliver()
        assert cached.read(other) == []
    assert cached.cache.hits == 2
    assert cached.read(viewer) == []
    assert (cached.cache.hits, cached.cache.fills) == (2, 3)


def test_the_least_recently_read_feeds_are_evicted_when_the_cache_is_full():
    cached = CachedNetwork(people=40, cache_bytes=40_000)
    people = cached.network.people
    for reader in people[1:]:
        cached.network.follow(reader, people[0])
        cached.warm(reader)
    assert cached.cache.bytes <= 40_000
    assert 1 < cached.cache.entries < 39
    assert cached.cache.evictions == 39 - cached.cache.entries
    cached.read(people[-1])
    assert cached.cache.hits == 1


def test_feeds_are_not_cached_if_they_are_too_large_or_the_cache_is_disabled():
    large = CachedNetwork(people=100, cache_bytes=64_000)
    viewer = large.network.people[0]
    for author in large.network.people[1:]:
        large.network.follow(viewer, author)
        large.network.publish(author)
    assert large.warm(viewer).entries == 0
    assert large.cache.refused_fills == 1
    assert large.read(viewer) == large.network.feed(viewer)[:10]
    off = CachedNetwork(cache_bytes=0)
    assert off.warm(off.network.people[0]).entries == 0


def test_a_change_of_permissions_adds_no_post():
    cached = CachedNetwork()
    viewer, author, _ = cached.network.people
    cached.network.follow(viewer, author)
    cached.network.publish(author)
    cached.warm(viewer)
    cached.network.change_user(author, state="suspended")
    cached.deliver()
    assert cached.cache.entries == 1
    assert cached.read(viewer) == []


def test_a_change_stream_may_begin_at_any_offset():
    cached = CachedNetwork()
    author = cached.network.people[0]
    body = changes.encode(changes.Published(author, author + 1, author + 2))
    cached.feeds.changed([StreamRecord(7, 123, body), StreamRecord(7, 124, body)], cached.network.now)
    assert cached.cache.resets == 0
