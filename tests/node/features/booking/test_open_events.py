"""What a node remembers about open events gives the same answers as the rows."""

from node.features.accounts.commands import Suspend, UpdateProfile
from node.features.blocks.commands import BlockUser, UnblockUser
from node.features.booking.event_commands import ChangeEvent
from node.features.booking.open_events import OpenEvents
from node.features.booking.reads import find_event
from node.features.booking.rows import may_book
from node.social.audiences import FOLLOWERS
from tests.node.features.booking.booking_fixture import Box, terms


def test_people_with_seats_are_found(network, ann, bob, cat):
    box, version = Box(network, ann), [0]
    known = OpenEvents(lambda _: version[0])

    def has_something():
        return [known.attendee(network.rows, box.id, box.sale, user) for user in (ann, bob, cat)]

    for _ in range(3):
        assert has_something() == [None] * 3
    box.reserve(bob)
    version[0] += 1
    for _ in range(3):
        assert has_something() == [None, box.attendee(bob), None] != [None] * 3


def test_changes_count_at_once(network, ann, bob, cat):
    box, version = Box(network, ann), [0]
    known = OpenEvents(lambda _: version[0])
    people = {"ann": ann, "bob": bob, "cat": cat}

    def after(command):
        """Who may book after a command."""
        if command is not None:
            network.run(command.user if hasattr(command, "user") else ann, command)
            while network.pending_pairs():
                network.deliver(network.pending_pairs()[0])
        version[0] += 1
        event, _ = find_event(network.rows, box.id)
        rows = {name for name, user in people.items() if may_book(network.rows, event, user)}
        for _ in range(2):
            found = {n for n, user in people.items() if known.may_book(network.rows, box.id, event, user)}
            assert found == rows
        return found

    assert after(None) == {"ann", "bob", "cat"}
    assert after(BlockUser(ann, cat)) == {"ann", "bob"}
    assert after(BlockUser(bob, ann)) == {"ann"}
    assert after(UnblockUser(ann, cat)) == {"ann", "cat"}
    assert after(ChangeEvent(ann, box.id, terms(network.now, audience=FOLLOWERS), None)) == {"ann"}
    assert after(ChangeEvent(ann, box.id, terms(network.now), None)) == {"ann", "cat"}
    assert after(UpdateProfile(ann, private=True)) == {"ann"}
    assert after(UpdateProfile(ann, private=False)) == {"ann", "cat"}
    assert after(Suspend(ann)) == {"ann"}
