"""Visibility of users: every relation of two users, with public, private, suspended and deleted accounts."""

import itertools
import json

import msgspec
import pytest

from node.features.accounts.commands import Suspend, UpdateProfile
from node.features.blocks.commands import BlockUser
from node.features.deletion.commands import DeleteAccount
from node.features.follows import edges as follow_edges
from node.features.follows.commands import Follow, RemoveFollower
from node.social.people import (
    NOBODY,
    following_edge,
    may_follow_more,
    rfc3339,
    short_users,
    user_view,
    user_views,
)
from node.social.visibility import Access, account_access, hidden_between, require_access
from tests.node.social.social_fixture import START_MS, SocialNetwork, avatar_url, refused

NOTHING, SEEN, ALL = Access(False, False), Access(True, False), Access(True, True)


def relate(network, owner, viewer, relation):
    if relation == "follower":
        network.run(owner, Follow(owner, viewer))
    elif relation == "requested":
        network.run(owner, UpdateProfile(owner, private=True))
        network.run(owner, Follow(owner, viewer))
    elif relation == "followed by the owner":
        network.run(viewer, Follow(viewer, owner))
    elif relation == "blocked":
        network.run(owner, BlockUser(owner, viewer))
    elif relation == "blocks":
        network.run(viewer, BlockUser(viewer, owner))
    network.settle()


# relation → what the viewer can see of a public and of a private account
SIGHTS = {
    "stranger": (ALL, SEEN),
    "follower": (ALL, ALL),
    "requested": (ALL, SEEN),
    "followed by the owner": (ALL, SEEN),
    "blocked": (NOTHING, NOTHING),
    "blocks": (NOTHING, NOTHING),
}


@pytest.mark.parametrize("relation", SIGHTS)
def test_the_relation_decides_what_a_viewer_can_see(relation):
    network = SocialNetwork()
    owner, viewer = network.sign_up("owner", 1), network.sign_up("viewer", 2)
    relate(network, owner, viewer, relation)
    for private, wanted in zip((True, False), reversed(SIGHTS[relation]), strict=True):
        network.run(owner, UpdateProfile(owner, private=private))
        network.continue_work(1)  # the partition restricts the media, but has not granted the requests yet
        assert account_access(network.rows, owner, viewer) == wanted
        assert account_access(network.rows, owner, owner) == ALL
        assert account_access(network.rows, owner, NOBODY) == (SEEN if private else ALL)
    for end in (Suspend, DeleteAccount):
        network.run(owner, end(owner))
        assert [account_access(network.rows, owner, who) for who in (viewer, owner, NOBODY)] == [NOTHING] * 3
    network.settle()
    assert [account_access(network.rows, owner, who) for who in (viewer, owner, NOBODY)] == [NOTHING] * 3


def test_hidden_accounts_get_the_same_refusal_as_absent_ones():
    network = SocialNetwork()
    owner, viewer = network.sign_up("owner", 1), network.sign_up("viewer", 2)
    absent = refused("not_found", require_access, network.rows, owner + 1, viewer)
    network.run(owner, BlockUser(owner, viewer))
    for question in (require_access, lambda rows, o, v: user_view(rows, o, v, avatar_url)):
        hidden = refused("not_found", question, network.rows, owner, viewer)
        assert hidden == absent.replace(str(owner + 1), str(owner))
    network.run(owner, UpdateProfile(owner, private=True))
    assert refused("not_found", require_access, network.rows, owner, viewer) == hidden
    assert refused("forbidden", require_access, network.rows, owner, NOBODY)


def test_a_block_hides_users_from_each_other():
    network = SocialNetwork()
    anna, ben = network.sign_up("anna", 1), network.sign_up("ben", 2)
    network.run(anna, BlockUser(anna, ben))
    assert hidden_between(network.rows, anna, ben)
    network.settle()
    assert hidden_between(network.rows, ben, anna)
    assert not hidden_between(network.rows, anna, NOBODY)
    assert [view.id for view in user_views(network.rows, [anna, ben], anna, avatar_url)] == [str(anna)]


