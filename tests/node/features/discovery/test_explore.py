"""What Explore suggests, and to whom."""

from functools import partial

import msgspec
import pytest

from node.features.accounts import commands as accounts
from node.features.blocks import commands as blocks
from node.features.discovery import explore
from node.features.discovery import reader_commands as reading
from node.features.discovery.followed_tag_commands import FollowTag
from node.features.discovery.popular_posts import Reputations
from node.features.discovery.reader_commands import MARKS_MAX, ChooseFeedOrder, NoteShown, marks, times_shown
from node.features.discovery.trending import NOTHING, find_trends
from node.features.feeds.tag_rule_commands import SetTagRule
from node.features.follows import mute_commands as mutes
from node.features.follows.commands import Follow
from node.features.moderation.account_group_commands import NoteSignUp
from node.features.posts.like_commands import Like
from node.runtime.derived_values import DerivedValues
from node.social.keys import SITE_PARTITION
from node.social.visibility import NOBODY
from tests.node.social.media_fixture import MediaNetwork
from tests.node.social.social_fixture import DAY_MS, refused

NOT_KEPT = DerivedValues(0)


class Explorer:
    """Explore for one viewer of a network with some authors, each of whom has three posts."""

    def __init__(self, network, names="bob cat dan eve"):
        self.network = network
        self.viewer = network.sign_up("ann")
        self.people = {name: network.sign_up(name) for name in names.split()}
        self.posts = {
            name: [network.post(user, "#dusk") for _ in range(3)] for name, user in self.people.items()
        }
        network.settle()

    @property
    def trending(self):
        posts = [post for posts in self.posts.values() for post in posts]
        reputations = partial(Reputations().read, at_ms=self.network.now)
        trends = find_trends(self.network.rows, {"week": posts}, self.network.now, reputations)
        newest = [(post, self.network.row(post).author) for post in sorted(posts, reverse=True)]
        return msgspec.structs.replace(NOTHING, posts=trends, newest=newest)

    def circle(self, viewer=None):
        return explore.circle_of(
            self.network.rows, NOT_KEPT, self.viewer if viewer is None else viewer, self.network.now
        )

    def page(self, viewer=None, limit=explore.POSTS_MAX):
        rows, circle, candidates = (
            self.network.rows,
            self.circle(viewer),
            explore.candidates_of(self.trending),
        )
        ranked = explore.rank_posts(circle, candidates, (), self.network.now)
        return explore.choose_posts(rows, circle, explore.varied(rows, circle, candidates, ranked), limit)

    def choose(self, viewer=None):
        return list(self.page(viewer)[0])

    def authors(self, viewer=None):
        by_id = {user: name for name, user in self.people.items()}
        return [by_id[self.network.row(post).author] for post in self.choose(viewer)]

    def reason(self, post):
        rows, now = self.network.rows, self.network.now
        candidates, posts = explore.candidates_of(self.trending), {post: self.network.row(post)}
        return explore.reasons_of(rows, NOT_KEPT, self.circle(), candidates, posts, now)[post]

    def suggested(self):
        circle, candidates = self.circle(), explore.candidates_of(self.trending)
        ranked = explore.rank_people(circle, candidates)
        found = explore.choose_people(
            self.network.rows, NOT_KEPT, circle, candidates, ranked, self.network.now
        )
        by_id = {user: name for name, user in self.people.items()}
        return {by_id[one.user]: one for one in found}

    def run(self, command, home):
        self.network.run(home, command)
        self.network.settle()


@pytest.fixture
def explorer():
    return Explorer(MediaNetwork())


def test_a_new_user_sees_photos_of_different_people(explorer):
    assert sorted(explorer.authors()[:4]) == ["bob", "cat", "dan", "eve"]
    assert len(explorer.authors()) == 8  # two of each
    assert explorer.authors(NOBODY)
    assert {one.reason.type for one in explorer.suggested().values()} == {"newcomer"}
    assert [len(one.posts) for one in explorer.suggested().values()] == [3] * 4


def test_posts_that_friends_like_come_first(explorer):
    bob, cat, dan = (explorer.people[name] for name in ("bob", "cat", "dan"))
    liked = explorer.posts["eve"][0]
    for friend in bob, cat:
        explorer.run(Follow(friend, explorer.viewer), friend)
        explorer.run(Like(friend, liked), liked)
        explorer.run(Follow(dan, friend), dan)
    assert explorer.choose()[0] == liked
    assert set(explorer.authors()) == {"dan", "eve"}  # the others are followed already
    assert explorer.reason(liked) == ("friends", 2, "", "")
    dusk = explorer.posts["dan"][0]
    explorer.run(FollowTag(explorer.viewer, "dusk"), explorer.viewer)
    assert explorer.reason(dusk).hashtag == "dusk"
    assert explorer.suggested()["dan"].reason == ("friends", 2, "", "")


