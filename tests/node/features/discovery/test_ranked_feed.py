"""The ranked feed: a sensible order, which pages keep while everything changes."""

import random
from itertools import pairwise

import msgspec
import pytest

from node.features.discovery.ranked_feed import SELECTED_MAX, Position, RankedFeed
from node.features.discovery.ranking import HOUR_MS
from node.features.discovery.trending import NOTHING
from node.features.feeds.reader import Feeds
from node.features.posts.views import Renderer
from node.runtime.settings import Feed
from storage.ids import time_of
from tests.node.features.feeds.feed_fixture import Network, sign
from tests.node.features.feeds.page_reader import ids_of

DAY_MS = 24 * HOUR_MS


class Reader:
    """Reads the ranked feed of the first person of a network."""

    def __init__(self, network, popularity=None):
        self.network = network
        self.me = network.people[0]
        self.popularity = popularity or {}

    @property
    def feed(self):
        feeds = Feeds(Feed(cache_bytes=0), Renderer(sign), shards=1)
        return RankedFeed(feeds, msgspec.structs.replace(NOTHING, popularity=self.popularity))

    def page(self, position=None, limit=20):
        page, after = self.feed.page(self.network.rows, self.me, position, limit, self.network.now)
        position = msgspec.msgpack.decode(msgspec.msgpack.encode(after), type=Position | None)
        return ids_of(page), position

    def all(self, between=lambda: None):
        found, position = self.page()
        while position is not None:
            between()
            more, position = self.page(position)
            found += more
        return found

    def why(self, post):
        return self.feed.explain(self.network.rows, self.me, post, self.network.now)


def friends_of(network):
    me, *others = network.people
    for other in others:
        network.follow(me, other)
    return others


def test_closeness_and_popularity_make_posts_newer():
    network = Network(5)
    close, popular, plain, _ = friends_of(network)
    reader = Reader(network)
    for _ in range(5):
        network.like(reader.me, network.publish(close))
        network.now += HOUR_MS
    network.now += 10 * DAY_MS
    of_friend, liked, unknown = (network.publish(author) for author in (close, popular, plain))
    reader.popularity = {liked: 20.0}
    network.now += 10 * HOUR_MS
    fresh = network.publish(plain)
    assert reader.page()[0][:4] == [liked, of_friend, fresh, unknown]
    why = reader.why(of_friend)
    assert (why.position, why.closeness.likes) == (2, 5)
    assert why.ranked.closeness_ms > 10 * HOUR_MS > why.ranked.popularity_ms == 0
    assert reader.why(liked).ranked.popularity_ms > 10 * HOUR_MS
    assert reader.why(fresh).ranked[3:] == (0, 0, 0)
    assert reader.why(unknown).ranked.series_ms > 0  # the newer post of the same author comes first


def test_the_readers_own_new_post_comes_first_for_an_hour():
    network = Network(3)
    popular, _ = friends_of(network)
    reader = Reader(network)
    liked = network.publish(popular)
    reader.popularity = {liked: 20.0}
    network.now += 5 * HOUR_MS
    own = network.publish(reader.me)
    assert reader.page()[0] == [own, liked]
    network.now += HOUR_MS
    assert reader.page()[0] == [liked, own]


def test_a_series_does_not_fill_the_page():
    network = Network(3)
    one, other = friends_of(network)
    posts = [network.publish(other), *(network.publish(one) for _ in range(10))]
    order = Reader(network).page()[0]
    assert order.index(posts[0]) <= 1
    series = [post for post in order if post != posts[0]]
    assert series == posts[:0:-1]


def test_pages_have_every_post_once_while_likes_and_posts_arrive():
    network = Network(12)
    authors = friends_of(network)
    random.seed(5)
    posts = []
    for _ in range(3 * SELECTED_MAX):
        posts.append(network.publish(random.choice(authors)))
        network.now += random.randrange(HOUR_MS)
    reader = Reader(network)

    def between():
        network.publish(random.choice(authors))
        network.like(reader.me, random.choice(posts))
        reader.popularity[random.choice(posts)] = random.random() * 100

    found = reader.all(between)
    assert sorted(found) == sorted(posts)
    published = [network.posts[post].published for post in found[SELECTED_MAX:]]
    assert all(newer > older for newer, older in pairwise(published))  # the rest, newest first


def test_posts_that_vanish_and_unfollowed_people_leave_no_gap():
    network = Network(4)
    one, two, three = friends_of(network)
    posts = [network.publish(author) for author in (one, two, three) * 20]
    reader = Reader(network)
    first, position = reader.page()
    left = [post for post in posts if post not in first]
    network.withdraw(left[0])
    network.unfollow(reader.me, network.posts[left[1]].author)
    second, position = reader.page(position)
    assert len(second) == 20
    third, position = reader.page(position)
    shown = [post for post in left if post in network.posts and network.visible(reader.me, post)]
    assert sorted(second + third) == sorted(shown)
    assert position is None


@pytest.mark.parametrize("people", [1, 2])
def test_short_feeds(people):
    network = Network(people)
    friends_of(network)
    reader = Reader(network)
    assert reader.page() == ([], None)
    own = network.publish(reader.me)
    assert reader.page() == ([own], None)
    assert reader.why(own).position == 1


@pytest.mark.slow
def test_the_order_is_sensible_in_a_simulated_history():
    """A reader follows 60 people, likes most of what a few of them post, and looks once a day. Of the first
    20 posts of the ranked feed, more are by these people than of the newest 20, and none is much older."""
    random.seed(3)
    network = Network(61)
    authors = friends_of(network)
    reader = Reader(network)
    favourites = set(authors[:6])
    ranked = newest = 0
    ages = []
    for _ in range(20):
        for _ in range(60):
            post = network.publish(random.choice(authors))
            network.now += DAY_MS // 60
            author = network.posts[post].author
            if random.random() < (0.8 if author in favourites else 0.02):
                network.like(reader.me, post)
        order = reader.page()[0]
        ranked += sum(network.posts[post].author in favourites for post in order)
        latest = network.feed(reader.me)[:20]
        newest += sum(network.posts[post].author in favourites for post in latest)
        ages += [network.now - time_of(post) for post in order]
    assert ranked > 2 * newest
    assert max(ages) < 3 * DAY_MS
