"""Follows: every state with every event, for both sides of the relation, and known races."""

import pytest

from node.features.accounts.commands import Suspend, UpdateProfile
from node.features.blocks.commands import BlockUser, UnblockUser
from node.features.deletion.commands import DeleteAccount
from node.features.follows import edges as follow_edges
from node.features.follows.commands import Accept, Follow, Followed, Reject, RemoveFollower, Unfollow
from node.features.follows.following_index import read
from node.social.people import following_edge
from node.social.records import FOLLOWERS, FOLLOWING
from tests.node.social.social_fixture import SocialNetwork, refused


@pytest.fixture
def network():
    return SocialNetwork()


def pair(network, *, private=False):
    return network.sign_up("author", 1, private=private), network.sign_up("viewer", 2)


def state(network, author, viewer):
    edge = following_edge(network.rows, viewer, author)
    return "nothing" if edge is None else "granted" if edge.granted else "requested"


def bring_to(network, author, viewer, wanted, *, private):
    if wanted != "nothing":
        network.run(author, UpdateProfile(author, private=wanted == "requested"))
        network.settle()
        network.run(author, Follow(author, viewer))
        network.settle()
    network.run(author, UpdateProfile(author, private=private))
    assert state(network, author, viewer) == wanted


EVENTS = {
    "follow": Follow,
    "unfollow": Unfollow,
    "accept": Accept,
    "reject": Reject,
    "remove": RemoveFollower,
}
# (state, private) → event → the next state, or the code of the refusal
TABLE = {
    ("nothing", False): ("granted", "nothing", "not_found", "nothing", "nothing"),
    ("nothing", True): ("requested", "nothing", "not_found", "nothing", "nothing"),
    ("requested", False): ("granted", "nothing", "granted", "nothing", "requested"),
    ("requested", True): ("requested", "nothing", "granted", "nothing", "requested"),
    ("granted", False): ("granted", "nothing", "granted", "granted", "nothing"),
    ("granted", True): ("granted", "nothing", "granted", "granted", "nothing"),
}


@pytest.mark.parametrize("event", EVENTS)
@pytest.mark.parametrize(("before", "private"), TABLE)
def test_every_state_with_every_event(network, before, private, event):
    author, viewer = pair(network)
    bring_to(network, author, viewer, before, private=private)
    after = TABLE[before, private][list(EVENTS).index(event)]
    for _ in range(2):  # repeating the event changes nothing
        if after == "not_found":
            refused("not_found", network.run, author, EVENTS[event](author, viewer))
        else:
            network.run(author, EVENTS[event](author, viewer))
    network.settle()
    assert state(network, author, viewer) == (before if after == "not_found" else after)
    network.check_graph([author, viewer])


def test_a_follow_returns_whether_it_was_granted(network):
    author, viewer = pair(network)
    assert network.run(author, Follow(author, viewer), Followed).granted
    network.run(author, UpdateProfile(author, private=True))
    assert network.run(author, Follow(author, viewer), Followed).granted
    network.run(author, Unfollow(author, viewer))
    assert not network.run(author, Follow(author, viewer), Followed).granted


def test_users_cannot_follow_themselves_or_accounts_that_they_cannot_see(network):
    author, viewer = pair(network)
    refused("invalid_field", network.run, author, Follow(author, author))
    absent = refused("not_found", network.run, author + 1, Follow(author + 1, viewer))
    network.run(author, BlockUser(author, viewer))
    blocked = refused("not_found", network.run, author, Follow(author, viewer))
    assert blocked == absent.replace(str(author + 1), str(author))
    network.run(author, UnblockUser(author, viewer))
    network.run(author, Suspend(author))
    assert refused("not_found", network.run, author, Follow(author, viewer)) == blocked
    network.run(author, DeleteAccount(author))
    assert refused("not_found", network.run, author, Follow(author, viewer)) == blocked
    network.settle()
    assert refused("not_found", network.run, author, Follow(author, viewer)) == blocked


@pytest.mark.parametrize("event", [Accept, Reject, RemoveFollower])
def test_a_suspended_author_cannot_decide_about_followers(network, event):
    author, viewer = pair(network, private=True)
    network.run(author, Follow(author, viewer))
    network.run(author, Suspend(author))
    refused("unauthenticated", network.run, author, event(author, viewer))


def test_a_user_can_unfollow_a_suspended_author(network):
    author, viewer = pair(network)
    network.run(author, Follow(author, viewer))
    network.run(author, Suspend(author))
    network.run(author, Unfollow(author, viewer))
    network.settle()
    assert state(network, author, viewer) == "nothing"
    network.check_graph([author, viewer])


def test_requests_stay_open_when_an_account_becomes_public(network):
    author, viewer = pair(network, private=True)
    network.run(author, Follow(author, viewer))
    for private in (False, True):
        network.run(author, UpdateProfile(author, private=private))
        network.settle()
        assert state(network, author, viewer) == "requested"
    network.run(author, UpdateProfile(author, private=False))
    assert network.run(author, Follow(author, viewer), Followed).granted  # a repeated request is granted
    network.settle()
    assert state(network, author, viewer) == "granted"
    network.check_graph([author, viewer])