def test_hidden_accounts_are_not_suggested(explorer):
    network, viewer = explorer.network, explorer.viewer
    bob, cat, dan, eve = explorer.people.values()
    explorer.run(accounts.UpdateProfile(bob, private=True), bob)
    explorer.run(blocks.BlockUser(cat, viewer), cat)
    explorer.run(mutes.MuteUser(viewer, dan), viewer)
    assert explorer.authors() == ["eve"] * 2
    assert list(explorer.suggested()) == ["eve"]
    for number in range(3):  # a flood of sign-ups, whose accounts are limited
        network.run_in(SITE_PARTITION, NoteSignUp(eve if number == 2 else bob + number, 1, DAY_MS))
    network.settle()
    assert explorer.authors() == []
    assert not explorer.suggested()


def test_posts_with_hashtags_that_moderators_banned_are_not_suggested(explorer):
    explorer.network.run_in(SITE_PARTITION, SetTagRule(0, "dusk", "quiet"))
    assert explorer.choose() and explorer.suggested()
    explorer.network.run_in(SITE_PARTITION, SetTagRule(0, "dusk", "banned"))
    assert not explorer.choose()
    assert not explorer.suggested(), "people come with their photos"


def test_hidden_candidates_leave_no_gaps_and_no_empty_page():
    explorer = Explorer(MediaNetwork(), "bob cat dan eve fay gus hal ida")
    names = explorer.authors()
    for name in names[:7]:
        explorer.run(blocks.BlockUser(explorer.people[name], explorer.viewer), explorer.people[name])
    first, second = explorer.choose()
    page, rest = explorer.page(limit=1)
    assert list(page) == [first] and rest[0] == second
    page, rest = explore.choose_posts(explorer.network.rows, explorer.circle(), rest, 1)
    assert (list(page), rest) == ([second], [])


def test_only_the_closest_friends_choose_but_all_are_a_reason(explorer, monkeypatch):
    monkeypatch.setattr(explore, "FRIENDS_READ", 1)
    liked = explorer.posts["eve"][0]
    for name in "bob", "cat", "dan":
        explorer.run(Follow(explorer.people[name], explorer.viewer), explorer.people[name])
        explorer.run(Like(explorer.people[name], liked), liked)
    explorer.run(Like(explorer.viewer, explorer.posts["cat"][0]), explorer.posts["cat"][0])
    explorer.run(mutes.MuteUser(explorer.viewer, explorer.people["dan"]), explorer.viewer)
    assert list(explorer.circle().friends) == [explorer.people["cat"]]
    assert explorer.reason(liked) == ("friends", 2, "", "")


def test_muted_friends_are_no_reason(explorer):
    bob, liked = explorer.people["bob"], explorer.posts["eve"][0]
    explorer.run(Follow(bob, explorer.viewer), bob)
    explorer.run(Like(bob, liked), liked)
    assert explorer.reason(liked) == ("friends", 1, "", "")
    explorer.run(mutes.MuteUser(explorer.viewer, bob), explorer.viewer)
    assert explorer.reason(liked).type != "friends"


def test_what_was_shown_often_does_not_come_again(explorer):
    first, *others = explorer.posts["bob"]

    def show(posts):
        explorer.run(NoteShown(explorer.viewer, marks(posts)), explorer.viewer)

    for _ in range(3):
        show(others)
    assert explorer.authors().count("bob") == 1
    assert explorer.choose()[-1] != first
    show([first])
    assert explorer.choose().index(first) == 3  # after one post of each other author
    show([first])
    show([first])
    assert "bob" not in explorer.authors()


def test_a_reader_has_a_limited_row():
    network = MediaNetwork()
    ann = network.sign_up("ann")
    network.run(ann, ChooseFeedOrder(ann, True))
    for start in range(0, 1000, 100):
        network.run(ann, NoteShown(ann, marks(range(start, start + 100))))
    network.run(ann, NoteShown(ann, marks(range(990, 1010))))
    held = reading.read(network.rows, ann)
    shown = times_shown(held)
    assert (held.is_ranked, len(shown)) == (True, MARKS_MAX)
    assert [shown[marks([one])] for one in (989, 995, 1005)] == [1, 2, 1]
    assert marks([500]) not in shown
    for wrong in b"", b"12345", b"1234" * 300:
        refused("invalid_field", network.run, ann, NoteShown(ann, wrong))
