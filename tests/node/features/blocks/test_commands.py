"""Blocks: they end follows and hide users, in any order with the messages of a follow."""

import itertools

import pytest

from cluster.partition.commands import Refused
from node.features.accounts.commands import Suspend, UpdateProfile
from node.features.blocks.commands import BlockUser, UnblockUser
from node.features.follows.commands import Follow
from node.social.records import BLOCKS, FOLLOWERS, FOLLOWING
from node.social.visibility import hidden_between
from tests.node.social.social_fixture import SocialNetwork, refused


@pytest.fixture
def network():
    return SocialNetwork()


@pytest.fixture
def anna(network):
    return network.sign_up("anna", 1)


@pytest.fixture
def ben(network):
    return network.sign_up("ben", 2)


def no_edges(network, *users):
    return not any(list(table.scan(network.rows, user)) for table in (FOLLOWERS, FOLLOWING) for user in users)


@pytest.mark.parametrize("private", [False, True])
@pytest.mark.parametrize("settled", [False, True])
def test_a_block_ends_follows_and_requests_in_both_directions(network, anna, ben, private, settled):
    for user, other in ((anna, ben), (ben, anna)):
        network.run(user, UpdateProfile(user, private=private))
        network.run(user, Follow(user, other))
    if settled:
        network.settle()
    network.run(anna, BlockUser(anna, ben))
    # at once, without a message from the other user's partition
    assert not list(FOLLOWING.scan(network.rows, anna))
    network.settle()
    assert no_edges(network, anna, ben)
    network.check_graph([anna, ben])
    assert hidden_between(network.rows, anna, ben) and hidden_between(network.rows, ben, anna)
    refused("not_found", network.run, anna, Follow(anna, ben))
    refused("not_found", network.run, ben, Follow(ben, anna))


def test_a_granted_follow_has_no_effect_after_a_block(network, anna, ben):
    """The blocker's feed never shows the other user again, even before the other user's partition knows of
    the block."""
    network.run(ben, Follow(ben, anna))
    network.run(anna, BlockUser(anna, ben))
    network.deliver((2, 1))
    assert not list(FOLLOWING.scan(network.rows, anna))
    network.settle()
    network.check_graph([anna, ben])


def test_two_users_can_block_each_other_independently(network, anna, ben):
    network.run(anna, BlockUser(anna, ben))
    network.run(ben, BlockUser(ben, anna))
    network.settle()
    network.check_graph([anna, ben])
    network.run(anna, UnblockUser(anna, ben))
    network.settle()
    network.check_graph([anna, ben])
    assert hidden_between(network.rows, anna, ben)
    network.run(ben, UnblockUser(ben, anna))
    network.settle()
    assert not BLOCKS.has(network.rows, BLOCKS.key(anna, ben))
    assert not BLOCKS.has(network.rows, BLOCKS.key(ben, anna))
    network.run(anna, Follow(anna, ben))
    network.settle()
    network.check_graph([anna, ben])
    assert FOLLOWERS.has(network.rows, FOLLOWERS.key(anna, ben))


def test_block_and_unblock_are_idempotent(network, anna, ben):
    for _ in range(2):
        network.run(anna, BlockUser(anna, ben))
        network.settle()
        network.check_graph([anna, ben])
    for _ in range(2):
        network.run(anna, UnblockUser(anna, ben))
        network.settle()
        network.check_graph([anna, ben])


def test_only_active_users_can_block(network, anna):
    refused("invalid_field", network.run, anna, BlockUser(anna, anna))
    network.run(anna, Suspend(anna))
    refused("unauthenticated", network.run, anna, BlockUser(anna, 5))
    refused("unauthenticated", network.run, anna, UnblockUser(anna, 5))


def test_a_block_of_an_unknown_user_is_removed(network, anna):
    network.run(anna, BlockUser(anna, anna + 1024))  # an id that does not exist, in the next partition
    network.settle()
    network.check_graph([anna])
    assert not list(BLOCKS.scan(network.rows, anna))


STEPS = {
    "anna follows": lambda a, b: (b, Follow(b, a)),
    "ben follows": lambda a, b: (a, Follow(a, b)),
    "anna blocks": lambda a, b: (a, BlockUser(a, b)),
    "anna unblocks": lambda a, b: (a, UnblockUser(a, b)),
    "ben blocks": lambda a, b: (b, BlockUser(b, a)),
}


ORDERS = [
    pytest.param(steps, marks=pytest.mark.slow if number % 11 else ())
    for number, steps in enumerate(itertools.permutations(STEPS, 4))
]


@pytest.mark.parametrize("steps", ORDERS, ids=" | ".join)
def test_every_order_of_steps_with_pending_messages_ends_consistently(steps):
    """Tries each order of the steps, without deliveries in between, and with one message delivered after each
    step, in either direction."""
    for choice in itertools.product((None, (1, 2), (2, 1)), repeat=len(steps) - 1):
        network = SocialNetwork()
        anna, ben = network.sign_up("anna", 1), network.sign_up("ben", 2)
        for step, arriving in zip(steps, (*choice, None), strict=True):
            home, command = STEPS[step](anna, ben)
            try:
                network.run(home, command)
            except Refused as refusal:
                assert refusal.code == "not_found"
            if arriving in network.pending_pairs():
                network.deliver(arriving)
        network.settle()
        network.check_graph([anna, ben])