def test_with_an_older_feature_level_open_requests_are_granted_when_an_account_becomes_public(network):
    network.level = 1
    author = network.sign_up("author", private=True)
    viewers = [network.sign_up(f"viewer{i}") for i in range(205)]  # three pieces of work
    for viewer in viewers:
        network.run(author, Follow(author, viewer))
    network.run(author, UpdateProfile(author, private=False))
    network.settle()
    assert {key.viewer for key, _ in FOLLOWERS.scan(network.rows, author)} == set(viewers)
    network.check_graph([author, *viewers])


def test_with_an_older_feature_level_granting_stops_when_the_account_is_private_again(network):
    network.level = 1
    author, viewer = pair(network, private=True)
    network.run(author, Follow(author, viewer))
    network.run(author, UpdateProfile(author, private=False))
    network.run(author, UpdateProfile(author, private=True))
    network.settle()
    assert state(network, author, viewer) == "requested"


@pytest.mark.parametrize("blocker", ["author", "viewer"])
def test_a_block_ends_a_request_permanently(network, blocker):
    author, viewer = pair(network, private=True)
    network.run(author, Follow(author, viewer))
    network.settle()
    one, other = (author, viewer) if blocker == "author" else (viewer, author)
    network.run(one, BlockUser(one, other))
    network.settle()
    network.run(one, UnblockUser(one, other))
    network.run(author, UpdateProfile(author, private=False))
    network.settle()
    assert state(network, author, viewer) == "nothing"
    refused("not_found", network.run, author, Accept(author, viewer))
    network.check_graph([author, viewer])


# --- races ---------------------------------------------------------------------------------------------
def test_a_withdrawn_request_cannot_be_accepted(network):
    author, viewer = pair(network, private=True)
    network.run(author, Follow(author, viewer))
    network.run(author, Unfollow(author, viewer))
    refused("not_found", network.run, author, Accept(author, viewer))
    network.settle()
    assert state(network, author, viewer) == "nothing"
    network.check_graph([author, viewer])


def test_follows_and_unfollows_can_overtake_their_messages(network):
    author, viewer = pair(network)
    for _ in range(3):
        network.run(author, Follow(author, viewer))
        network.run(author, Unfollow(author, viewer))
    network.run(author, Follow(author, viewer))
    network.settle()
    assert state(network, author, viewer) == "granted"
    network.check_graph([author, viewer])


def test_a_late_message_does_not_undo_newer_changes(network):
    """A dead letter that is retried much later would be such a message."""
    author, viewer = pair(network)
    network.run(author, Follow(author, viewer))
    network.settle()
    edge = FOLLOWERS.get(network.rows, FOLLOWERS.key(author, viewer))
    apply = DirectWriter(network, viewer)
    follow_edges.revoked(apply, 1, follow_edges.Revoked(viewer, author, edge.version - 1))
    follow_edges.requested(apply, 1, follow_edges.Requested(viewer, author, edge.version - 1, 0))
    follow_edges.left(DirectWriter(network, author), 2, follow_edges.Left(author, viewer, edge.version - 1))
    network.check_graph([author, viewer])
    assert state(network, author, viewer) == "granted"


class DirectWriter:
    """Writes rows at once and has no outbox, for an apply function that must not send messages."""

    def __init__(self, network, home):
        self._rows = network.rows
        self.get, self.get_many, self.scan = self._rows.get, self._rows.get_many, self._rows.scan

    def put(self, key, value):
        self._rows.write({key: value})

    def delete(self, key):
        self._rows.write({key: None})


def test_a_repeated_message_counts_once(network):
    author, viewer = pair(network)
    network.run(author, Follow(author, viewer))
    network.deliver((1, 2), times=3)
    network.settle()
    network.check_graph([author, viewer])


def test_the_number_of_follows_is_limited(network, monkeypatch):
    monkeypatch.setattr(follow_edges, "FOLLOWS_MAX", 3)
    viewer = network.sign_up("viewer")
    authors = [network.sign_up(f"author{i}") for i in range(5)]
    network.run(authors[0], UpdateProfile(authors[0], private=True))
    for author in authors:
        network.run(author, Follow(author, viewer))
    network.settle()
    assert len(list(FOLLOWING.scan(network.rows, viewer))) == 3  # the request counts too
    network.check_graph([viewer, *authors])
    network.run(authors[0], Accept(authors[0], viewer))  # uses the place of the request
    network.settle()
    assert state(network, authors[0], viewer) == "granted"
    network.run(authors[1], Unfollow(authors[1], viewer))
    network.run(authors[4], Follow(authors[4], viewer))
    network.settle()
    assert sorted(read(network.rows, viewer)) == sorted([authors[0], authors[2], authors[4]])
    network.check_graph([viewer, *authors])


def test_a_declined_follow_does_not_end_a_later_one(network, monkeypatch):
    monkeypatch.setattr(follow_edges, "FOLLOWS_MAX", 0)
    author, viewer = pair(network)
    network.run(author, Follow(author, viewer))
    network.deliver((1, 2))  # declined: the message `Left` is pending
    monkeypatch.setattr(follow_edges, "FOLLOWS_MAX", 1)
    network.run(author, Unfollow(author, viewer))
    network.run(author, Follow(author, viewer))
    network.settle()
    assert state(network, author, viewer) == "granted"
    network.check_graph([author, viewer])
