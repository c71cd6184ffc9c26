"""Merging timelines: the keys of all heads, the number of reads, and cursors that neither repeat nor skip
posts."""

import pytest
from hypothesis import given, settings
from hypothesis import strategies as st

from node.features.feeds.merge import (
    TAIL_PLACES,
    Merge,
    Timelines,
    authors_in,
    head_keys,
    pack_keys,
    place,
    place_after,
    published_of,
)
from node.features.feeds.reader import Feeds
from node.features.posts.views import Renderer
from node.social.keys import CountsKey, PostKey, TimelineHeadKey
from storage.ids import ID_MAX
from storage.records import RecordDamaged
from tests.node.features.feeds.feed_fixture import Network, sign
from tests.node.features.feeds.page_reader import ids_of


class NoCache:
    cache_bytes = 0


class CountingRows:
    """Rows that count their reads."""

    def __init__(self, rows):
        self._rows = rows
        self.reads = []

    def get(self, key):
        self.reads.append(1)
        return self._rows.get(key)

    def get_many(self, keys):
        keys = list(keys)
        self.reads.append(len(keys))
        return self._rows.get_many(keys)

    def scan(self, start, stop, *, reverse=False):
        self.reads.append("scan")
        return self._rows.scan(start, stop, reverse=reverse)


def feeds():
    return Feeds(NoCache, Renderer(sign), shards=1)


def page(one, network, viewer, cursor=None, limit=10):
    return one.page(network.rows, viewer, cursor, limit, network.now)


def network_of_one_reader(people, posts):
    """Return a network in which the first user follows all others, and all have posted in turns."""
    network = Network(people)
    for author in network.people[1:]:
        network.follow(network.people[0], author)
    for number in range(posts):
        network.publish(network.people[number % people])
    return network


@given(st.lists(st.integers(0, ID_MAX), max_size=40))
def test_the_keys_of_many_timeline_heads_equal_encoded_keys(authors):
    packed = b"".join(author.to_bytes(8, "big") for author in authors)
    assert head_keys(packed) == [TimelineHeadKey(author).encode() for author in authors]


@given(st.integers(1, ID_MAX), st.integers(1, ID_MAX), st.integers(1, ID_MAX))
def test_places_sort_newest_first_and_a_cursor_excludes_newer_ones(one, other, post):
    first, second = place(one, post, 1), place(other, post, 1)
    assert (first < second) == (one > other) or one == other
    assert published_of(first) == one
    assert (second < place_after(one)) == (other >= one)


@settings(deadline=None, max_examples=60)
@given(st.lists(st.integers(0, 5), max_size=60), st.integers(1, 9), st.integers(1, 9))
def test_batches_of_any_size_return_all_timelines_in_order(turns, step, cut):
    network = Network(6)
    for number in turns:
        network.publish(network.people[number])
    authors = b"".join(person.to_bytes(8, "big") for person in network.people)
    every = sorted((record.published for record in network.posts.values()), reverse=True)
    for cursor in [None, *every[::cut]]:
        merge, taken = Merge(network.rows, Timelines(), authors, place_after(cursor)), []
        while batch := merge.take(step):
            taken += batch
        assert [published_of(one) for one in taken] == [p for p in every if cursor is None or p < cursor]


def test_the_followed_authors_of_all_packs_are_merged():
    network = Network(260)
    viewer = network.people[0]
    for author in network.people[1:]:
        network.follow(viewer, author)
    keys = pack_keys(viewer, 259)
    assert len(keys) == 2
    packed = authors_in(network.rows.get_many(keys))
    assert {packed[i : i + 8] for i in range(0, len(packed), 8)} == {
        author.to_bytes(8, "big") for author in network.people[1:]
    }
    post = network.publish(network.people[259])
    assert ids_of(page(feeds(), network, viewer)) == [post]


def test_new_posts_between_two_pages_cause_no_repeated_or_missing_post():
    network = network_of_one_reader(5, 40)
    viewer, one = network.people[0], feeds()
    standing = network.feed(viewer)
    seen, cursor = [], None
    while True:
        result = page(one, network, viewer, cursor, limit=7)
        seen += ids_of(result)
        if result.next is None:
            break
        cursor = result.next
        for author in network.people:
            network.publish(author)
    assert seen == standing


def test_hidden_posts_are_replaced_by_older_ones():
    network = network_of_one_reader(4, 40)
    viewer, gone = network.people[0], network.people[1]
    network.revoke(viewer, gone)
    result = page(feeds(), network, viewer, limit=10)
    assert ids_of(result) == network.feed(viewer)[:10]
    assert result.count == 10


def test_the_last_page_has_no_cursor():
    network = network_of_one_reader(2, 10)
    result = page(feeds(), network, network.people[0], limit=10)
    assert (result.count, result.next) == (10, None)
    assert page(feeds(), network, network.people[0], cursor=1, limit=10).posts == b"[]"


def test_unknown_users_and_users_without_follows_have_an_empty_feed():
    network = Network(1)
    viewer = network.people[0]
    assert page(feeds(), network, viewer).posts == b"[]"
    network.write.delete(CountsKey(viewer).encode())
    assert page(feeds(), network, viewer).posts == b"[]"


def test_a_page_reads_few_rows_and_scans_only_timelines_near_the_top():
    network = network_of_one_reader(100, 400)
    rows, one = CountingRows(network.rows), feeds()
    viewer = network.people[0]
    one.page(rows, viewer, None, 10, network.now)
    # The expected reads: counts and pack, timeline heads, the site's reposters (which a node keeps between
    # pages), older posts of the newest authors, users and edges, likes, posts.
    assert rows.reads[0] == 2
    assert rows.reads[1] == 100
    assert rows.reads[2:].count("scan") <= 1 + 10 + 1 + 1
    again = CountingRows(network.rows)
    one.page(again, viewer, None, 10, network.now)
    assert again.reads == [2, 100, "scan", 20, "scan", 10]


def test_a_page_can_contain_many_posts_of_a_single_author():
    network = Network(2)
    network.follow(*network.people)
    posts = [network.publish(network.people[1]) for _ in range(5 * TAIL_PLACES + 1)]
    assert ids_of(page(feeds(), network, network.people[0], limit=100)) == posts[::-1]


def test_a_damaged_post_raises():
    network = network_of_one_reader(2, 4)
    viewer = network.people[0]
    post = network.feed(viewer)[0]
    key = PostKey(post).encode()
    network.write.put(key, network.rows.get(key)[:-1] + b"\x7f")
    with pytest.raises(RecordDamaged):
        page(feeds(), network, viewer)


def test_timelines_of_many_authors_are_merged_in_order():
    network, timelines = Network(250), Timelines()
    authors = b"".join(person.to_bytes(8, "big") for person in network.people)
    # Each merge makes the estimates of the previous one wrong: first too low, then too high.
    for writers, step in ((network.people, 21), (network.people[:3], 100), (network.people, 1), ([], 300)):
        for author in writers:
            network.publish(author)
        every = sorted((record.published for record in network.posts.values()), reverse=True)
        merge, taken = Merge(network.rows, timelines, authors), []
        while batch := merge.take(step):
            taken += [published_of(one) for one in batch]
        assert taken == every
        below = Merge(network.rows, timelines, authors, place_after(every[99])).take(900)
        assert [published_of(one) for one in below] == every[100:]
