"""Trends: many likes make a post popular, but not those of accounts that somebody made for it."""

import sqlite3
from functools import partial

import pytest

from node.features.discovery.index_part import Batch
from node.features.discovery.popular_posts import PopularPosts, Reputations, clean
from node.features.discovery.popularity import measure
from node.features.discovery.reputation import ACTIVE_POSTS
from node.features.discovery.trend_watch import find_candidates
from node.features.discovery.trending import find_hashtags, find_trends
from node.features.follows.commands import Follow
from node.features.moderation.account_group_commands import NoteSignUp
from node.features.posts.commands import DeletePost
from node.features.posts.like_commands import Like, Unlike
from node.social.keys import SITE_PARTITION
from node.social.records import POSTS
from tests.node.social.media_fixture import MediaNetwork, all_rows
from tests.node.social.social_fixture import DAY_MS

PEOPLE = 8
FRESH = 500


class Site(MediaNetwork):
    """People who have known each other for months, and the index of their posts."""

    def __init__(self):
        super().__init__()
        self.people = []
        for number in range(PEOPLE):
            self.people.append(self.sign_up(f"person{number}", partition=number))
            self.now += 3 * DAY_MS
        for person in self.people:
            for other in self.people:
                if person != other:
                    self.run(other, Follow(other, person))
            for _ in range(ACTIVE_POSTS):
                self.post(person)
        self.settle()
        self.now += 40 * DAY_MS
        self.feature = PopularPosts(lambda: self.now)
        self.tables = sqlite3.connect(":memory:", isolation_level=None)
        self.tables.executescript(self.feature.schema)
        self.changes.clear()

    def like(self, post, users):
        for user in users:
            self.run(post, Like(user, post))
        self.settle()

    def index(self, posts, **more):
        self.feature.update(self.tables, self.rows, Batch(posts=posts, **more))

    def measured(self, post):
        return measure(self.rows, post, self.row(post), self.now, partial(Reputations().read, at_ms=self.now))

    def trends(self):
        candidates, _, _ = find_candidates(self.tables, self.now)
        return find_trends(self.rows, candidates, self.now, partial(Reputations().read, at_ms=self.now))

    def ids(self, period="day"):
        return [trend.post for trend in self.trends()[period]]


@pytest.fixture(scope="module")
def site():
    return Site()


@pytest.mark.slow
def test_500_new_accounts_cannot_bring_a_post_into_trends(site):
    ann, bob, *others = site.people
    honest, pushed = site.post(ann, "#dusk"), site.post(bob)
    site.like(honest, others[:3])
    fresh = [site.sign_up(f"fresh{number}", partition=number % 256) for number in range(FRESH)]
    site.like(pushed, fresh)
    site.index([honest, pushed])
    assert site.row(pushed).likes == FRESH
    assert all(trend.post != pushed for trends in site.trends().values() for trend in trends)
    assert site.ids()[0] == honest

    site.now += 5 * DAY_MS  # they wait for a while, and like another post
    again, quiet = site.post(bob), site.post(ann)
    site.like(again, fresh)
    site.like(quiet, [others[0]])
    site.index([again, quiet])
    found = {trend.post: trend.popularity for trend in site.trends()["day"]}
    assert found[quiet] > 5 * found.get(again, 0)


def test_likes_of_a_flood_never_count(site):
    author, honest = site.people[:2]
    accounts = [site.sign_up(f"flood{number}", partition=number) for number in range(20)]
    flood, real = accounts[:10], accounts[10:]
    for one in flood:
        site.run_in(SITE_PARTITION, NoteSignUp(one, 3, DAY_MS))
    site.settle()
    site.now += 60 * DAY_MS
    for group in flood, real:  # both follow each other and post, so they look like people
        for one in group:
            site.post(one)
            for other in group:
                if one != other:
                    site.run(other, Follow(other, one))
    posts = [site.post(author) for _ in range(3)]
    for post, users in zip(posts, (flood, real, [honest]), strict=True):
        site.like(post, users)
    assert site.measured(posts[0]).day is None
    # Accounts that were made together count little more than one.
    one, many = (site.measured(post).day for post in posts[:0:-1])
    assert one < many < one + 2


def test_a_fan_counts_less_with_each_post(site):
    author, fan, other = site.people[:3]
    posts = [site.post(author) for _ in range(4)]
    for post in posts:
        site.like(post, [fan])
    site.like(posts[-1], [other])
    counted = [site.measured(post).day for post in posts]
    assert counted[0] > counted[1] > counted[2]
    assert counted[-1] > counted[0]  # because of the other one


def test_the_index_is_the_same_after_a_rebuild(site):
    site.tables.execute("DELETE FROM popular")
    ann, bob, *others = site.people
    site.index([key.post for key, _ in all_rows(site.rows, POSTS)], is_build=True)
    posts = [site.post(ann, "#sea #sky"), site.post(bob, "#sea"), site.post(bob)]
    for number, post in enumerate(posts):
        site.like(post, others[number:])
        site.index([post], changes=())
        site.now += DAY_MS // 8
    site.run(posts[0], Unlike(others[0], posts[0]))
    site.run(bob, DeletePost(bob, posts[2]))
    site.settle()
    site.index(posts)
    followed = site.tables.execute("SELECT * FROM popular ORDER BY post").fetchall()
    site.tables.execute("DELETE FROM popular")
    site.now += DAY_MS // 8
    site.index([key.post for key, _ in all_rows(site.rows, POSTS)], is_build=True)
    built = {row[0]: row for row in site.tables.execute("SELECT * FROM popular")}
    assert built.keys() == {row[0] for row in followed}
    assert posts[2] not in built
    for row in followed:
        assert built[row[0]] == pytest.approx(row, abs=1e-6)
    assert [tag.name for tag in find_hashtags(site.rows, site.trends()["week"])] == ["sea"]


def test_old_posts_that_nobody_likes_leave_the_index(site):
    site.index([site.post(site.people[0])])
    clean(site.tables, site.now + 31 * DAY_MS)
    left = [row[0] for row in site.tables.execute("SELECT post FROM popular WHERE likes = 0")]
    assert left == []
