"""Reels are the posts of a feed that show an upright video; their pages search a limited number of posts."""

import msgspec
import pytest

from node.features.feeds import reels
from node.features.feeds.reader import Feeds
from node.features.feeds.reels import reel_of
from node.features.posts.views import PostView, Renderer
from node.social.records import PostMore, Rendition, ShownMore, Video
from tests.node.features.feeds.feed_fixture import Network, sign

PLAYABLE = Video(duration_ms=9000, preview=b"p" * 32, renditions=(Rendition(b"r" * 32, 360, 640),))


class NoCache:
    cache_bytes = 0


@pytest.fixture
def network():
    return Network(4)


def publish(network, author, *videos):
    """Publish an album; `videos` has the width, the height and the video of each medium, or None."""
    post = network.publish(author, media=len(videos))
    record = network.posts[post]
    media = tuple(
        msgspec.structs.replace(entry, type="video/mp4" if video else entry.type, width=width, height=height)
        for entry, (width, height, video) in zip(record.media, videos, strict=True)
    )
    more = PostMore(media=tuple(ShownMore(video=video) for _, _, video in videos))
    network.put_post(post, msgspec.structs.replace(record, media=media, more=more))
    return post


def pages(network, viewer, limit=2):
    """All pages, each with the ids of its posts."""
    feeds, published, found = Feeds(NoCache, Renderer(sign), shards=2), None, []
    while True:
        page = feeds.reels(network.rows, viewer, published, limit, network.now)
        posts = msgspec.json.decode(page.posts, type=list[PostView])
        assert all(reel_of(post) for post in posts) and len(posts) == page.count <= limit
        found.append([int(post.id) for post in posts])
        published = page.next
        if published is None:
            return found


def test_reels_are_playable_upright_videos_of_the_feed(network):
    ada, bob, cem, eve = network.people
    network.follow(ada, bob)
    network.follow(ada, cem)
    upright = (360, 640, PLAYABLE)
    first = publish(network, bob, upright)
    publish(network, bob, (640, 360, PLAYABLE))
    publish(network, bob, (360, 640, msgspec.structs.replace(PLAYABLE, renditions=())))
    publish(network, eve, upright)  # not followed
    album = publish(network, ada, (40, 80, None), (640, 360, PLAYABLE), upright)
    network.publish(bob, caption="not a video/mp4")
    blocked = publish(network, cem, upright)
    last = publish(network, bob, upright)
    assert pages(network, ada) == [[last, blocked], [album, first]]
    network.block(ada, cem)
    assert pages(network, ada) == [[last, album], [first]]
    assert pages(network, eve, 100)[0] != []


@pytest.mark.parametrize("distance", [0, 3, 4, 5, 9])
def test_a_page_ends_early_after_a_limited_search(network, monkeypatch, distance):
    monkeypatch.setattr(reels, "POSTS_SEARCHED_MAX", 4)
    monkeypatch.setattr(reels, "BATCH", 3)
    ada = network.people[0]
    old = publish(network, ada, (360, 640, PLAYABLE))
    for _ in range(distance):
        network.publish(ada)
    new = publish(network, ada, (360, 640, PLAYABLE))
    found = pages(network, ada)
    assert [post for page in found for post in page] == [new, old]
    assert len(found) <= 1 + (distance + 2) // 4 + 1
