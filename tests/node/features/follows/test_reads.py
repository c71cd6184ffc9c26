"""Lists of users in pages: their order, cursors, hidden users, and growth between two pages."""

import pytest
from hypothesis import given, settings
from hypothesis import strategies as st

from node.features.accounts.commands import Suspend, Unsuspend, UpdateProfile
from node.features.blocks.commands import BlockUser
from node.features.deletion.commands import DeleteAccount
from node.features.follows import reads as listings
from node.features.follows.commands import Follow
from tests.node.social.social_fixture import PARTITIONS, SocialNetwork, avatar_url, refused


@pytest.fixture
def network():
    return SocialNetwork()


def names(page):
    return [view.username for view in page.users]


def all_pages(question, limit):
    """Return the usernames of all pages, none of which may exceed the limit."""
    found, after = [], None
    for _ in range(100):
        page = question(after, limit)
        assert len(page.users) <= limit
        found += names(page)
        after = page.after
        if after is None:
            return found
    raise AssertionError("the list does not end")


def directory(network, viewer=0):
    return lambda after, limit: listings.directory(network.rows, PARTITIONS, viewer, after, limit, avatar_url)


def followers(network, owner, viewer=0):
    return lambda after, limit: listings.followers(network.rows, owner, viewer, after, limit, avatar_url)


def following(network, owner, viewer=0):
    return lambda after, limit: listings.following(network.rows, owner, viewer, after, limit, avatar_url)


@pytest.mark.parametrize("limit", [1, 2, 3, 7, 100])
def test_the_directory_lists_the_users_of_all_partitions_newest_first(network, limit):
    for i in range(12):
        network.sign_up(f"user{i}", (i * 5) % PARTITIONS)
    assert all_pages(directory(network), limit) == [f"user{i}" for i in reversed(range(12))]


def test_the_directory_shows_public_active_accounts(network):
    users = {name: network.sign_up(name) for name in ("anna", "ben", "carl", "dora", "emil")}
    network.run(users["ben"], UpdateProfile(users["ben"], private=True))
    network.run(users["carl"], Suspend(users["carl"]))
    network.run(users["dora"], DeleteAccount(users["dora"]))
    assert all_pages(directory(network), 10) == ["emil", "anna"]
    network.run(users["anna"], BlockUser(users["anna"], users["emil"]))
    network.settle()
    assert all_pages(directory(network, users["anna"]), 10) == ["anna"]
    assert all_pages(directory(network, users["emil"]), 10) == ["emil"]
    network.run(users["carl"], Unsuspend(users["carl"]))
    network.run(users["ben"], UpdateProfile(users["ben"], private=False))
    assert all_pages(directory(network), 1) == ["emil", "carl", "ben", "anna"]


@pytest.mark.parametrize("limit", [1, 2, 5, 6])
def test_followers_and_followed_users_are_listed_newest_first(network, limit):
    star = network.sign_up("star")
    fans = [network.sign_up(f"fan{i}") for i in range(5)]
    for fan in fans:
        network.run(star, Follow(star, fan))
        network.run(fan, Follow(fan, star))
    network.settle()
    want = [f"fan{i}" for i in reversed(range(5))]
    assert all_pages(followers(network, star), limit) == want
    assert all_pages(following(network, star), limit) == want


def test_an_entry_appears_once_while_the_list_grows(network):
    star = network.sign_up("star")
    for i in range(6):
        network.run(star, Follow(star, network.sign_up(f"fan{i}")))
    network.settle()
    first = followers(network, star)(None, 3)
    network.run(star, Follow(star, network.sign_up("late")))
    network.settle()
    second = followers(network, star)(first.after, 3)
    assert names(first) + names(second) == [f"fan{i}" for i in reversed(range(6))]
    assert second.after is None


def test_the_lists_of_a_private_account_are_visible_only_to_its_followers(network):
    star, fan, stranger = network.sign_up("star"), network.sign_up("fan"), network.sign_up("stranger")
    network.run(star, Follow(star, fan))
    network.run(star, UpdateProfile(star, private=True))
    network.settle()
    for question in (followers, following):
        for viewer in (stranger, 0):
            refused("forbidden", question(network, star, viewer), None, 10)
        question(network, star, fan)(None, 10)
        question(network, star, star)(None, 10)
        refused("not_found", question(network, star + 1, fan), None, 10)
    network.run(star, BlockUser(star, fan))
    refused("not_found", followers(network, star, fan), None, 10)


def test_hidden_and_inactive_users_are_not_listed(network):
    star = network.sign_up("star")
    fans = {f"fan{i}": network.sign_up(f"fan{i}") for i in range(6)}
    for fan in fans.values():
        network.run(star, Follow(star, fan))
    network.settle()
    network.run(fans["fan2"], Suspend(fans["fan2"]))
    network.run(fans["fan4"], BlockUser(fans["fan4"], fans["fan0"]))
    network.settle()
    for limit in (1, 2, 3, 6):
        assert all_pages(followers(network, star, fans["fan0"]), limit) == ["fan5", "fan3", "fan1", "fan0"]
        assert all_pages(followers(network, star), limit) == ["fan5", "fan4", "fan3", "fan1", "fan0"]


def test_a_page_with_many_hidden_users_is_short_and_has_a_cursor(network, monkeypatch):
    monkeypatch.setattr(listings, "ENTRIES_READ_MAX", 4)
    star = network.sign_up("star")
    fans = [network.sign_up(f"fan{i}") for i in range(9)]
    for fan in fans:
        network.run(star, Follow(star, fan))
    for fan in fans[2:]:
        network.run(fan, Suspend(fan))
    network.settle()
    page = followers(network, star)(None, 2)
    assert names(page) == [] and page.after is not None
    assert all_pages(followers(network, star), 2) == ["fan1", "fan0"]


def test_requests_and_blocks_are_listed_newest_first(network):
    star = network.sign_up("star", private=True)
    others = [network.sign_up(f"other{i}") for i in range(5)]
    for other in others:
        network.run(star, Follow(star, other))
    network.settle()

    def requests(after, limit):
        return listings.follow_requests(network.rows, star, after, limit, avatar_url)

    def blocks(after, limit):
        return listings.blocks(network.rows, star, after, limit, avatar_url)

    assert all_pages(requests, 2) == [f"other{i}" for i in reversed(range(5))]
    assert all_pages(blocks, 2) == []
    for i in (3, 0, 4):
        network.run(star, BlockUser(star, others[i]))
    network.run(others[2], BlockUser(others[2], star))
    network.settle()
    assert all_pages(blocks, 2) == ["other4", "other0", "other3"]
    assert all_pages(requests, 2) == ["other1"]


@settings(max_examples=25, deadline=None)
@given(
    homes=st.lists(st.integers(0, PARTITIONS - 1), max_size=12),
    limit=st.integers(1, 5),
    gone=st.sets(st.integers(0, 11)),
)
def test_the_directory_equals_a_sorted_list(homes, limit, gone):
    network = SocialNetwork()
    users = [network.sign_up(f"user{i}", home) for i, home in enumerate(homes)]
    for i in gone & set(range(len(users))):
        network.run(users[i], UpdateProfile(users[i], private=True))
    want = [f"user{i}" for i in reversed(range(len(users))) if i not in gone]
    assert all_pages(directory(network), limit) == want