def test_a_user_has_the_fields_of_the_api():
    network = SocialNetwork()
    anna, ben = network.sign_up("anna", 1), network.sign_up("ben", 2)
    network.run(anna, UpdateProfile(anna, bio="light"))
    shown = json.loads(msgspec.json.encode(user_view(network.rows, anna, ben, avatar_url)))
    assert shown == {
        "id": str(anna),
        "username": "anna",
        "display_name": "Anna",
        "bio": "light",
        "avatar_url": None,
        "private": False,
        "role": "user",
        "follower_count": 0,
        "following_count": 0,
        "post_count": 0,
        "created_at": rfc3339(START_MS + 1),
        "followed_by_me": False,
        "follows_me": False,
        "requested_by_me": False,
        "muted_by_me": False,
        "my_close_friend": False,
    }


@pytest.mark.parametrize(
    ("to_ben", "to_anna"), [*itertools.product(("none", "follows", "requests"), repeat=2)]
)
def test_a_user_shows_the_follows_and_requests_of_both_sides(to_ben, to_anna):
    network = SocialNetwork()
    anna, ben = network.sign_up("anna", 1), network.sign_up("ben", 2)
    for author, viewer, relation in ((ben, anna, to_ben), (anna, ben, to_anna)):
        if relation != "none":
            network.run(author, UpdateProfile(author, private=relation == "requests"))
            network.run(author, Follow(author, viewer))
    network.settle()
    view = user_view(network.rows, ben, anna, avatar_url)
    assert view.followed_by_me == (to_ben == "follows")
    assert view.requested_by_me == (to_ben == "requests")
    assert view.follows_me == (to_anna == "follows")
    assert (view.follower_count, view.following_count) == (to_ben == "follows", to_anna == "follows")
    nobody = user_view(network.rows, ben, NOBODY, avatar_url)
    assert not (nobody.followed_by_me or nobody.requested_by_me or nobody.follows_me)


def test_the_follow_is_stored_in_the_viewers_partition_too():
    network = SocialNetwork()
    anna, ben = network.sign_up("anna", 1), network.sign_up("ben", 2)
    assert following_edge(network.rows, ben, anna) is None
    network.run(anna, Follow(anna, ben))
    network.settle()
    assert following_edge(network.rows, ben, anna).granted
    network.run(anna, RemoveFollower(anna, ben))
    network.settle()
    assert following_edge(network.rows, ben, anna) is None


def test_users_at_the_follow_limit_cannot_follow_more(monkeypatch):
    monkeypatch.setattr(follow_edges, "FOLLOWS_MAX", 2)
    monkeypatch.setattr("node.social.people.FOLLOWS_MAX", 2)
    network = SocialNetwork()
    anna, ben, viewer = (network.sign_up(name) for name in ("anna", "ben", "viewer"))
    network.run(ben, UpdateProfile(ben, private=True))
    for author in (anna, ben):
        assert may_follow_more(network.rows, viewer)
        network.run(author, Follow(author, viewer))
        network.settle()
    assert not may_follow_more(network.rows, viewer)


def test_short_users_contain_only_active_accounts():
    network = SocialNetwork()
    anna, ben, carl = (network.sign_up(name) for name in ("anna", "ben", "carl"))
    network.run(ben, Suspend(ben))
    network.run(carl, DeleteAccount(carl))
    shown = short_users(network.rows, [anna, ben, carl, anna + 1], avatar_url)
    assert list(shown) == [anna]
    assert msgspec.to_builtins(shown[anna]) == {
        "id": str(anna),
        "username": "anna",
        "display_name": "Anna",
        "avatar_url": None,
    }


@pytest.mark.parametrize(
    ("at_ms", "text"),
    [
        (0, "1970-01-01T00:00:00.000Z"),
        (START_MS, "2027-01-15T08:00:00.000Z"),
        (1_709_251_199_999, "2024-02-29T23:59:59.999Z"),
        (4_102_444_799_001, "2099-12-31T23:59:59.001Z"),
    ],
)
def test_times_are_formatted_as_in_rfc_3339(at_ms, text):
    assert rfc3339(at_ms) == text
