"""Posts rendered as JSON: they match their declared type, are never stale, and have signed URLs if they are
private."""

import msgspec
import pytest
from hypothesis import given, settings
from hypothesis import strategies as st

from node.features.feeds.reader import Feeds
from node.features.posts.views import (
    FeedReason,
    Renderer,
    covered,
    decode_post,
    post_array,
    split_posts,
    with_fields,
)
from node.runtime.byte_cache import ByteCache
from node.social.media import SIGNED_S, SIGNED_STEP_S, signed_until
from node.social.records import Avatar, PostMedia
from tests.node.features.feeds.feed_fixture import NOW, Network, picture, sign
from tests.node.features.feeds.page_reader import decode


class NoCache:
    cache_bytes = 0


TEXT = st.text(max_size=8)
MEDIA = st.builds(
    PostMedia,
    media=st.integers(1, 2**64 - 1),
    type=st.sampled_from(["image/jpeg", "image/heic", "image/x-new"]),
    width=st.integers(0, 9000),
    height=st.integers(0, 9000),
    alt=TEXT,
    placeholder=TEXT,
    original=st.binary(min_size=32, max_size=32),
    variants=st.sampled_from([(), picture(1 << 40).variants]),
)


def network_and_feeds(public_url=""):
    network = Network(2)
    return network, Feeds(NoCache, Renderer(sign, public_url), shards=1)


def rendered(network, feeds, viewer, post, now=NOW):
    (body,) = feeds.render(network.rows, viewer, [post], now)
    (view,) = decode(b"[" + body + b"]")
    return view


@pytest.mark.slow
@settings(deadline=None, max_examples=150)
@given(
    caption=TEXT,
    location=TEXT,
    hashtags=st.lists(TEXT, max_size=3).map(tuple),
    media=st.lists(MEDIA, max_size=3).map(tuple),
    status=st.sampled_from(["pending", "processing", "complete", "failed"]),
    failure=TEXT,
    likes=st.integers(0, 2**31),
    edited_ms=st.sampled_from([0, NOW]),
    name=TEXT,
    private=st.booleans(),
    own=st.booleans(),
    liked=st.booleans(),
)
def test_every_rendered_post_matches_the_declared_type(name, private, own, liked, **fields):
    network, feeds = network_and_feeds()
    author, other = network.people
    viewer = author if own else other
    post = network.publish(author)
    avatar = Avatar(1, bytes(32), b"\x01" * 32) if own else None
    network.change_user(author, display_name=name, private=private, avatar=avatar)
    network.put_post(post, msgspec.structs.replace(network.posts[post], **fields))
    if liked:
        network.like(viewer, post)
    (body,) = feeds.render(network.rows, viewer, [post], network.now)
    assert b"[" + body + b"]" == network.rendered(viewer, [post])
    (view,) = decode(b"[" + body + b"]")
    assert (view.caption, view.upload_status, view.liked_by_me) == (
        fields["caption"],
        fields["status"],
        liked,
    )
    assert feeds.render(network.rows, viewer, [post], network.now) == [body]


@pytest.mark.parametrize("text", ["", '"sensitive":false}', "},{%b\0\\", "Ærø 🌅"])
def test_added_fields_and_a_cover_change_nothing_else_whatever_the_texts_are(text):
    network, feeds = network_and_feeds()
    author, other = network.people
    (plain,) = feeds.render(network.rows, other, [network.publish(author, text)], NOW)
    fields = {"reason": FeedReason("hashtag", text), "pinned": True, "unlinked_mentions": (text,)}
    changed = with_fields(covered(with_fields(plain, **fields)), first_comments=msgspec.Raw(b"[]"))
    expected = msgspec.structs.replace(decode_post(plain), sensitive=True, first_comments=(), **fields)
    assert decode_post(changed) == expected and expected.caption == text
    assert with_fields(plain) == plain
    for posts in ([], [plain], [changed, plain]):
        assert split_posts(post_array(posts)) == posts


