"""Feeds show exactly what the plain rule of `node/social/visibility.py` allows, whatever has happened.

One `Feeds` with all its caches lives through each history. It gets every place that a post has ever had, as
it may from a cached feed, a cursor or the search index.
"""

import pytest

from node.features.discovery import followed_tag_commands
from node.features.discovery.ranked_feed import Position, RankedFeed
from node.features.discovery.trending import NOTHING
from node.features.feeds.merge import place
from node.features.feeds.page_builder import LIMIT_MAX, PageBuilder
from node.features.feeds.reader import Feeds
from node.features.feeds.repost_commands import may_repost, shows_repost
from node.features.feeds.tag_places import TagPlace
from node.features.feeds.tag_rule_commands import not_banned
from node.features.posts.views import Renderer, decode_post, split_posts
from node.runtime.hot_rows import HotRows
from node.social.keys import FollowerKey
from node.social.publication import is_imported
from node.social.records import FOLLOWERS
from node.social.visibility import find_post, hidden_between, muted
from tests.node.features.feeds.feed_fixture import sign
from tests.node.features.feeds.histories import TAG, play_each_change, play_random_histories
from tests.node.features.feeds.page_reader import ids_of, posts_of
from tests.storage.examples import examples

CACHE_BYTES = 1 << 24


class LargeCache:
    cache_bytes = CACHE_BYTES


class PlainFeed:
    """What the feed of one viewer may contain, from the rows alone. All attributes are sets of posts."""

    def __init__(self, site, viewer):
        rows = site.rows
        posts = {
            post_id: post
            for post_id in site.authors
            if (post := find_post(rows, post_id, viewer))
            and post.published
            and not muted(rows, viewer, [post.author])
        }
        people = {user for user in site.people if user == viewer or _is_followed(rows, user, viewer)}
        tags = set(not_banned(rows, followed_tag_commands.read(rows, viewer)))
        self.suggested = set(posts)
        self.of_followed = {post_id for post_id, post in posts.items() if post.author in people}
        in_timelines = {post_id for post_id, post in posts.items() if not is_imported(post)}
        tagged = {post_id for post_id, post in posts.items() if tags.intersection(post.hashtags)}
        self.ranked = (self.of_followed | tagged) & in_timelines
        self.reposts = {
            (post_id, user)
            for post_id, post in posts.items()
            for user in people
            if shows_repost(rows, user, post_id, viewer) and may_repost(rows, post_id, post, user)
        }
        self.newest = self.ranked | {post_id for post_id, _ in self.reposts}


def _is_followed(rows, user, viewer):
    """The viewer's own block counts at once, also before the other partition has ended the follow."""
    is_hidden = hidden_between(rows, viewer, user) or muted(rows, viewer, [user])
    return FOLLOWERS.has(rows, FollowerKey(user, viewer)) and not is_hidden