def test_a_post_contains_its_times_ids_and_urls():
    network, feeds = network_and_feeds()
    author, other = network.people
    view = rendered(network, feeds, other, network.publish(author))
    assert view.created_at == "2027-01-15T08:00:00.005Z"
    assert view.published_at == "2027-01-15T08:00:00.004Z"
    assert (view.edited_at, view.failure) == (None, None)
    assert view.user.id == str(author)
    urls = view.media[0].urls
    assert urls.medium.jpeg == view.photo_url
    assert urls.medium.jpeg.startswith("/media/") and urls.medium.jpeg.endswith(".jpeg")
    assert urls.original is None


def test_urls_are_absolute_if_there_is_a_public_url():
    network, feeds = network_and_feeds("https://photos.example/")
    view = rendered(network, feeds, network.people[1], network.publish(network.people[0]))
    assert view.photo_url.startswith("https://photos.example/media/")


def test_only_the_author_gets_a_signed_url_of_the_original():
    network, feeds = network_and_feeds()
    author, other = network.people
    post = network.publish(author)
    assert (
        rendered(network, feeds, author, post)
        .media[0]
        .urls.original.endswith(
            "&name=" + rendered(network, feeds, author, post).media[0].urls.original.split("/media/")[1][:4]
        )
    )
    assert f"viewer={author}&" in rendered(network, feeds, author, post).media[0].urls.original
    assert rendered(network, feeds, other, post).media[0].urls.original is None
    assert "?" not in rendered(network, feeds, author, post).photo_url


def test_private_media_are_signed_for_each_viewer_and_for_a_limited_time():
    network, feeds = network_and_feeds()
    author, other = network.people
    post = network.publish(author)
    public = rendered(network, feeds, other, post).photo_url
    network.change_user(author, private=True)
    first = rendered(network, feeds, other, post).photo_url
    assert first.startswith(f"{public}?viewer={other}&until={signed_until(NOW)}&")
    assert f"viewer={author}&" in rendered(network, feeds, author, post).photo_url
    step = SIGNED_STEP_S * 1000
    assert rendered(network, feeds, other, post, NOW - NOW % step + step - 1).photo_url == first
    assert rendered(network, feeds, other, post, NOW + step).photo_url != first
    network.change_user(author, private=False)
    assert rendered(network, feeds, other, post).photo_url == public


@given(st.integers(0, 1 << 45))
def test_signatures_are_valid_for_45_to_60_minutes(now_ms):
    left = signed_until(now_ms) - now_ms // 1000
    assert SIGNED_S - SIGNED_STEP_S < left <= SIGNED_S


def test_private_posts_cannot_be_rendered_without_a_signing_function():
    network = Network(1)
    post = network.publish(network.people[0])
    with pytest.raises(AssertionError, match="sign"):
        Feeds(NoCache, Renderer(), shards=1).render(network.rows, network.people[0], [post], NOW)


def test_a_grid_contains_existing_posts_in_the_requested_order():
    network, feeds = network_and_feeds()
    author, _ = network.people
    posts = [network.publish(author, caption=str(n)) for n in range(4)]
    network.withdraw(posts[1], row_stays=True)
    network.withdraw(posts[2])
    bodies = feeds.render(network.rows, 0, [posts[3], posts[1], posts[0], posts[2]], NOW)
    assert [json.caption for json in decode(b"[" + b",".join(bodies) + b"]")] == ["3", "0"]


def test_likes_are_found_for_posts_that_are_far_apart():
    network, feeds = network_and_feeds()
    author, viewer = network.people
    network.follow(viewer, author)
    posts = [network.publish(author) for _ in range(120)]
    for post in posts[::2]:
        network.like(viewer, post)
    shown = [posts[119], posts[60], posts[1], posts[0]]
    bodies = feeds.render(network.rows, viewer, shown, NOW)
    views = decode(b"[" + b",".join(bodies) + b"]")
    assert [view.liked_by_me for view in views] == [False, True, False, True]
    assert [view.like_count for view in views] == [0, 1, 0, 1]


def test_the_byte_cache_keeps_recently_used_values_and_stays_within_its_limit():
    cache = ByteCache(1000)
    for number in range(100):
        cache.keep(number.to_bytes(8, "big"), number, 100)
        assert cache.find(bytes(8)) == 0
        assert cache.held <= 1100
    assert cache.find((1).to_bytes(8, "big")) is None
    assert cache[(99).to_bytes(8, "big")] == 99