class Comparison:
    """Compares each way to read a feed with `PlainFeed`, for each member."""

    def __init__(self, site, verdicts):
        self.site = site
        self.verdicts = verdicts
        self.feeds = Feeds(LargeCache, Renderer(sign), shards=2, kept=4, hot=HotRows(CACHE_BYTES))
        self.ranked = RankedFeed(self.feeds, NOTHING)
        self.places = {}  # all that have existed, with their posts
        self.in_timelines = set()  # those of them that a timeline has had
        self.tagged = set()  # those of them that the search index may have for the hashtag
        self.checks = 0
        self.feeds.with_tags(self._tag_places)
        site.on_rows = self.feeds.hot.changed
        site.on_changes = lambda records: self.feeds.changed(records, site.now)

    def __call__(self):
        self._note_places()
        viewers = self.site.active_people()
        self.checks += 1
        # Each viewer is sometimes the first, whose page fills the shared caches.
        for number in range(len(viewers)):
            viewer = viewers[(self.checks + number) % len(viewers)]
            plain = PlainFeed(self.site, viewer)
            self._check_builder(viewer, plain, compares_bytes=number == len(viewers) - 1)
            self._check_newest(viewer, plain)
            self._check_ranked(viewer, plain)
            self._check_suggested(viewer, plain)

    def _note_places(self):
        """Stories, and posts that were never published, get a place too."""
        for post_id in self.site.authors:
            if post := self.site.row(post_id):
                self.places[where := place(post.published or post_id, post_id, post.author)] = post_id
                if post.published and not is_imported(post):
                    self.in_timelines.add(where)
                if TAG in post.hashtags:
                    self.tagged.add(where)

    def _tag_places(self, rows, viewer, start, count):
        """Answer as a search index that never forgets a post, and ignores its audience."""
        if TAG not in not_banned(rows, followed_tag_commands.read(rows, viewer)):
            return []
        return [TagPlace(where, TAG) for where in sorted(self.tagged) if where >= start][:count]

    def _check_builder(self, viewer, plain, *, compares_bytes):
        rows, hot, places = self.site.rows, self.feeds.hot, sorted(self.places)
        reader = self.feeds.followed(rows, viewer).viewer

        def build(rows, renderer, *derived):
            page = PageBuilder(rows, reader, renderer, self.site.now, *derived)
            page.append(places)
            return renderer.page(rows, page.posts)

        warm = build(hot.over(rows), self.feeds.renderer, hot.values_for(rows))
        shown = [int(decode_post(post).id) for post in split_posts(warm)]
        assert shown == [self.places[where] for where in places if self.places[where] in plain.of_followed]
        if compares_bytes:  # Signed URLs and the audience are for one viewer only.
            assert warm == build(rows, Renderer(sign))
        self._note("builder", viewer, set(shown))

    def _check_newest(self, viewer, plain):
        posts = posts_of(self.feeds.page(self.site.rows, viewer, None, LIMIT_MAX, self.site.now))
        self._compare("newest", viewer, {int(post.id) for post in posts}, plain.newest)
        reasons = [(int(post.id), post.reason) for post in posts if post.reason]
        reposts = {(post_id, int(reason.user.id)) for post_id, reason in reasons if reason.user}
        assert reposts <= plain.reposts
        self._note("reposts", viewer, {post_id for post_id, _ in reposts})
        self._note("hashtags", viewer, {post_id for post_id, reason in reasons if reason.hashtag})

    def _check_ranked(self, viewer, plain):
        """The first page selects posts now, and a cursor has those that were selected at any time before."""
        selected = dict.fromkeys(where[8:16] for where in sorted(self.in_timelines))
        for path, position in (("ranked", None), ("cursor", Position(b"".join(selected), b"", 0))):
            page, _ = self.ranked.page(self.site.rows, viewer, position, LIMIT_MAX, self.site.now)
            self._compare(path, viewer, set(ids_of(page)), plain.ranked)

    def _check_suggested(self, viewer, plain):
        posts = self.feeds.visible(
            self.site.rows, viewer, [*self.site.authors], self.site.now, suggested=True
        )
        shown = {int(decode_post(post).id) for post in posts}
        assert shown == plain.suggested
        self._note("suggested", viewer, shown)

    def _compare(self, path, viewer, shown, expected):
        """A feed may lack posts while the message about a follow is under way, but never has too many."""
        assert not shown - expected, (path, viewer)
        assert not (self.site.is_settled and expected - shown), (path, viewer)
        self._note(path, viewer, shown)

    def _note(self, path, viewer, shown):
        self.verdicts.note(path, viewer, shown, set(self.site.authors))


@pytest.mark.slow
def test_feeds_follow_the_plain_rule_through_each_change():
    play_each_change(Comparison)


@pytest.mark.slow
@pytest.mark.hypothesis
def test_feeds_follow_the_plain_rule_through_any_history():
    play_random_histories(Comparison, examples(64))
